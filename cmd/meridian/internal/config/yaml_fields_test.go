package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

type testEntry struct {
	KeyID     string `yaml:"key_id"`
	Endpoints []string
	Partner   *testEntry
	Hidden    string `yaml:"-"`
}

type testFile struct{ Entries []testEntry }

func TestFieldNamesMayDifferInCaseAndSeparators(t *testing.T) {
	plain := testEntry{KeyID: "a"}
	for _, tc := range []struct {
		name, text string
		want       []testEntry
		warnings   []string
	}{
		{name: "empty text"},
		{name: "dashes", text: "entries: [{key-id: a}]", want: []testEntry{plain}},
		{name: "capitals", text: "ENTRIES: [{KEY_ID: a}]", want: []testEntry{plain}},
		{name: "JSON", text: `{"Entries": [{"keyId": "a"}]}`, want: []testEntry{plain}},
		{name: "nested", text: "entries: [{Partner: {KeyID: a}}]", want: []testEntry{{Partner: &plain}}},
		{name: "the same value twice", text: `entries: [{key_id: a, key_id: a, key-id: "a"}]`, want: []testEntry{plain}},
		{
			name: "the same mapping twice",
			text: "entries: [{partner: {key_id: a}, Partner: {keyId: a}}]",
			want: []testEntry{{Partner: &plain}},
		},
		{
			name: "a merge and its override",
			text: "entries: [&first {key-id: a}, {<<: *first}, {<<: [*first], keyId: b}]",
			want: []testEntry{plain, plain, {KeyID: "b"}},
		},
		{
			name: "unknown fields",
			text: "note: x\nentries:\n- key_id: a\n  hidden: x\n  partner: {key_id: a, key: x}",
			want: []testEntry{{KeyID: "a", Partner: &plain}},
			warnings: []string{
				`line 1: ignoring the unknown field "note"`,
				`line 4: ignoring the unknown field "hidden"`,
				`line 5: ignoring the unknown field "key"`,
			},
		},
		{
			name:     "another spelling with a value of another type",
			text:     "entries: [{key_id: a, Partner: west}]",
			want:     []testEntry{plain},
			warnings: []string{"line 1: ignoring the field partner, whose value has another type"},
		},
		{
			name:     "a value that has become part of its key",
			text:     "entries: [{key_id:secret}]",
			want:     []testEntry{{}},
			warnings: []string{"line 1: ignoring an unknown field"},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var got testFile
			var warnings []string
			err := ParseYAMLFields([]byte(tc.text), &got, func(err error) { warnings = append(warnings, err.Error()) })
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.want, got.Entries); diff != "" {
				t.Errorf("entries (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tc.warnings, warnings); diff != "" {
				t.Errorf("warnings (-want +got):\n%s", diff)
			}
		})
	}
}

func TestConflictingFieldsAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		"entries:\n- key_id: a\n  key-id: b":                "line 3: key_id is given twice with different values",
		"entries: [{key_id: a, key_id: b}]":                 "key_id is given twice",
		"entries: [{key_id: , keyId: b}]":                   "key_id is given twice",
		"entries: [{endpoints: [a, b], Endpoints: [b, a]}]": "endpoints is given twice",
		"entries: [{endpoints: [], Endpoints: [a]}]":        "endpoints is given twice",
		"entries: [{partner: {key_id: a, KeyId: b}}]":       "key_id is given twice",
		`{"entries": [{"key_id": "a"}], "Entries": []}`:     "entries is given twice",
		"entries: [&loop {partner: *loop}]":                 "contains itself",
		"entries: [&loop {<<: *loop}]":                      "cyclic merge alias",
	} {
		err := ParseYAMLFields([]byte(text), new(testFile), func(err error) { t.Errorf("%s: warning %v", text, err) })
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
