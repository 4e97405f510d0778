package rowfile

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"meridian/crypto/fuzztest"
)

func FuzzSplitObject(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, seed := range []string{
		`{}`, ` { "a" : 1 , "b":[1,{"x":"}"}] }`, `{"a":"\"},","b":null}`, `{"a":1,"\u0061":2}`, `[]`, `{"a"`,
		`{"":{}}`, "{\"a\":1}\n", `{"a":-0.5e+7,"b":[true,false,null]}`, `{"a":01}`, `{"a":"\u12g4"}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		var o object
		reason := o.split(line)
		fields := o.fields
		if valid := json.Valid(line); valid != (reason != notJSON) {
			t.Fatalf("%q: %q, and encoding/json says %v", line, reason, valid)
		}
		var want map[string]json.RawMessage
		err := json.Unmarshal(line, &want)
		if reason != "" {
			return
		}
		if err != nil || want == nil || len(fields) != len(want) {
			t.Fatalf("%q: got %d fields, but encoding/json finds %d (error: %v)", line, len(fields), len(want), err)
		}
		for _, m := range fields {
			if !bytes.Equal(m.value, want[string(m.name)]) || !bytes.Equal(line[m.from:m.to], m.value) {
				t.Errorf("%q: field %q is %q, want %q", line, m.name, m.value, want[string(m.name)])
			}
		}
	})
}

// The method split rejects a row that is invalid JSON, is nested too deeply, is not an object, or has a field twice. An
// empty reason means that the row is accepted.
func TestSplitObjectRejectsInvalidRows(t *testing.T) {
	const maxDepth = 10_000 // the nesting limit of encoding/json
	deep := func(n int) string { return `{"a":` + strings.Repeat("[", n) + strings.Repeat("]", n) + "}" }
	for text, reason := range map[string]string{
		deep(maxDepth - 1): "",
		deep(maxDepth):     "the row is not valid JSON",
		``:                 "the row is not valid JSON",
		`{"a":1} {}`:       "the row is not valid JSON",
		`{'a':1}`:          "the row is not valid JSON",
		`[1]`:              "the row is not a JSON object",
		`"x"`:              "the row is not a JSON object",
		`null`:             "the row is not a JSON object",
		`{"a":1,"a":2}`:    "the row has a duplicate JSON field",
	} {
		if got := new(object).split([]byte(text)); got != reason {
			t.Errorf("%.100s: %q, want %q", text, got, reason)
		}
	}
}

// The parser scans strings several bytes at a time. It must agree with encoding/json for every byte value at every
// position, whichever byte follows.
func TestStringScannerAgreesWithEncodingJSON(t *testing.T) {
	for place := range 20 {
		for b := range 256 {
			for _, other := range []byte{'a', '/', ' ', 0x7f, 0x80, 0x01} {
				text := []byte(`{"n":"` + strings.Repeat("a", 20) + `"}`)
				text[6+place], text[6+(place+1)%20] = byte(b), other
				var o object
				if valid, reason := json.Valid(text), o.split(text); valid != (reason != notJSON) {
					t.Fatalf("%q: %q, and encoding/json says %v", text, reason, valid)
				} else if !valid {
					continue
				}
				var want struct{ N string }
				err := json.Unmarshal(text, &want)
				if got, ok := o.fields[0].text(); err != nil || !ok || string(got) != want.N {
					t.Fatalf("%q: got %q; want %q (%v)", text, got, want.N, err)
				}
			}
		}
	}
}
