//go:build databases

package table

import (
	"fmt"
	"strings"
	"testing"
)

// extractedBlob has a slash, a plus sign and padding in Base64, with and without the mark.
var extractedBlob = "\xff\xff\xff\xfb\xef\xbe" + strings.Repeat("k", 61)

// moveExtracted marks the ciphertext that an expression finds in column v of a table's first row.
func (s *server) moveExtracted(t *testing.T, name, expression string) {
	t.Helper()
	table := s.open(t, Spec{Table: name, Key: "id", Blob: "v", Extract: expression})
	row, err := table.Next(t.Context())
	if err != nil || row.Err != nil {
		t.Fatalf("read %+v with error %v, want a valid row", row, err)
	}
	c := change{Change: table.changeOf(row, append([]byte(mark), row.Blob...))}
	results, err := table.swapAll(t.Context(), []change{c}, true)
	if err != nil || !results[0].applied {
		t.Fatalf("the write: %+v, %v; want it applied", results, err)
	}
}

// Some characters do not survive a conversion to Unicode and back.
func TestExtractKeepsOtherBytesInAnyCharacterSet(t *testing.T) {
	s := servers(t)["mysql"]
	for charset, prefix := range map[string]string{
		"cp932": "EEE0ED40", "big5": "A2CCA1FE", "gbk": "D6D0FE9F", "sjis": "5C815F", "latin1": "E981", "ascii": "41",
		"utf16": "00E9", "utf8mb3": "C3A9",
	} {
		t.Run(charset, func(t *testing.T) {
			value := func(blob string) string {
				text := encode([]byte(blob))
				return fmt.Sprintf("CONCAT(_%s X'%s', CONVERT(':%s' USING %[1]s))", charset, prefix, text)
			}
			s.create(t, "charsets", "id int PRIMARY KEY, v text CHARACTER SET "+charset)
			s.exec(t, "INSERT INTO charsets VALUES (1, "+value(extractedBlob)+")")
			s.moveExtracted(t, "charsets", "SUBSTRING_INDEX(v, ':', -1)")
			s.wantText(t, "SELECT HEX(v) FROM charsets", s.text(t, "SELECT HEX("+value(mark+extractedBlob)+")"))
		})
	}
}

func TestExtractMovesJSONInsideAJSONString(t *testing.T) {
	for name, s := range servers(t) {
		path := "(v::json->>'data')::json->>'key'"
		insert := "INSERT INTO nested VALUES (1, $1), (2, $2)"
		kinds := []string{"text", "jsonb"}
		if name == "mysql" {
			path = "JSON_UNQUOTE(JSON_EXTRACT(JSON_UNQUOTE(JSON_EXTRACT(v, '$.data')), '$.key'))"
			insert = "INSERT INTO nested VALUES (1, ?), (2, ?)"
			kinds = []string{"text", "json"}
		}
		for writer, spell := range map[string]func(string) string{
			"PHP":        strings.NewReplacer("/", `\\\/`).Replace,
			"PHP inside": strings.NewReplacer("/", `\\/`).Replace,
			".NET":       strings.NewReplacer("+", `\\u002B`).Replace,
			"Gson":       strings.NewReplacer("=", `\\u003d`).Replace,
			"Ruby":       func(text string) string { return text[:60] + `\\n` + text[60:] + `\\n` },
		} {
			document := func(blob string) string {
				return `{"data": "{\"key\":\"` + spell(encode([]byte(blob))) + `\"}"}`
			}
			for _, kind := range kinds {
				t.Run(name+"/"+writer+"/"+kind, func(t *testing.T) {
					s.create(t, "nested", "id int PRIMARY KEY, v "+kind)
					s.exec(t, insert+" -- "+kind, document(extractedBlob), document(mark+extractedBlob))
					s.moveExtracted(t, "nested", path)
					want := s.text(t, "SELECT CONCAT(v, '') FROM nested WHERE id = 2")
					s.wantText(t, "SELECT CONCAT(v, '') FROM nested WHERE id = 1", want)
				})
			}
		}
	}
}

// A page reads a member of JSONB without the text of its document. It must yield the same row as a lookup, which has
// that text, and the size of a document that is stored compressed.
func TestPageReadsJSONBLikeALookup(t *testing.T) {
	s := servers(t)["postgres"]
	text := encode([]byte(extractedBlob))
	const fillerBytes = 100_000
	s.create(t, "members", "id serial PRIMARY KEY, v jsonb, other jsonb")
	members := []string{
		`"` + text + `"`, `" ` + text + `\n"`, `"\"` + text + `\""`, `"` + text[:60] + `\n` + text[60:] + `"`,
		`"` + text[:60] + `\t` + text[60:] + `"`, `["` + text + `"]`, `"` + strings.Repeat("A", 2*maxColumnBytes) + `"`,
		`"` + strings.TrimRight(text, "=") + `", "copy": "` + text + `"`, `"` + text[:60] + `\n\n\n\n` + text[60:] + `"`,
		`"éé"`, `""`, `null`, `1234`,
	}
	for _, member := range members {
		document := fmt.Sprintf(`{"keys": [{"k": %s}], "filler": %q}`, member, strings.Repeat("x", fillerBytes))
		s.exec(t, "INSERT INTO members (v, other) VALUES ($1, $2)", document, `{"k": "`+encode([]byte(mark+extractedBlob))+`"}`)
	}
	for _, expression := range []string{"v->'keys'->0->>'k'", `"v" ->> 'no-such'`, "other->>'k'"} {
		table := s.open(t, Spec{Table: "members", Key: "id", Blob: "v", Extract: expression})
		p, err := table.db.page(t.Context(), pageRequest{rows: len(members)})
		if err != nil || len(p.records) != len(members) {
			t.Fatalf("%s: got %d rows and %v; want %d rows", expression, len(p.records), err, len(members))
		}
		for i, got := range p.records {
			found, err := table.lookUp(t.Context(), []string{got.key})
			if err != nil {
				t.Fatal(err)
			}
			want := found[0]
			if string(got.blob) != string(want.blob) || got.size != want.size {
				t.Errorf("%s of %.80s: got %.200q; want %.200q", expression, members[i], got.blob, want.blob)
			}
			if isFound := got.rest < got.outer; isFound != (want.rest < want.outer) {
				t.Errorf("%s of %.80s: found in the document is %t; want the opposite", expression, members[i], isFound)
			}
			if want.outer > 0 && got.outer < fillerBytes {
				t.Errorf("%s of %.80s: the document has %d bytes; want about %d", expression, members[i], got.outer, want.outer)
			}
		}
	}
}
