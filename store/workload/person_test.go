package workload

import (
	"strings"
	"testing"

	"meridian/store/storepb"
)

// errorText returns the text of an error, or "" for nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestCheckPerson(t *testing.T) {
	for person, want := range map[string]string{
		"ann@example.com":  "",
		"Ann Lee":          "",
		" ann@example.com": "it starts or ends with white space",
		"ann@example.com ": "it starts or ends with white space",
		"*@example.com":    "a lock-out takes no wildcard",
		"":                 "it is empty",
	} {
		if got := errorText(CheckPerson(person)); got != want {
			t.Errorf("%q: got the error %q, want %q", person, got, want)
		}
	}
}

func TestCheckCreator(t *testing.T) {
	const malformed = "the creator of an access key is malformed"
	issuer := IssuerIDPrefix + strings.Repeat("A", 20)
	longest := strings.Repeat("n", MaxNameBytes)
	for _, c := range []struct {
		name    string
		creator *storepb.Person
		want    string
	}{
		{"no name", &storepb.Person{IssuerId: issuer, Subject: "ann"}, ""},
		{"longest name", &storepb.Person{IssuerId: issuer, Subject: "ann", Name: longest}, ""},
		{"long name", &storepb.Person{IssuerId: issuer, Subject: "ann", Name: longest + "n"}, malformed},
		{"long issuer id", &storepb.Person{IssuerId: issuer + "A", Subject: "ann"}, malformed},
		{"no subject", &storepb.Person{IssuerId: issuer}, malformed},
	} {
		if got := errorText(CheckCreator(c.creator)); got != c.want {
			t.Errorf("%s: got the error %q, want %q", c.name, got, c.want)
		}
	}
}
