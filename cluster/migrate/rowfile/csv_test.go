package rowfile

import (
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"meridian/crypto/blobtext"
	"meridian/crypto/fuzztest"
)

// csvRows reads every row of a text.
func csvRows(t *testing.T, text string) (c *CSV, rows []*Row) {
	t.Helper()
	return separatedRows(t, text, ',', DefaultColumns)
}

func separatedRows(t *testing.T, text string, separator byte, columns Columns) (c *CSV, rows []*Row) {
	t.Helper()
	c, err := NewCSV(strings.NewReader(text), separator, columns)
	if err != nil {
		t.Fatal(err)
	}
	for {
		row, err := c.Next()
		if err == io.EOF {
			if c.Offset() != int64(len(text)) {
				t.Errorf("%d bytes of %d read", c.Offset(), len(text))
			}
			return c, rows
		}
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, row)
	}
}

// Quoting, line endings and unrelated columns are preserved in the output.
func TestCSVIsCarriedThrough(t *testing.T) {
	c, rows := csvRows(t, "\"id\",status,ciphertext,context,to,x\r\n"+
		"1,old,AAAA,\"{\"\"app\"\":\"\"pay\"\"}\",alias/pay,\"a \"\"b\"\",\r\nc\"\r\n\r\n"+
		"\"2\",,\"AAAA\",,,\n"+
		"3,,AAAA,,,end")
	if len(rows) != 3 || rows[0].Line != 2 || rows[1].Line != 5 || rows[2].Line != 6 || rows[2].Number != 3 {
		t.Fatalf("got the rows %+v; want three, which start in lines 2, 5 and 6", rows)
	}
	if r := rows[0]; r.Err != nil || r.ID != "1" || len(r.Blob) != 3 || r.To != "alias/pay" || len(r.Context.Pairs()) != 1 {
		t.Errorf("the first row is %+v; want id 1, a ciphertext of 3 bytes, alias/pay and one context pair", r)
	}
	if h := string(c.Header()); h != "id,status,ciphertext,context,to,x,migrate_from,migrate_status\r\n" {
		t.Errorf("header %q; want %q", h, "id,status,ciphertext,context,to,x,migrate_from,migrate_status\r\n")
	}
	moved := &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "a/k,v"}
	for i, want := range []string{
		"1,old,AQID,\"{\"\"app\"\":\"\"pay\"\"}\",alias/pay,\"a \"\"b\"\",\r\nc\",\"a/k,v\",moved\r\n",
		"\"2\",,\"AQID\",,,,\"a/k,v\",moved\n",
		"3,,AQID,,,end,\"a/k,v\",moved\r\n",
	} {
		if got := string(c.AppendRow(nil, rows[i], moved)); got != want {
			t.Errorf("row %d: %q, want %q", i+1, got, want)
		}
	}
}

func TestMalformedCSVRowFailsAlone(t *testing.T) {
	const good = "9,AAAA\n"
	for text, code := range map[string]string{
		"1\n":           CodeSyntax,
		"1,AAAA,x\n":    CodeSyntax,
		"1,A\"A\"AA\n":  CodeSyntax,
		"\"1\"x,AAAA\n": CodeSyntax,
		"1,\n":          CodeNoBlob,
		"1,AAA=A\n":     CodeNoBlob,
		"1," + strings.Repeat("A", maxLineBytes) + "\n": CodeSyntax,
	} {
		c, rows := csvRows(t, "id,ciphertext\n"+text+good)
		if len(rows) != 2 || rows[0].Err == nil || rows[0].Err.Code != code || rows[1].Err != nil || rows[1].ID != "9" {
			t.Errorf("%.40q: %+v, want %s", text, rows, code)
			continue
		}
		if got := string(c.AppendRow(nil, rows[0], &Outcome{Status: Failed, Err: rows[0].Err})); code == CodeSyntax && got != text {
			t.Errorf("%.40q comes out as %q", text, got)
		}
	}
	for _, bad := range []string{"", "id\n", "id,\"ciphertext\n", "id,c\"iphertext\n"} {
		if _, err := NewCSV(strings.NewReader(bad), ',', DefaultColumns); !errors.Is(err, ErrHeader) {
			t.Errorf("header %q: NewCSV returned %v; want ErrHeader", bad, err)
		}
	}
}

// A quoted value of about a million lines is preserved. If the parser took quadratic time, this test would never
// finish.
func TestCSVOfManyLines(t *testing.T) {
	value := "\"" + strings.Repeat("\n", maxLineBytes-100) + "\""
	c, rows := csvRows(t, "id,ciphertext,x\n1,AAAA,"+value+"\n2,AAAA,\n")
	if len(rows) != 2 || rows[0].Err != nil || rows[1].Line != maxLineBytes-100+3 {
		t.Fatalf("got %d rows; want a valid row, and a second one in line %v",
			len(rows), maxLineBytes-100+3)
	}
	failed := &Outcome{Status: Failed, Err: RowErrorf(CodeRegion, "x")}
	if got := string(c.AppendRow(nil, rows[0], failed)); got != "1,AAAA,"+value+",,failed\n" {
		t.Errorf("AppendRow wrote %d bytes; want the row with its value unchanged and the status failed", len(got))
	}
}

// A stray quote fails only its own row, which is copied to the output unchanged.
func TestStrayQuoteInCSVFailsOnlyItsRow(t *testing.T) {
	const head, good = "id,ciphertext,note\n", "8,AAAA,\"a \"\"b\"\", c\n\nd\"\n9,AAAA,\n"
	long := strings.Repeat("7,AAAA,x\n", maxLineBytes/8)
	for text, want := range map[string]struct {
		// The numbers of invalid and valid rows in the text, and the reason why each invalid row fails.
		bad, valid int
		reason     string
	}{
		"1,AAAA,5\" disk\n":            {1, 0, reasonMisplacedQuote},
		"1,AAAA,\"disk\n":              {1, 0, reasonOpenQuote},
		"1,AAAA,\"disk\n2,AAAA,\"\"\n": {1, 1, reasonOpenQuote},
		"1,AAAA,\"disk\" x\n":          {1, 0, reasonMisplacedQuote},
		// Read as one multi-line value, this text would have too few columns, so its lines count as separate rows.
		"1,\"\n2,AAAA,x\n3,AAAA,\"\n":         {2, 1, reasonOpenQuote},
		"\"1,AAAA,x\n" + long:                 {1, maxLineBytes / 8, reasonOpenQuote},
		"1,AAAA,\"x\n" + long + "2,AAAA,\"\n": {2, maxLineBytes / 8, reasonOpenQuote},
	} {
		c, rows := csvRows(t, head+text+good)
		var out strings.Builder
		line, bad, valid := int64(2), 0, 0
		for _, row := range rows {
			if row.Line != line {
				t.Fatalf("%.40q: a row is in line %d, want %d", text, row.Line, line)
			}
			line += row.Source.(*record).lines
			if row.Err == nil {
				valid++
			} else if bad++; row.Err.Reason != want.reason {
				t.Errorf("%.40q: line %d: %v; want the reason %q", text, row.Line, row.Err, want.reason)
			}
			out.WriteString(strings.ReplaceAll(string(c.AppendRow(nil, row, &Outcome{Status: Kept})), ",,kept\n", "\n"))
		}
		if bad != want.bad || valid != want.valid+2 {
			t.Errorf("%.40q: %d good, %d bad; want %d and %d", text, valid, bad, want.valid+2, want.bad)
		}
		if out.String() != text+good {
			t.Errorf("%.40q comes out as %.80q; want %.80q", text, out.String(), text+good)
		}
	}
	// An open quote in the header fails the whole file, and so does a line that is longer than maxRowBytes.
	if _, err := NewCSV(strings.NewReader("id,\"ciphertext\n1,AAAA\n"), ',', DefaultColumns); !errors.Is(err, ErrHeader) {
		t.Errorf("NewCSV returned %v; want ErrHeader", err)
	}
	c, err := NewCSV(strings.NewReader(head+"1,AAAA,\n"+strings.Repeat("A", maxRowBytes+1)), ',', DefaultColumns)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Next(); err != nil {
		t.Error(err)
	}
	if _, err := c.Next(); !errors.Is(err, errTooLong) || !strings.HasPrefix(err.Error(), "line 3: ") {
		t.Errorf(`Next returned %v; want the error %v and an error that starts with "line 3: "`, err, errTooLong)
	}
}

// A byte order mark is not part of the first column's name.
func TestCSVWithByteOrderMark(t *testing.T) {
	for _, head := range []string{"ciphertext,id", "\"id\",ciphertext"} {
		c, rows := csvRows(t, byteOrderMark+head+"\nAAAA,AAAA\n")
		if len(rows) != 1 || rows[0].ID != "AAAA" || len(rows[0].Blob) != 3 {
			t.Errorf("%s: got %+v; want one row with the id AAAA and a ciphertext of 3 bytes", head, rows)
		}
		if got, want := string(c.Header()), strings.ReplaceAll(head, "\"", "")+",from,status\n"; got != want {
			t.Errorf("the header is %q, want %q", got, want)
		}
	}
}

// A migration normally adds the columns "status" and "from" to its output. The input may use those names for its id and
// ciphertext columns, and then no columns are added.
func TestCSVColumnsOfOtherNames(t *testing.T) {
	c, err := NewCSV(strings.NewReader("from,status\nAAAA,x\n"), ',', Columns{ID: "status", Blob: "from"})
	if err != nil {
		t.Fatal(err)
	}
	row, err := c.Next()
	if err != nil {
		t.Fatal(err)
	}
	got := string(c.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "a/k/v"}))
	if row.ID != "x" || got != "AQID,x\n" {
		t.Errorf(`id %q, %q; want ID = "x" and %q`, row.ID, got, "AQID,x\n")
	}
}

func FuzzCSV(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add("Ciphertext\r0")
	f.Add("title\rciphertext,note\rAAAA,\"a\nb\"\rAAAA,c")
	f.Add("ciphertext,id\nAAAA,\"a \"\"b\"\"\"\r\n\n\"x\n\",2\n")
	f.Add("ciphertext,context_to\nAAAA,\"{\"\"a\"\":\"\"b,\"\"}\"\n")
	f.Add("ciphertext\tcontext\tcontext_to\nAAAA\t{\"a\":\"b\"}\t{\"a\":\"\\t\\\"\"}\nAAAA\t\"{\"\"a\"\":\"\"b\"\"}\"\t{}\n")
	f.Add("ciphertext\ti\"d\tfrom\nAAAA\t\"x\nAAAA\t{\"a\":\"b\"}\t\nAAAA\t5\"\t\"x\"y\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, separator := range []byte{',', tab} {
			checkRoundTrip(t, text, separator)
		}
	})
}

// decodesTo reports whether text is an encoding of blob.
func decodesTo(text, blob string) bool {
	got, _, err := blobtext.Parse([]byte(text), make([]byte, blobtext.MaxDecodedLen(len(text))))
	return err == nil && string(got) == blob
}

// checkRoundTrip writes each row of the given CSV text to the output as if the row had been migrated. It then parses
// that output with two parsers. Go's encoding/csv must find the new values, and NewCSV must find the row's new
// encryption context.
func checkRoundTrip(t *testing.T, text string, separator byte) {
	c, err := NewCSV(strings.NewReader(text), separator, DefaultColumns)
	if err != nil {
		return
	}
	// This is the row's new ciphertext. It is long, because a short one that is written in hex could be mistaken for
	// Base64.
	moves := strings.Repeat("x", 40)
	from := "\"\t,\n"
	if separator == tab { // TSV rejects a value with both a newline and a tab
		from = "\"\t,"
	}
	for {
		row, err := c.Next()
		if err != nil {
			return
		}
		rec := row.Source.(*record)
		if len(rec.fields) != len(c.header) {
			continue
		}
		out := string(c.Header()) + string(c.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte(moves), From: from}))
		if separator == tab && slices.ContainsFunc(rec.fields, func(f field) bool { return string(rec.text[f.from:f.to]) == "\"" }) {
			continue // encoding/csv would read a lone quote as the start of a quoted value
		}
		// encoding/csv supports neither title lines above the header, nor lines that end in a bare carriage return.
		standard := strings.TrimPrefix(out, string(c.above))
		if strings.HasSuffix(string(c.Header()), "\r") {
			standard = strings.ReplaceAll(standard, "\r", "\n")
		}
		library := csv.NewReader(strings.NewReader(standard))
		library.Comma, library.LazyQuotes = rune(separator), separator == tab
		again, err := library.ReadAll()
		if err != nil || len(again) != 2 || !decodesTo(again[1][DefaultColumns.matchName(again[0], "ciphertext")], moves) ||
			!slices.Contains(again[1], from) {
			t.Errorf("%q comes out as %q: %v", text, out, err)
		}
		moved, err := NewCSV(strings.NewReader(out), separator, DefaultColumns)
		if err != nil {
			t.Fatal(err)
		}
		if after, err := moved.Next(); err != nil || row.Err == nil && !after.Context.Equal(row.TargetContext()) {
			t.Errorf("%q comes out as %q, in another context: %v", text, out, err)
		}
	}
}

// A migration writes each row's result to the columns "from" and "status". If the input already has such columns, and
// its first row looks like an earlier migration's output, they are reused. A later row may then show that they hold the
// application's own data, such as the status "sent". Reading must fail at that line.
//
// Each case gives the start of the expected error. "EOF" means that all rows were read.
func TestApplicationColumnsNamedFromAndStatusAreNotOverwritten(t *testing.T) {
	const source = "cn-a/0b5b7c3e-1d2f-4a6b-8c9d-0e1f2a3b4c5d/v"
	for rows, want := range map[string]string{
		"x,,failed\nx,,\nx,ann,sent\n":                  "line 4: ",
		"x,,skipped\nx,,sent\n":                         "line 3: ",
		"x,,failed\nx," + source + ",moved\nx,,again\n": "EOF",
		"x,ann,sent\nx,,failed\n":                       "EOF",
	} {
		c, err := NewCSV(strings.NewReader("ciphertext,from,status\n"+rows), ',', Columns{Blob: "ciphertext"})
		for err == nil {
			_, err = c.Next()
		}
		if !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want %s", rows, err, want)
		}
	}
}
