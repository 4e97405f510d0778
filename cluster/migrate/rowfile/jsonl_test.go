package rowfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"meridian/crypto/fuzztest"
)

// readAll parses text as JSON lines and returns all rows.
func readAll(t *testing.T, text string) (j *JSONLines, rows []*Row) {
	t.Helper()
	j = NewJSONLines(strings.NewReader(text), DefaultColumns)
	for {
		row, err := j.Next()
		if err == io.EOF {
			if j.Offset() != int64(len(text)) {
				t.Errorf("%d bytes of %d read", j.Offset(), len(text))
			}
			return j, rows
		}
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, row)
	}
}

// Unrelated fields, spacing and escapes are preserved byte for byte.
func TestJSONRowsAreCarriedThrough(t *testing.T) {
	j, rows := readAll(t, `{"id":"42","ciphertext":"AAAA","context":{"app":"pay"},"to":"alias/pay","other": [1, {"x": "\u00e9"}] }`+"\r\n\n"+
		` {"status":"old", "n":1.50,"ciphertext" : "AAAA"}`)
	if len(rows) != 2 || rows[0].Line != 1 || rows[1].Line != 3 || rows[1].Number != 2 {
		t.Fatalf("got the rows %+v; want two, in lines 1 and 3", rows)
	}
	if r := rows[0]; r.ID != "42" || len(r.Blob) != 3 || r.To != "alias/pay" || len(r.Context.Pairs()) != 1 || r.Err != nil {
		t.Errorf("the first row is %+v; want id 42, a ciphertext of 3 bytes, alias/pay and one context pair", r)
	}
	moved := &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "a/k/v"}
	for i, want := range []string{
		`{"id":"42","ciphertext":"AQID","context":{"app":"pay"},"to":"alias/pay","other": [1, {"x": "\u00e9"}] ,"from":"a/k/v","status":"moved"}` + "\r\n",
		` {"status":"old", "n":1.50,"ciphertext" : "AQID","migrate_from":"a/k/v","migrate_status":"moved"}` + "\n", // gains a newline
	} {
		if got := string(j.AppendRow(nil, rows[i], moved)); got != want {
			t.Errorf("row %d: %s, want %s", i+1, got, want)
		}
	}
	failed := &Outcome{Status: Failed, Err: RowErrorf(CodeRegion, "x")}
	want := ` {"status":"old", "n":1.50,"ciphertext" : "AAAA","migrate_from":"","migrate_status":"failed"}` + "\n"
	if got := string(j.AppendRow(nil, rows[1], failed)); got != want {
		t.Errorf("the failed row was written as %s; "+
			"want its original text, followed by migrate_from and migrate_status", got)
	}
}

// A malformed row gets an error code, and the next row is still read. A row that is not a JSON object is copied
// unchanged.
func TestMalformedJSONRowFailsAlone(t *testing.T) {
	long := `{"ciphertext":"` + strings.Repeat("A", maxLineBytes) + `"}`
	for text, code := range map[string]string{
		`{"ciphertext":"AAAA"`:                CodeSyntax,
		`[]`:                                  CodeSyntax,
		`{"id":1,"id":2,"ciphertext":"AAAA"}`: CodeSyntax,
		`{"ciphertext":"AAAA","to":7}`:        CodeSyntax,
		long:                                  CodeSyntax,
		"\xff":                                CodeSyntax,
		`{}`:                                  CodeNoBlob,
		`{"ciphertext":1}`:                    CodeNoBlob,
		`{"ciphertext":null}`:                 CodeNoBlob,
		`{"ciphertext":"AA=A"}`:               CodeNoBlob,
		`{"ciphertext":"AAA=="}`:              CodeNoBlob,
		`{"ciphertext":"A\n=="}`:              CodeNoBlob,
		`{"ciphertext":"AAAA","context":{"a":1}}`: CodeContext,
		`{"ciphertext":"AAAA","context":"x"}`:     CodeContext,
	} {
		j, rows := readAll(t, text+"\n"+`{"ciphertext":"AAAA","context":null}`)
		if len(rows) != 2 || rows[0].Err == nil || rows[0].Err.Code != code || rows[1].Err != nil || rows[1].Line != 2 {
			t.Errorf("%.60s: %+v, want %s", text, rows[0].Err, code)
			continue
		}
		reason := rows[0].Err
		if reason.Code == CodeSyntax && !rows[0].Source.(*jsonRow).parsed {
			if got := string(j.AppendRow(nil, rows[0], &Outcome{Status: Failed, Err: reason})); got != text+"\n" {
				t.Errorf("%.60s comes out as %.60s; want %q", text, got, text+"\n")
			}
		}
	}
}

// The reader ignores a byte order mark, and treats a null id as no id. A line above maxLineBytes fails but is
// copied whole, whereas one above maxRowBytes stops the reader.
func TestJSONLinesOfOtherPrograms(t *testing.T) {
	long := `{"ciphertext":"` + strings.Repeat("A", 3*maxLineBytes) + `"}`
	input := byteOrderMark + `{"id":null,"ciphertext":"AAAA"}` + "\r\n" +
		long + "\r\n" +
		`{"id":0,"ciphertext":"AAAA"}` + "\n" +
		strings.Repeat("A", maxRowBytes+1)
	j := NewJSONLines(strings.NewReader(input), DefaultColumns)
	var out strings.Builder
	for number := int64(1); ; number++ {
		row, err := j.Next()
		if err != nil {
			if !errors.Is(err, errTooLong) || !strings.HasPrefix(err.Error(), "line 4: ") || number != 4 {
				t.Errorf(`row %d: Next returned %v; want %q for row 4, starting with "line 4: "`, number, err, errTooLong)
			}
			break
		}
		if id := map[int64]string{3: "0"}[number]; row.ID != id || (row.Err != nil) != (number == 2) {
			t.Errorf("row %d: got the id %q, %v; want the id %q, and an error only in row 2",
				number, row.ID, row.Err, id)
		}
		out.Write(j.AppendRow(nil, row, &Outcome{Status: Kept}))
	}
	want := `{"id":null,"ciphertext":"AAAA","from":"","status":"kept"}` + "\r\n" +
		long + "\r\n" +
		`{"id":0,"ciphertext":"AAAA","from":"","status":"kept"}` + "\n"
	if out.String() != want {
		t.Errorf("%d bytes come out, want %d", out.Len(), len(want))
	}
}

// The input may call its id field "status" and its ciphertext field "from", although a migration normally adds fields
// with those names. The test also checks that a row may have 60,000 fields, and that a duplicate among them is still
// found.
func TestJSONFieldsWithUnusualNames(t *testing.T) {
	j := NewJSONLines(strings.NewReader(`{"status":"x","from":"AAAA"}`+"\n"), Columns{ID: "status", Blob: "from"})
	row, err := j.Next()
	if err != nil {
		t.Fatal(err)
	}
	got := string(j.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte{1, 2, 3}, From: "a/k/v"}))
	if row.ID != "x" || got != `{"status":"x","from":"AQID"}`+"\n" {
		t.Errorf(`id %q, %s; want ID = "x" and %q`, row.ID, got, `{"status":"x","from":"AQID"}`+"\n")
	}
	var many strings.Builder
	for i := range 60_000 {
		fmt.Fprintf(&many, `"%d":0,`, i)
	}
	_, rows := readAll(t, "{"+many.String()+`"ciphertext":"AAAA"}`+"\n{"+many.String()+`"ciphertext":"AAAA","7":1}`)
	if len(rows) != 2 || rows[0].Err != nil || rows[1].Err == nil || rows[1].Err.Reason != duplicateField {
		t.Errorf("got %d rows with the errors %v and %v; want 2, of which only the second fails with %q",
			len(rows), rows[0].Err, rows[1].Err, duplicateField)
	}
}

func FuzzJSONLines(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add([]byte(`{"id":"42","ciphertext":"AAAA","context":{"app":"pay"},"to":"alias/pay","other":[1]}` + "\n{}"))
	f.Add([]byte(`{"ciphertext":"AAAA","context_to":{"a":"<\u2028"}}` + "\n" + `{"context":{"a":"b"},"context_to":{},"ciphertext":""}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		j := NewJSONLines(strings.NewReader(string(text)), DefaultColumns)
		for {
			row, err := j.Next()
			if err != nil {
				return
			}
			line := j.AppendRow(nil, row, &Outcome{Status: Moved, Blob: []byte("x"), From: `"/`})
			if !row.Source.(*jsonRow).parsed {
				continue
			}
			var out map[string]any
			if err := json.Unmarshal(line, &out); err != nil || out["status"] != "moved" || out["from"] != `"/` {
				t.Errorf("%q comes out as %q: %v", text, line, err)
			}
			again, err := NewJSONLines(strings.NewReader(string(line)), DefaultColumns).Next()
			if err != nil || row.Err == nil && !again.Context.Equal(row.TargetContext()) {
				t.Errorf("%q comes out as %q, in another context: %v", text, line, err)
			}
		}
	})
}
