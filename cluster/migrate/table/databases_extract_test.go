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
