package migrate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"meridian/cluster/migrate/rowfile"
)

// PairNumbered matches output rows to input rows by their input_row field, and reports missing or extra rows.
func TestPairNumbered(t *testing.T) {
	row := func(id int, rest string) string {
		return fmt.Sprintf(`{"id":%d,"ciphertext":"AAAA"%s}`, id, rest) + "\n"
	}
	input := row(1, "") + "broken\n" + row(3, "") + row(4, `,"input_row":9`)
	one, three, four := row(1, `,"input_row":1`), row(3, `,"input_row":3`), row(4, `,"input_row":4`)
	for name, c := range map[string]struct{ output, wantErr string }{
		"in order":      {one + "broken\n" + three + four, ""},
		"another order": {four + one + "broken\n" + three, ""},
		"one less":      {four + one + "broken\n", "row 3 is not in the output"},
		"one twice":     {four + one + four + "broken\n" + three, "row 4 is in the output twice"},
		"twice, late":   {one + "broken\n" + three + four + one, "row 1 of the output is not in the input, or is a duplicate"},
		"one more":      {one + "broken\n" + three + four + row(5, `,"input_row":5`), "row 5 of the output is not in the input"},
		"another id":    {one + "broken\n" + row(4, `,"input_row":3`) + four, "row 3 has a different id in the output"},
		"no number":     {row(1, "") + "broken\n" + three + four, "row 1 is not in the output"},
		"broken less":   {one + three + four, "1 unreadable rows are in only one of them"},
		"broken other":  {one + "braken\n" + three + four, "2 unreadable rows are in only one of them"},
		"broken more":   {"broken\n" + one + "broken\n" + three + four, "1 unreadable rows are in only one of them"},
	} {
		t.Run(name, func(t *testing.T) {
			pairs := pairNumberedLines(input, c.output)
			rows := 0
			before, after, err := pairs.Next(t.Context())
			for err == nil {
				rows++
				if before.ID != after.ID {
					t.Errorf("input row %s is paired with output row %s", before.ID, after.ID)
				}
				before, after, err = pairs.Next(t.Context())
			}
			if c.wantErr == "" {
				if err != io.EOF || rows != 4 {
					t.Errorf("got %v after %d pairs, want io.EOF after 4", err, rows)
				}
			} else if !errors.Is(err, ErrRowMismatch) || !strings.Contains(err.Error(), c.wantErr) {
				t.Errorf("got %v, want ErrRowMismatch with %q", err, c.wantErr)
			}
		})
	}
}

func pairNumberedLines(input, output string) Pairs {
	before := rowfile.NewJSONLines(strings.NewReader(input), numbered)
	after := rowfile.NewJSONLines(strings.NewReader(output), numbered)
	return PairNumbered(before, after)
}

// PairNumbered buffers rows until it finds their match. Here every output row has a number beyond the end of the input,
// so none matches. PairNumbered must give up once it holds more than maxUnpaired rows.
func TestPairNumberedLimitsUnmatchedRows(t *testing.T) {
	var input, output strings.Builder
	for i := 1; i <= maxUnpaired+2; i++ {
		fmt.Fprintf(&input, `{"ciphertext":"AAAA"}`+"\n")
	}
	for i := 2; i <= maxUnpaired+3; i++ {
		fmt.Fprintf(&output, `{"ciphertext":"AAAA","input_row":%d}`+"\n", i+maxUnpaired+2)
	}
	pairs := pairNumberedLines(input.String(), output.String())
	if _, _, err := pairs.Next(t.Context()); !errors.Is(err, ErrRowMismatch) || !strings.Contains(err.Error(), "from row 1 on") {
		t.Errorf(`Next returned %v; want ErrRowMismatch that contains "from row 1 on"`, err)
	}
}

// Verification matches each output row with its input row. Here rows 1 and 3 of the input are invalid, because they
// have more values than the CSV header has columns. A migration copies such rows unchanged. The output has more
// columns, so the copies may look valid there. They must still be matched with the invalid input rows, and matching
// must fail if one of them has changed.
func TestPairingRecognizesCopiedRowsWithTooManyValues(t *testing.T) {
	const input = "id,ciphertext\nx,y,AAAA,moved\n2,AAAA\nx,y,AAAA,moved,3\n"
	for _, c := range []struct {
		columns rowfile.Columns
		output  string
		ok      bool
	}{
		{rowfile.DefaultColumns, "id,ciphertext,from,status\nx,y,AAAA,moved\n2,BBBB,a/k/v,moved\nx,y,AAAA,moved,3\n", true},
		{rowfile.DefaultColumns, "id,ciphertext,from,status\nx,y,BBBB,moved\n2,BBBB,a/k/v,moved\nx,y,AAAA,moved,3\n", false},
		{numbered, "id,ciphertext,from,status,input_row\nx,y,AAAA,moved\n2,BBBB,a/k/v,moved,2\nx,y,AAAA,moved,3\n", true},
		{numbered, "id,ciphertext,from,status,input_row\nx,y,AAAA,moved\n2,BBBB,a/k/v,moved,2\nx,y,AAAA,moved,4\n", false},
	} {
		before, err := rowfile.NewCSV(strings.NewReader(input), ',', c.columns)
		after, err2 := rowfile.NewCSV(strings.NewReader(c.output), ',', c.columns)
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		pairs, rows := PairFormats(before, after), 0
		if c.columns.Numbered {
			pairs = PairNumbered(before, after)
		}
		for err == nil {
			if before, after, err := pairs.Next(t.Context()); err == nil {
				if rows++; (before == after) != (rows != 2) {
					t.Errorf("row %d: got %+v and %+v; want them to differ only in row 2", rows, before, after)
				}
				continue
			} else if (err == io.EOF) != c.ok || c.ok && rows != 3 {
				t.Errorf("%q: got %d rows, %v; want accepted = %t, which means 3 rows and io.EOF",
					c.output, rows, err, c.ok)
			}
			break
		}
	}
}

// Numbered CSV output has each row's position in the column input_row, which is added if the input lacks it.
func TestNumberedCSV(t *testing.T) {
	for input, want := range map[string]string{
		"id,ciphertext\n7,AAAA\nx\n8,AAAA\n":                "id,ciphertext,from,status,input_row\n7,BBBB,a/k/v,moved,1\nx\n8,BBBB,a/k/v,moved,3\n",
		"input_row,ciphertext,status\r\n\"5\",AAAA,old\r\n": "input_row,ciphertext,status,migrate_from,migrate_status\r\n\"1\",BBBB,old,a/k/v,moved\r\n",
	} {
		c, err := rowfile.NewCSV(strings.NewReader(input), ',', numbered)
		if err != nil {
			t.Fatal(err)
		}
		got := c.Header()
		for {
			row, err := c.Next()
			if err == io.EOF {
				break
			}
			got = c.AppendRow(got, row, &rowfile.Outcome{Status: rowfile.Moved, Blob: []byte{4, 16, 65}, From: "a/k/v"})
		}
		if string(got) != want {
			t.Errorf("%q gave %q; want %q", input, got, want)
		}
		back, err := rowfile.NewCSV(bytes.NewReader(got), ',', numbered)
		if err != nil {
			t.Fatal(err)
		}
		if row, err := back.Next(); err != nil || row.InputRow != 1 {
			t.Errorf("read again: %+v, %v; want InputRow = 1 and no error", row, err)
		}
	}
}
