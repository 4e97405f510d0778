package blobtext

import (
	"encoding/base64"
	"testing"
)

// A column goes on in the alphabet and with the padding that it has, also where a single text does not show them.
func TestColumnsKeepTheirKind(t *testing.T) {
	for name, encoding := range map[string]*base64.Encoding{
		"standard": base64.StdEncoding, "without padding": base64.RawStdEncoding, "URL": base64.URLEncoding, "URL without padding": base64.RawURLEncoding,
	} {
		var c Column
		var forms []*Form
		for i := range 2000 {
			text := []byte(encoding.EncodeToString(random(20 + i%3))) // short, so that many show nothing
			_, form, err := Parse(text, make([]byte, MaxDecodedLen(len(text))))
			if err != nil {
				t.Fatal(err)
			}
			c.Learn(text, form)
			forms = append(forms, form)
		}
		for i, form := range forms {
			blob := random(30 + i%5)
			if got, want := string(c.Form(form).Append(nil, blob)), encoding.EncodeToString(blob); got != want {
				t.Fatalf("%s, row %d: %s, want %s", name, i, got, want)
			}
		}
	}
	var c Column // hexadecimal says nothing of Base64, and is no Base64
	for _, text := range []string{`\x00ff`, "0x00FF"} {
		_, form, err := Parse([]byte(text), make([]byte, 20))
		if err != nil {
			t.Fatal(err)
		}
		c.Learn([]byte(text), form)
		c.sawUnpadded.Store(true)
		if c.Form(form) != form {
			t.Errorf("%s is written in another form", text)
		}
	}
}
