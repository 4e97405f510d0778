package table

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"
)

var (
	vaultText = "vault:v1:" + strings.Repeat("abc/", 20)
	awsText   = "AQIDAHgA" + strings.Repeat("abc/", 60)
)

func TestForeignBlobs(t *testing.T) {
	value := strings.ReplaceAll(`["`+vaultText+`", "v1:`+awsText+`", "`+strings.Repeat("abc/", 60)+`"]`, "/", `\/`)
	got := ForeignBlobs([]byte(value))
	if len(got) != 2 || string(got[0]) != vaultText || base64.StdEncoding.EncodeToString(got[1]) != awsText {
		t.Errorf("got %q, want the ciphertexts of Vault and AWS", got)
	}
}

// A suggestion is one line, selects the whole ciphertext, and does not depend on the text of other fields.
func TestSuggestions(t *testing.T) {
	blob := append([]byte("\x01\x01\x00\x02hz"), strings.Repeat("\xfb", 104)...)
	key := base64.StdEncoding.EncodeToString(blob)
	replacer := strings.NewReplacer("KEY", key, "RAW", strings.TrimRight(key, "="), "LINES", key[:76]+"\n"+key[76:])
	for _, test := range []struct {
		name, kind, value string
		isMySQL           bool
		want              string
	}{
		{name: "list after a prefix", value: `KMSc["KEY"]`, want: `split_part(v, '"', 2)`},
		{name: "YAML", value: "name: a b\nkey: KEY\niv: x\n", want: `split_part(split_part(v, 'key: ', 2), chr(10), 1)`},
		{name: "YAML without padding", value: "key: RAW\nnonce: x", want: `split_part(split_part(v, 'key: ', 2), chr(10), 1)`},
		{name: "tab in MySQL", value: "KEY\tx", isMySQL: true, want: `SUBSTRING_INDEX(v, _utf8mb4 X'09', 1)`},
		{name: "lines", value: "v1:LINES\n", want: `split_part(v, ':', 2)`},
		{name: "lines after a line", value: "v1:\nLINES"},
		{
			name: "JSON in a JSON string", kind: "jsonb", value: `{"p": "{\"a\":\"b\",\"key\":\"KEY\"}"}`,
			want: `split_part(split_part(v->>'p', 'key":"', 2), '"', 1)`,
		},
		{name: "padding escaped for a URL", value: "key=RAW%3D&a=b"},
		{name: "padding escaped twice", kind: "jsonb", value: `{"p": "[\"RAW\\u003d\"]"}`},
		{name: "array", kind: "_text", value: "{a,KEY}", want: `split_part(split_part(v::text, ',', 2), '}', 1)`},
		{name: "Vault", kind: "jsonb", value: `{"key": "` + vaultText + `"}`, want: "v->>'key'"},
		{name: "AWS", value: "v1:" + awsText, want: "split_part(v, ':', 2)"},
		{name: "AWS in a column of its own", value: awsText},
		{name: "first part of a document", kind: "json", isMySQL: true, value: `{"key": "KEY", "da`},
	} {
		t.Run(test.name, func(t *testing.T) {
			selected := &selection{outer: column{kind: test.kind}}
			selected.blobKind = kindText
			selected.needsExtract = test.kind != ""
			db := &sqlDatabase{selection: selected, dialect: &postgres{selection: selected}}
			if test.isMySQL {
				db.dialect = &mySQL{selection: selected}
			}
			s := Suggester{Table: &Table{layout: selected.layout}, sql: db, column: "v"}
			var want []string
			if test.want != "" {
				want = []string{test.want}
			}
			if got := s.Expressions([]byte(replacer.Replace(test.value))); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
