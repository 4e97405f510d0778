package rowfile

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"meridian/crypto/fuzztest"
)

// FuzzRows reads an input of any kind as a run does. Each row is counted, what rows took covers the input, and what comes out
// is read as the same rows.
func FuzzRows(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, text := range []string{
		"ciphertext,id\nAAAA,\"a \"\"b\"\"\"\r\n\n\"x\n\",2\n", "id;ciphertext;Notiz\r\n1;AAAA;5,0\r\n;;\r\n", "ciphertext\tx\nAAAA\t\"\nAAAA\t5\"\n",
		"Export of today\n\nid,ciphertext\n1,AAAA\n", `{"id":1,"ciphertext":"AAAA","context":{"a":"b"}}` + "\n{}\n", "[\n  {\n    \"ciphertext\": \"AAAA\"\n  }\n]\n",
		"\xff\xfei\x00d\x00,\x00c\x00i\x00p\x00h\x00e\x00r\x00t\x00e\x00x\x00t\x00\n\x001\x00,\x00A\x00A\x00A\x00A\x00\n\x00", "PK\x03\x04", byteOrderMark + "ciphertext\nAAAA",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		in, out, offset := allRows(t, text)
		if in == nil {
			return
		}
		if plain := !bytes.HasPrefix(text, []byte("\xff\xfe")) && !bytes.HasPrefix(text, []byte("\xfe\xff")) && !packed(text); plain && offset != int64(len(text)) {
			t.Errorf("%q: rows took %d bytes of %d", text, offset, len(text))
		}
		for _, row := range in {
			// What is no whole row comes out as it is, and may be read otherwise beside what was added to the others.
			if rec, ok := row.Source.(*record); row.Err != nil || row.Skip && !(ok && rec.complete) {
				return
			}
		}
		again, _, _ := allRows(t, out)
		if len(again) != len(in) {
			t.Fatalf("%q has %d rows and comes out as %q, which has %d", text, len(in), out, len(again))
		}
		for i, row := range in {
			if other := again[i]; row.ID != other.ID || !bytes.Equal(row.Blob, other.Blob) || row.Skip != other.Skip || row.To != other.To {
				t.Fatalf("%q: row %d, %+v, comes out as %+v; want ID = %v, Blob = %x, Skip = %v and To = %v",
					text, i+1, row, other, other.ID, other.Blob, other.Skip, other.To)
			}
		}
	})
}

// packed says that a text begins as packed ones do.
func packed(text []byte) bool {
	return bytes.HasPrefix(text, magic[Gzip]) || bytes.HasPrefix(text, magic[Zstd])
}

// allRows reads an input to its end, and returns its rows, what comes out of them if all are kept, and how many bytes they took.
// There are none if the input is refused, or breaks off.
func allRows(t *testing.T, text []byte) (rows []*Row, out []byte, offset int64) {
	t.Helper()
	format, err := DetectFormat(Decompress(bytes.NewReader(text), ""), DefaultColumns)
	if err != nil {
		return nil, nil, 0
	}
	if headed, ok := format.(HeaderFormat); ok {
		out = headed.Header()
	}
	for {
		row, err := format.Next()
		if err != nil {
			if !errors.Is(err, io.EOF) {
				return nil, nil, 0
			}
			return rows, out, format.Offset()
		}
		out = format.AppendRow(out, row, &Outcome{Status: Kept})
		copied := *row // rows are used again
		copied.Blob = bytes.Clone(row.Blob)
		if rows = append(rows, &copied); row.Number != int64(len(rows)) {
			t.Fatalf("%q: row %d has number %d; want Number = %d", text, len(rows), row.Number, int64(len(rows)))
		}
	}
}
