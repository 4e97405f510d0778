package rowfile

import (
	"strings"
	"testing"
)

// tsvRows reads every row of a tab-separated text.
func tsvRows(t *testing.T, text string, columns Columns) (*CSV, []*Row) {
	t.Helper()
	return separatedRows(t, text, tab, columns)
}

// TSV may hold unquoted JSON, as databases export it. A value is quoted in the output only if it was in the input.
func TestTSVIsCarriedThrough(t *testing.T) {
	columns := DefaultColumns
	columns.NewContexts = true
	c, rows := tsvRows(t, "id\tciphertext\tcontext\t5\" disks\r\n"+
		"1\tAAAA\t{\"app\":\"pay\"}\tsaid \"\"\r\n"+
		"\"2\"\t\"AAAA\"\t\"{\"\"app\"\":\"\"pay\"\"}\"\t\"a b\r\n\"\"c\"\"\"\n"+
		"3\tAAAA\t\t\\N", columns)
	if len(rows) != 3 || rows[2].Line != 5 {
		t.Fatalf("got the rows %+v; want three, the last in line 5", rows)
	}
	if h := string(c.Header()); h != "id\tciphertext\tcontext\t5\" disks\tfrom\tstatus\r\n" {
		t.Errorf("header %q; want %q", h, "id\tciphertext\tcontext\t5\" disks\tfrom\tstatus\r\n")
	}
	kept, moved := &Outcome{Status: Kept, From: "k"}, &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "k"}
	// Each row is written twice: once unchanged (kept), and once re-encrypted (moved) with an added context pair "x".
	for i, want := range []struct{ id, kept, moved string }{
		{"1", "1\tAAAA\t{\"app\":\"pay\"}\tsaid \"\"\tk\tkept\r\n",
			"1\tAQID\t{\"app\":\"pay\",\"x\":\"a\\t\\\"b\"}\tsaid \"\"\tk\tmoved\r\n"},
		{"2", "\"2\"\t\"AAAA\"\t\"{\"\"app\"\":\"\"pay\"\"}\"\t\"a b\r\n\"\"c\"\"\"\tk\tkept\n",
			"\"2\"\t\"AQID\"\t\"{\"\"app\"\":\"\"pay\"\",\"\"x\"\":\"\"a\\t\\\"\"b\"\"}\"\t\"a b\r\n\"\"c\"\"\"\tk\tmoved\n"},
		{"3", "3\tAAAA\t\t\\N\tk\tkept\r\n", "3\tAQID\t{\"x\":\"a\\t\\\"b\"}\t\\N\tk\tmoved\r\n"},
	} {
		row := rows[i]
		if pairs := row.Context.Pairs(); row.Err != nil || row.ID != want.id || len(row.Blob) != 3 || i < 2 &&
			(len(pairs) != 1 || pairs[0].Value != "pay") {
			t.Errorf("row %d is %+v; want the id %q, a blob of 3 bytes, no error, and in the first two rows the "+
				`context value "pay"`, i+1, row, want.id)
			continue
		}
		if got := string(c.AppendRow(nil, row, kept)); got != want.kept {
			t.Errorf("row %d: %q, want %q", i+1, got, want.kept)
		}
		row.setTarget([]byte(`{"x":"a\t\"b"}`))
		if i < 2 {
			row.setTarget([]byte(`{"app":"pay","x":"a\t\"b"}`))
		}
		if got := string(c.AppendRow(nil, row, moved)); got != want.moved {
			t.Errorf("row %d: %q, want %q", i+1, got, want.moved)
		}
	}
}

// A new value is quoted only if it starts with a quote, or contains a tab or a line break.
func TestQuotesOfNewTSVValues(t *testing.T) {
	c, _ := tsvRows(t, "ciphertext\n", DefaultColumns)
	for value, want := range map[string]string{
		"": "", "a": "a", "a,b": "a,b", "a\"": "a\"", "{\"a\":\"b\"}": "{\"a\":\"b\"}",
		"\"a": "\"\"\"a\"", "a\tb": "\"a\tb\"", "a\nb": "\"a\nb\"", "a\rb": "\"a\rb\"", "a\"\tb": "\"a\"\"\tb\"",
	} {
		if got := string(c.appendValue(nil, value, false)); got != want {
			t.Errorf("%q is written as %q, want %q", value, got, want)
		}
	}
}

// A value that starts with a quote but is not closed correctly fails only its own row, even if later rows contain
// quotes.
func TestStrayQuoteInTSVFailsOnlyItsRow(t *testing.T) {
	const head, good = "id\tciphertext\tcontext\tnote\n", "8\tAAAA\t{\"a\":\"b\"}\t5\" disk\n9\tAAAA\t{\"a\":\"b\"}\t\"x\ny\"\n"
	long := strings.Repeat("7\tAAAA\t{\"a\":\"b\"}\tx\n", maxLineBytes/16)
	for text, want := range map[string]struct {
		// The numbers of invalid and valid rows in the text, and the reason why each invalid row fails.
		bad, valid int
		reason     string
	}{
		"1\tAAAA\t\t\"disk\n":                            {1, 0, reasonOpenQuote},
		"1\tAAAA\t\t\"5\" disk\n":                        {1, 0, reasonMisplacedQuote},
		"1\tAAAA\t\t\"5\" \"disk\"\n":                    {1, 0, reasonMisplacedQuote},
		"1\tAAAA\t\"{\"a\":\"b\"}\tx\n":                  {1, 0, reasonMisplacedQuote},
		"1\tAAAA\t\t\"\n" + long:                         {0, maxLineBytes/16 + 1, ""}, // a lone quote is an ordinary value
		"\"1\tAAAA\t\tx\n" + long:                        {1, maxLineBytes / 16, reasonOpenQuote},
		"1\tAAAA\t\t\"\n2\tAAAA\t\t\"\n3\tAAAA\t\t5\"\n": {0, 3, ""}, // two lone quotes do not enclose a value
	} {
		c, rows := tsvRows(t, head+text+good, DefaultColumns)
		var out strings.Builder
		bad, valid := 0, 0
		for _, row := range rows {
			if row.Err == nil {
				valid++
			} else if bad++; row.Err.Reason != want.reason {
				t.Errorf("%.40q: line %d: %v, want %s", text, row.Line, row.Err, want.reason)
			}
			out.WriteString(strings.ReplaceAll(string(c.AppendRow(nil, row, &Outcome{Status: Kept})), "\t\tkept\n", "\n"))
		}
		if bad != want.bad || valid != want.valid+2 {
			t.Errorf("%.40q: %d good, %d bad; want %d and %d", text, valid, bad, want.valid+2, want.bad)
		}
		if out.String() != text+good {
			t.Errorf("%.40q comes out as %.80q; want %.80q", text, out.String(), text+good)
		}
	}
}

// A TSV header lacks the ciphertext column. The error advises --format csv only if the header has no tab, but has
// commas or semicolons.
func TestTSVWithAnotherSeparatorSuggestsCSV(t *testing.T) {
	for header, want := range map[string]bool{"id,ciphertext": true, "id;ciphertext": true, "id": false, "a,b\tc": false} {
		_, err := NewCSV(strings.NewReader(header+"\n"), tab, DefaultColumns)
		if err == nil || strings.Contains(err.Error(), "--format csv") != want {
			t.Errorf("header %q: got %v; want the advice: %t", header, err, want)
		}
	}
}
