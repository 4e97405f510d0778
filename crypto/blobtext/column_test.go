package blobtext

import (
	"encoding/base64"
	"testing"
)

// A single value may not reveal its Base64 alphabet or padding. A Column learns them from all its values, and encodes
// new ones the same way.
func TestColumnKeepsItsBase64Variant(t *testing.T) {
	for name, encoding := range map[string]*base64.Encoding{
		"standard":            base64.StdEncoding,
		"without padding":     base64.RawStdEncoding,
		"URL":                 base64.URLEncoding,
		"URL without padding": base64.RawURLEncoding,
	} {
		var c Column
		var forms []*Form
		for i := range 2000 {
			// The values are short, so that many of them are valid in several Base64 variants.
			text := []byte(encoding.EncodeToString(random(20 + i%3)))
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
}

// A Column remembers whether the Base64 values in a table's column were padded. That must not affect how it encodes a
// hexadecimal value.
func TestColumnLeavesHexadecimalValuesInTheirForm(t *testing.T) {
	var c Column
	for _, text := range []string{`\x00ff`, "0x00FF"} {
		_, form, err := Parse([]byte(text), make([]byte, 20))
		if err != nil {
			t.Fatal(err)
		}
		c.Learn([]byte(text), form)
		c.sawUnpadded.Store(true) // as if another row had Base64 without padding
		if c.Form(form) != form {
			t.Errorf("%s is written in another form", text)
		}
	}
}

// A stray value in standard Base64, such as the command line prints, says nothing about the application's padding.
func TestOnlyURLSafeValuesShowTheirPadding(t *testing.T) {
	var c Column
	var form *Form
	for _, text := range []string{"ab+/YQ==", "YWJjYQ==", "ab-_YWJj"} {
		var err error
		_, form, err = Parse([]byte(text), make([]byte, 20))
		if err != nil {
			t.Fatal(err)
		}
		c.Learn([]byte(text), form)
	}
	if !c.LacksPadding(form, 1) {
		t.Error("the padding counts as known")
	}
	c.AssumePadding(false)
	if got := string(c.Form(form).Append(nil, []byte("a"))); got != "YQ" {
		t.Errorf("the replacement is %q, want YQ", got)
	}
}
