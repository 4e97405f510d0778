package rowfile

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"meridian/crypto/fuzztest"
)

// FuzzRows checks that the rows of any input are numbered consecutively and cover all its bytes, and that the
// output parses as the same rows.
func FuzzRows(f *testing.F) {
	fuzztest.AddSeeds(f)
	for _, text := range []string{
		"ciphertext,id\nAAAA,\"a \"\"b\"\"\"\r\n\n\"x\n\",2\n",
		"id;ciphertext;Notiz\r\n1;AAAA;5,0\r\n;;\r\n",
		"ciphertext\tx\nAAAA\t\"\nAAAA\t5\"\n",
		"Export of today\n\nid,ciphertext\n1,AAAA\n",
		`{"id":1,"ciphertext":"AAAA","context":{"a":"b"}}` + "\n{}\n",
		"[\n  {\n    \"ciphertext\": \"AAAA\"\n  }\n]\n",
		"\xff\xfei\x00d\x00,\x00c\x00i\x00p\x00h\x00e\x00r\x00t\x00e\x00x\x00t\x00\n\x001\x00,\x00A\x00A\x00A\x00A\x00\n\x00",
		"PK\x03\x04",
		byteOrderMark + "ciphertext\nAAAA",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		in, out, offset := allRows(t, text)
		if in == nil {
			return
		}
		isUTF16 := bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff"))
		if !isUTF16 && !isCompressed(text) && offset != int64(len(text)) {
			t.Errorf("%q: rows took %d bytes of %d", text, offset, len(text))
		}
		for _, row := range in {
			// A malformed row is copied unchanged. The output's CSV header has more columns, so the row may parse
			// differently there, and the comparison below does not apply.
			if rec, ok := row.Source.(*record); row.Err != nil || row.Skip && !(ok && rec.complete) {
				return
			}
		}
		again, _, _ := allRows(t, out)
		if len(again) != len(in) {
			t.Fatalf("%q has %d rows and comes out as %q, which has %d", text, len(in), out, len(again))
		}
		for i, row := range in {
			if other := again[i]; row.ID != other.ID || !bytes.Equal(row.Blob, other.Blob) || row.Skip != other.Skip ||
				row.To != other.To {
				t.Fatalf("%q: row %d is %+v, but its output parses as %+v", text, i+1, row, other)
			}
		}
	})
}

// isCompressed reports whether text starts with the magic bytes of gzip or zstd.
func isCompressed(text []byte) bool {
	return bytes.HasPrefix(text, magic[Gzip]) || bytes.HasPrefix(text, magic[Zstd])
}

// allRows returns the rows of an input, the output if all are kept, and the number of bytes read. It returns no
// rows if reading fails.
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
		copied := *row // the reader reuses its rows
		copied.Blob = bytes.Clone(row.Blob)
		rows = append(rows, &copied)
		if row.Number != int64(len(rows)) {
			t.Fatalf("%q: row %d has number %d; want Number = %d", text, len(rows), row.Number, int64(len(rows)))
		}
	}
}
