package cliout

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"
)

// YAML output has the same values as JSON output, in the same order, even for strings that look like YAML syntax.
func TestYAMLOutputMatchesJSONOutput(t *testing.T) {
	v := struct {
		B string         `json:"b"`
		A []any          `json:"a"`
		E []string       `json:"e"`
		M map[string]int `json:"m"`
	}{
		B: "true",
		A: []any{"1", 1, nil, "a: b\n- c", "# x", "", " y ", "null", 1.5, "0x10", "2026-11-24T08:00:00Z", "ä"},
		E: []string{},
		M: map[string]int{},
	}
	var out strings.Builder
	if err := writeYAML(&out, v); err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(out.String(), "b: \"true\"\na:\n") {
		t.Errorf("not in order, or not in block style:\n%s", out.String())
	}
	var back any
	if err := yaml.Unmarshal([]byte(out.String()), &back); err != nil {
		t.Fatalf("%v in\n%s", err, out.String())
	}
	got, err := json.Marshal(back)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	var want any
	if err := json.Unmarshal(text, &want); err != nil {
		t.Fatal(err)
	}
	var gotAny any
	if err := json.Unmarshal(got, &gotAny); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, gotAny); diff != "" {
		t.Errorf("(-json +yaml):\n%s", diff)
	}
}

// A string from a server or a file must not be able to control the user's terminal.
func TestPrintableEscapesControlCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"a\x1b[31mb\r\nc\u009bd é 漢":    `a\u001b[31mb  c\u009bd é 漢`,
		"row\u202e7\u2066\u061c\u2029.": `row\u202e7\u2066\u061c\u2029.`,
		"a\xffb שלום":                   "a\uFFFDb שלום",
		"\xff\x00":                      `�\u0000`,
	} {
		if got := Printable(text); got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
}
