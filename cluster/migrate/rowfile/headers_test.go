package rowfile

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
)

// anOutcome is a value that a migration could have written to the "from" column: a region, key id and version.
const anOutcome = "a/11111111-2222-4333-8444-555555555555/v"

// CSV headers may differ in case, spacing, separator and extra columns. With each header, the reader must find the
// row's values, and the output must keep everything that the migration does not change.
func TestCSVHeaderVariants(t *testing.T) {
	custom := DefaultColumns
	custom.To, custom.Required = "target", []string{"target"}
	for name, tt := range map[string]struct {
		input, header string // the input file, and the header that the output must have
		columns       Columns
		row           string // the output row, once it is migrated from the source "s" and has the new ciphertext AQID
	}{
		"as documented": {
			"id,ciphertext,to\n1,AAAA,k\n",
			"id,ciphertext,to,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n",
		},
		"upper case, as from Oracle": {
			"ID,CIPHERTEXT,TO\n1,AAAA,k\n",
			"ID,CIPHERTEXT,TO,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n",
		},
		"spaces around names": {
			" id , ciphertext ,To\n1,AAAA,k\n",
			" id , ciphertext ,To,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n",
		},
		"semicolons": {
			"id;ciphertext;to\r\n1;AAAA;k\r\n",
			"id;ciphertext;to;from;status\r\n", DefaultColumns, "1;AQID;k;s;moved\r\n",
		},
		"vertical bars": {
			"id|ciphertext|to\n1|AAAA|k\n",
			"id|ciphertext|to|from|status\n", DefaultColumns, "1|AQID|k|s|moved\n",
		},
		"a title above the header": {
			"Keys of 2026\n\nid,ciphertext,to\n1,AAAA,k\n",
			"Keys of 2026\n\nid,ciphertext,to,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n",
		},
		"empty columns": {
			"id,ciphertext,to,,\n1,AAAA,k,,\n",
			"id,ciphertext,to,,,from,status\n", DefaultColumns, "1,AQID,k,,,s,moved\n",
		},
		"a duplicate column": {
			"id,x,ciphertext,to,x\n1,a,AAAA,k,b\n",
			"id,x,ciphertext,to,x,from,status\n", DefaultColumns, "1,a,AQID,k,b,s,moved\n",
		},
		"empty rows": {
			"id,ciphertext,to\n,,\n\n1,AAAA,k\n",
			"id,ciphertext,to,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n",
		},
		"lines of spaces": {
			"id,ciphertext,to\n   \n1,AAAA,k\n",
			"id,ciphertext,to,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n",
		},
		"the application's own status": {
			"id,ciphertext,to,status\n1,AAAA,k,revoked\n",
			"id,ciphertext,to,status,migrate_from,migrate_status\n", DefaultColumns, "1,AQID,k,revoked,s,moved\n",
		},
		"the application's own status and from": {
			"id,ciphertext,to,status,from\n1,AAAA,k,moved,Bonn\n",
			"id,ciphertext,to,status,from,migrate_from,migrate_status\n", DefaultColumns, "1,AQID,k,moved,Bonn,s,moved\n",
		},
		"columns of an earlier run": {
			"id,ciphertext,to,from,status\n1,AAAA,k," + anOutcome + ",kept\n",
			"id,ciphertext,to,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n",
		},
		"prefixed columns of an earlier run": {
			"id,ciphertext,to,status,migrate_from,migrate_status\n1,AAAA,k,x," + anOutcome + ",moved\n",
			"id,ciphertext,to,status,migrate_from,migrate_status\n", DefaultColumns, "1,AQID,k,x,s,moved\n",
		},
		"a column named by a flag": {
			"id,ciphertext,Target\n1,AAAA,k\n",
			"id,ciphertext,Target,from,status\n", custom, "1,AQID,k,s,moved\n",
		},
	} {
		c, err := NewCSV(strings.NewReader(tt.input), 0, tt.columns)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if h := string(c.Header()); h != tt.header {
			t.Errorf("%s: the header is %q, want %q", name, h, tt.header)
		}
		row, err := c.Next()
		for err == nil && row.Skip {
			row, err = c.Next()
		}
		if err != nil || row.Err != nil {
			t.Errorf("%s: Next returned %+v, %v; want a valid row", name, row, err)
			continue
		}
		if row.ID != "1" || row.To != "k" || len(row.Blob) != 3 || row.Line != int64(strings.Count(tt.input, "\n")) {
			t.Errorf("%s: the row is %+v; want id 1, key k and a ciphertext of 3 bytes, in the last line", name, row)
			continue
		}
		if got := string(c.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "s"})); got != tt.row {
			t.Errorf("%s: it comes out as %q, want %q", name, got, tt.row)
		}
		if _, err := c.Next(); err != io.EOF || c.Offset() != int64(len(tt.input)) {
			t.Errorf("%s: %v, and %d bytes of %d read", name, err, c.Offset(), len(tt.input))
		}
	}
	custom.To, custom.Required = "target", []string{"target"}
	for input, want := range map[string]string{
		// These headers lack a required column or have one twice, so they are rejected.
		"id,ciphertext,target_key\n":  `"target" is missing`,
		"id,ciphertext,CIPHERTEXT2\n": "id, ciphertext, CIPHERTEXT2",
		"a,b\n1,2\n":                  `"ciphertext" is missing`,
		"Ciphertext,CIPHERTEXT\n":     "appears twice",
		"ciphertext,ciphertext\n":     "appears twice",
	} {
		if _, err := NewCSV(strings.NewReader(input), 0, custom); !errors.Is(err, ErrHeader) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", input, err, want)
		}
	}
}

// A run that an older build began keeps that build's CSV layout: column names are case-sensitive, and an existing
// "status" column is overwritten.
func TestLegacyCSVLayout(t *testing.T) {
	c, err := NewCSV(strings.NewReader("id,ciphertext,TO,status\n1,AAAA,k,revoked\n"), 0, DefaultColumns)
	if err != nil {
		t.Fatal(err)
	}
	c.UseLegacyLayout()
	row, err := c.Next()
	if err != nil || row.To != "" {
		t.Fatalf(`Next returned %+v, %v; want To = "" and no error`, row, err)
	}
	got := string(c.Header()) + string(c.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "s"}))
	if got != "id,ciphertext,TO,status,from\n1,AQID,k,moved,s\n" {
		t.Errorf("got %q; want %q", got, "id,ciphertext,TO,status,from\n1,AQID,k,moved,s\n")
	}
}

// If a value is just one double quote, psql writes it without escaping. In TSV, that character must not start a quoted
// value.
func TestLoneQuoteInTSVIsAnOrdinaryValue(t *testing.T) {
	const head = "id\tciphertext\tnote\n"
	for text, want := range map[string]int{
		"1\tAAAA\tx\n2\tAAAA\t\"\n3\tAAAA\t\"\n4\tAAAA\ty\n": 4,
		"\"\tAAAA\t\"\n2\tAAAA\t\"\n":                        2,
		"1\tAAAA\t\"\n":                                      1,
		"1\tAAAA\t\"a\tb\"\n2\tAAAA\t\"c\nd\"\n":             2, // values as a spreadsheet quotes them
		"1\tAAAA\t\"x\n2\tAAAA\ty\"\n3\tAAAA\t\n":            3, // row 1 fails; the quote in row 2 is plain text
	} {
		c, rows := separatedRows(t, head+text, tab, DefaultColumns)
		var out strings.Builder
		for _, row := range rows {
			out.WriteString(strings.ReplaceAll(string(c.AppendRow(nil, row, &Outcome{Status: Kept})), "\t\tkept\n", "\n"))
		}
		if len(rows) != want || out.String() != text {
			t.Errorf("%q: %d rows, want %d; they come out as %q", text, len(rows), want, out.String())
		}
	}
}

// JSON field names match regardless of case and surrounding spaces. The application's own fields are preserved.
func TestJSONFieldNameVariants(t *testing.T) {
	read := func(text string) (*JSONLines, *Row) {
		j, rows := readAll(t, text+"\n")
		if len(rows) != 1 {
			t.Fatalf("readAll(): got %d rows in %s; want 1", len(rows), text)
		}
		return j, rows[0]
	}
	for _, c := range []struct{ text, want string }{
		{
			`{"ID":"1","CipherText":"AAAA"," to ":"k","Context":"{\"a\":\"b\"}"}`,
			`{"ID":"1","CipherText":"AQID"," to ":"k","Context":"{\"a\":\"b\"}","from":"s","status":"moved"}`,
		},
		{
			`{"id":"1","ciphertext":"AAAA","to":"k","TO":"x","context":{"a":"b"}}`,
			`{"id":"1","ciphertext":"AQID","to":"k","TO":"x","context":{"a":"b"},"from":"s","status":"moved"}`,
		},
		{
			`{"id":"1","ciphertext":"AAAA","to":"k","context":{"a":"b"},"from":"` + anOutcome + `","status":"kept"}`,
			`{"id":"1","ciphertext":"AQID","to":"k","context":{"a":"b"},"from":"s","status":"moved"}`,
		},
		{
			`{"id":"1","ciphertext":"AAAA","to":"k","context":{"a":"b"},"status":"revoked","migrate_status":"kept"}`,
			`{"id":"1","ciphertext":"AQID","to":"k","context":{"a":"b"},"status":"revoked","migrate_status":"moved","migrate_from":"s"}`,
		},
	} {
		text, want := c.text, c.want
		j, row := read(text)
		if row.Err != nil || row.ID != "1" || row.To != "k" || len(row.Context.Pairs()) != 1 {
			t.Errorf(`%s: read() returned %+v; want a valid row with id 1, key k and one context pair`,
				text, row)
			continue
		}
		if got := string(j.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "s"})); got != want+"\n" {
			t.Errorf("%s comes out as %s; want %q", text, got, want+"\n")
		}
	}
	if _, row := read(`{"ciphertext":"AAAA","TO":"k","To":"x"}`); row.Err == nil {
		t.Error("a row with the ambiguous fields TO and To was accepted")
	}
	if _, row := read(`{"ciphertext":"AAAA","context":""}`); row.Err != nil || !row.Context.Empty() {
		t.Errorf("an empty text as the context: %+v", row)
	}
	custom := DefaultColumns
	custom.To, custom.Required = "target", []string{"target"}
	_, err := DetectFormat(strings.NewReader(`{"ciphertext":"AAAA","target_key":"k"}`+"\n"), custom)
	if !errors.Is(err, ErrHeader) || !strings.Contains(err.Error(), "target_key") {
		t.Errorf(`a flag names a missing field: got %v; want ErrHeader that contains "target_key"`, err)
	}
}

// A JSON array or a pretty-printed object is rejected, with the jq command that converts it to JSON Lines.
func TestJSONThatIsNotLines(t *testing.T) {
	for text, want := range map[string]string{
		"[{\"ciphertext\":\"AAAA\"}]": "jq -c '.[]'", "\n [\n  {}\n]": "jq -c '.[]'", "{\r\n  \"ciphertext\": \"AAAA\"\r\n}": "jq -c .",
	} {
		if _, err := DetectFormat(strings.NewReader(text), DefaultColumns); !errors.Is(err, ErrNotLines) ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// UTF-16 is converted to UTF-8, with or without its mark. Excel and UTF-32 are rejected with an error that names them.
func TestUTF16IsReadAndExcelIsRejected(t *testing.T) {
	text := "id,ciphertext\r\n1,AAAA\r\n"
	// The map has the two byte order marks. Its values say which byte of a UTF-16 code unit holds an ASCII character.
	for order, at := range map[string]int{"\xff\xfe": 0, "\xfe\xff": 1} {
		input := []byte(order)
		for _, b := range []byte(text) {
			pair := [2]byte{}
			pair[at] = b
			input = append(input, pair[:]...)
		}
		for _, input := range [][]byte{input, input[len(order):]} {
			got, err := io.ReadAll(Decompress(bytes.NewReader(input), "keys.csv"))
			if err != nil || string(got) != text {
				t.Errorf("UTF-16 %x: %q, %v; want %v and no error", input[:4], got, err, text)
			}
		}
	}
	for prefix, want := range map[string]string{
		"PK\x03\x04 and more":  "Excel",
		"\xd0\xcf\x11\xe0\xa1": "Excel",
		"\xff\xfe\x00\x00":     "UTF-32",
	} {
		if _, err := io.ReadAll(Decompress(strings.NewReader(prefix), "keys.xlsx")); !errors.Is(err, ErrNoText) ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%x: ReadAll returned %v; want ErrNoText that contains %q", prefix, err, want)
		}
	}
}

// A census searches compressed values, which may be binary. Converting one would hide the ciphertexts in it.
func TestDecompressBoundedKeepsBinaryDataThatStartsLikeUTF16(t *testing.T) {
	const value = "\x01\x00\x02\x00ciphertext"
	got, err := io.ReadAll(DecompressBounded(strings.NewReader(value)))
	if err != nil || string(got) != value {
		t.Errorf("got %q, %v; want %q", got, err, value)
	}
}

// An empty row is skipped, but stays in the output and keeps its number. Row numbers must match those of the first
// release, because sharding and resuming depend on them.
func TestRowsWithoutValues(t *testing.T) {
	for input, want := range map[string]string{
		"id,ciphertext\n1,AAAA\n,\n\n   \n2,AAAA\n":                             "1,AQID,s,moved\n,,,skipped\n   \n2,AQID,s,moved\n",
		`{"ciphertext":"AAAA"}` + "\n\n  \t\n" + `{"ciphertext":"AAAA"}` + "\n": `{"ciphertext":"AQID","from":"s","status":"moved"}` + "\n  \t\n" + `{"ciphertext":"AQID","from":"s","status":"moved"}` + "\n",
	} {
		rows, err := DetectFormat(strings.NewReader(input), DefaultColumns)
		if err != nil {
			t.Fatal(err)
		}
		var out []byte
		last := int64(0)
		for row, err := rows.Next(); err != io.EOF; row, err = rows.Next() {
			if err != nil || row.Err != nil {
				t.Fatalf("Next returned %+v, %v; want no error", row, err)
			}
			o := &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "s"}
			if row.Skip {
				o = &Outcome{Status: Skipped}
			}
			out, last = rows.AppendRow(out, row, o), row.Number
		}
		if string(out) != want || last != int64(strings.Count(want, "\n")) {
			t.Errorf("%q comes out as %q, want %q; the last is row %d", input, out, want, last)
		}
	}
}

// JSON rows that are separated only by carriage returns would be read as one line, so they are rejected.
func TestCarriageReturnsDoNotSeparateJSONRows(t *testing.T) {
	for _, input := range []string{`{"ciphertext":"AAAA"}` + "\r" + `{"ciphertext":"AAAA"}` + "\r"} {
		if _, err := DetectFormat(strings.NewReader(input), DefaultColumns); !errors.Is(err, ErrLineEnds) {
			t.Errorf("%q: DetectFormat returned %v; want ErrLineEnds", input, err)
		}
	}
	for _, input := range []string{
		"id,ciphertext\r",
		"a\rb\nciphertext\nAAAA",
		"id,ciphertext\r\n1,AAAA",
		`{"ciphertext":"AAAA"}` + "\r", // a single row may end with a carriage return
	} {
		if _, err := DetectFormat(strings.NewReader(input), DefaultColumns); err != nil {
			t.Errorf("%q: %v", input, err)
		}
	}
}
