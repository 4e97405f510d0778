package rowfile

import (
	"errors"
	"io"
	"strings"
	"testing"
)

const anOutcome = "a/11111111-2222-4333-8444-555555555555/v" // as from has it

// TestHeadersAsPeopleWriteThem reads the same row below headers of many kinds, and finds everything else in its output.
func TestHeadersAsPeopleWriteThem(t *testing.T) {
	said := DefaultColumns
	said.To, said.Required = "target", []string{"target"}
	for name, tt := range map[string]struct {
		input, header string
		columns       Columns
		row           string // as it comes out
	}{
		"as the page says":          {"id,ciphertext,to\n1,AAAA,k\n", "id,ciphertext,to,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n"},
		"capitals of Oracle":        {"ID,CIPHERTEXT,TO\n1,AAAA,k\n", "ID,CIPHERTEXT,TO,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n"},
		"blanks around":             {" id , ciphertext ,To\n1,AAAA,k\n", " id , ciphertext ,To,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n"},
		"semicolons":                {"id;ciphertext;to\r\n1;AAAA;k\r\n", "id;ciphertext;to;from;status\r\n", DefaultColumns, "1;AQID;k;s;moved\r\n"},
		"bars":                      {"id|ciphertext|to\n1|AAAA|k\n", "id|ciphertext|to|from|status\n", DefaultColumns, "1|AQID|k|s|moved\n"},
		"a title above":             {"Keys of 2026\n\nid,ciphertext,to\n1,AAAA,k\n", "Keys of 2026\n\nid,ciphertext,to,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n"},
		"columns that were emptied": {"id,ciphertext,to,,\n1,AAAA,k,,\n", "id,ciphertext,to,,,from,status\n", DefaultColumns, "1,AQID,k,,,s,moved\n"},
		"a column twice":            {"id,x,ciphertext,to,x\n1,a,AAAA,k,b\n", "id,x,ciphertext,to,x,from,status\n", DefaultColumns, "1,a,AQID,k,b,s,moved\n"},
		"rows that were emptied":    {"id,ciphertext,to\n,,\n\n1,AAAA,k\n", "id,ciphertext,to,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n"},
		"lines of blanks":           {"id,ciphertext,to\n   \n1,AAAA,k\n", "id,ciphertext,to,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n"},
		"a status of its own":       {"id,ciphertext,to,status\n1,AAAA,k,revoked\n", "id,ciphertext,to,status,migrate_from,migrate_status\n", DefaultColumns, "1,AQID,k,revoked,s,moved\n"},
		"both of its own":           {"id,ciphertext,to,status,from\n1,AAAA,k,moved,Bonn\n", "id,ciphertext,to,status,from,migrate_from,migrate_status\n", DefaultColumns, "1,AQID,k,moved,Bonn,s,moved\n"},
		"those of an earlier run":   {"id,ciphertext,to,from,status\n1,AAAA,k," + anOutcome + ",kept\n", "id,ciphertext,to,from,status\n", DefaultColumns, "1,AQID,k,s,moved\n"},
		"second ones of an earlier": {"id,ciphertext,to,status,migrate_from,migrate_status\n1,AAAA,k,x," + anOutcome + ",moved\n", "id,ciphertext,to,status,migrate_from,migrate_status\n", DefaultColumns, "1,AQID,k,x,s,moved\n"},
		"a name that a flag says":   {"id,ciphertext,Target\n1,AAAA,k\n", "id,ciphertext,Target,from,status\n", said, "1,AQID,k,s,moved\n"},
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
		if err != nil || row.Err != nil || row.ID != "1" || row.To != "k" || len(row.Blob) != 3 || row.Line != int64(strings.Count(tt.input, "\n")) {
			t.Errorf(`%s: Next returned %+v, %v; want ID = "1", To = "k", len(row.Blob) = 3, Line = %v and no error`,
				name, row, err, int64(strings.Count(tt.input, "\n")))
			continue
		}
		if got := string(c.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "s"})); got != tt.row {
			t.Errorf("%s: it comes out as %q, want %q", name, got, tt.row)
		}
		if _, err := c.Next(); err != io.EOF || c.Offset() != int64(len(tt.input)) {
			t.Errorf("%s: %v, and %d bytes of %d read", name, err, c.Offset(), len(tt.input))
		}
	}
	said.To, said.Required = "targetkey", []string{"targetkey"}
	for input, want := range map[string]string{
		"id,ciphertext,target_key\n":  "targetkey",
		"id,ciphertext,CIPHERTEXT2\n": "id, ciphertext, CIPHERTEXT2",
		"a,b\n1,2\n":                  `"ciphertext" is missing`,
		"Ciphertext,CIPHERTEXT\n":     "appears twice",
		"ciphertext,ciphertext\n":     "appears twice",
	} {
		if _, err := NewCSV(strings.NewReader(input), 0, said); !errors.Is(err, ErrHeader) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", input, err, want)
		}
	}
}

// TestOlderHeader goes on below the header of a run that an older build has begun.
func TestOlderHeader(t *testing.T) {
	c, err := NewCSV(strings.NewReader("id,ciphertext,TO,status\n1,AAAA,k,revoked\n"), 0, DefaultColumns)
	if err != nil {
		t.Fatal(err)
	}
	c.UseLegacyLayout()
	row, err := c.Next()
	if err != nil || row.To != "" {
		t.Fatalf(`Next returned %+v, %v; want To = "" and no error`, row, err)
	}
	if got := string(c.Header()) + string(c.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "s"})); got != "id,ciphertext,TO,status,from\n1,AQID,k,moved,s\n" {
		t.Errorf("got %q; want %q", got, "id,ciphertext,TO,status,from\n1,AQID,k,moved,s\n")
	}
}

// TestDittoMarks reads tab-separated values as psql writes them: a quote that stands alone opens nothing, so no row goes with it.
func TestDittoMarks(t *testing.T) {
	const head = "id\tciphertext\tnote\n"
	for text, want := range map[string]int{
		"1\tAAAA\tx\n2\tAAAA\t\"\n3\tAAAA\t\"\n4\tAAAA\ty\n": 4,
		"\"\tAAAA\t\"\n2\tAAAA\t\"\n":                        2,
		"1\tAAAA\t\"\n":                                      1,
		"1\tAAAA\t\"a\tb\"\n2\tAAAA\t\"c\nd\"\n":             2, // of a spreadsheet
		"1\tAAAA\t\"x\n2\tAAAA\ty\"\n3\tAAAA\t\n":            3, // the first is refused, the second is text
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

// TestNamesOfMembers finds the members of JSON lines by names in other letters, and keeps those of the application.
func TestNamesOfMembers(t *testing.T) {
	read := func(text string) (*JSONLines, *Row) {
		j, rows := readAll(t, text+"\n")
		if len(rows) != 1 {
			t.Fatalf("readAll(): got %d rows in %s; want 1", len(rows), text)
		}
		return j, rows[0]
	}
	for text, want := range map[string]string{
		`{"ID":"1","CipherText":"AAAA"," to ":"k","Context":"{\"a\":\"b\"}"}`:                                    `{"ID":"1","CipherText":"AQID"," to ":"k","Context":"{\"a\":\"b\"}","from":"s","status":"moved"}`,
		`{"id":"1","ciphertext":"AAAA","to":"k","TO":"x","context":{"a":"b"}}`:                                   `{"id":"1","ciphertext":"AQID","to":"k","TO":"x","context":{"a":"b"},"from":"s","status":"moved"}`,
		`{"id":"1","ciphertext":"AAAA","to":"k","context":{"a":"b"},"from":"` + anOutcome + `","status":"kept"}`: `{"id":"1","ciphertext":"AQID","to":"k","context":{"a":"b"},"from":"s","status":"moved"}`,
		`{"id":"1","ciphertext":"AAAA","to":"k","context":{"a":"b"},"status":"revoked","migrate_status":"kept"}`: `{"id":"1","ciphertext":"AQID","to":"k","context":{"a":"b"},"status":"revoked","migrate_status":"moved","migrate_from":"s"}`,
	} {
		j, row := read(text)
		if row.Err != nil || row.ID != "1" || row.To != "k" || len(row.Context.Pairs()) != 1 {
			t.Errorf(`%s: read() returned %+v; want ID = "1", To = "k", len(row.Context.Pairs()) = 1 and no error`,
				text, row)
			continue
		}
		if got := string(j.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "s"})); got != want+"\n" {
			t.Errorf("%s comes out as %s; want %q", text, got, want+"\n")
		}
	}
	if _, row := read(`{"ciphertext":"AAAA","TO":"k","To":"x"}`); row.Err == nil {
		t.Error("two names that are alike are taken for one")
	}
	if _, row := read(`{"ciphertext":"AAAA","context":""}`); row.Err != nil || !row.Context.Empty() {
		t.Errorf("an empty text as the context: %+v", row)
	}
	said := DefaultColumns
	said.To, said.Required = "targetkey", []string{"targetkey"}
	if _, err := DetectFormat(strings.NewReader(`{"ciphertext":"AAAA","target_key":"k"}`+"\n"), said); !errors.Is(err, ErrHeader) || !strings.Contains(err.Error(), "target_key") {
		t.Errorf(`a flag that names no member: %v; want ErrHeader that contains "target_key"`, err)
	}
}

// TestJSONThatIsNotLines says how rows are made of an array, and of objects in several lines.
func TestJSONThatIsNotLines(t *testing.T) {
	for text, want := range map[string]string{
		"[{\"ciphertext\":\"AAAA\"}]": "jq -c '.[]'", "\n [\n  {}\n]": "jq -c '.[]'", "{\r\n  \"ciphertext\": \"AAAA\"\r\n}": "jq -c .",
	} {
		if _, err := DetectFormat(strings.NewReader(text), DefaultColumns); !errors.Is(err, ErrNotLines) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

// TestOtherKindsOfFiles reads UTF-16, and says what holds no text.
func TestOtherKindsOfFiles(t *testing.T) {
	text := "id,ciphertext\r\n1,AAAA\r\n"
	for order, at := range map[string]int{"\xff\xfe": 0, "\xfe\xff": 1} {
		input := []byte(order)
		for _, b := range []byte(text) {
			pair := [2]byte{}
			pair[at] = b
			input = append(input, pair[:]...)
		}
		got, err := io.ReadAll(Decompress(strings.NewReader(string(input)), "keys.csv"))
		if err != nil || string(got) != text {
			t.Errorf("UTF-16 %x: %q, %v; want %v and no error", order, got, err, text)
		}
	}
	for prefix, want := range map[string]string{"PK\x03\x04 and more": "Excel", "\xd0\xcf\x11\xe0\xa1": "Excel"} {
		if _, err := io.ReadAll(Decompress(strings.NewReader(prefix), "keys.xlsx")); !errors.Is(err, ErrNoText) || !strings.Contains(err.Error(), want) {
			t.Errorf("%x: ReadAll returned %v; want ErrNoText that contains %q", prefix, err, want)
		}
	}
}

// A row without any value is skipped, and stays where it is: rows have the numbers that the first release gave them, by which
// those without an id are shared out, and found again by a run that goes on.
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

// JSON lines that end with a carriage return alone would be one line, so they are rejected.
func TestReturnsAlone(t *testing.T) {
	for _, input := range []string{`{"ciphertext":"AAAA"}` + "\r" + `{"ciphertext":"AAAA"}` + "\r"} {
		if _, err := DetectFormat(strings.NewReader(input), DefaultColumns); !errors.Is(err, ErrLineEnds) {
			t.Errorf("%q: DetectFormat returned %v; want ErrLineEnds", input, err)
		}
	}
	for _, input := range []string{"id,ciphertext\r", "a\rb\nciphertext\nAAAA", "id,ciphertext\r\n1,AAAA", `{"ciphertext":"AAAA"}` + "\r"} { // a part of a line end is one
		if _, err := DetectFormat(strings.NewReader(input), DefaultColumns); err != nil {
			t.Errorf("%q: %v", input, err)
		}
	}
}
