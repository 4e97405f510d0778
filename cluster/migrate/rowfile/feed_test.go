package rowfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"
)

// shortReader returns a random number of bytes, up to maxBytes, from each read.
type shortReader struct {
	io.Reader
	random   *rand.Rand
	maxBytes int
}

func (p *shortReader) Read(b []byte) (int, error) {
	return p.Reader.Read(b[:min(len(b), 1+p.random.IntN(p.maxBytes))])
}

// A Feed returns its input line by line, and hashes the rows that the caller commits. The hash must always cover exactly
// those rows. The test uses short reads, lines longer than the buffer, rows of several lines, and rewinds.
func TestFeed(t *testing.T) {
	broken := errors.New("broken")
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 5))
		var text []byte
		for range 1 + random.IntN(30) {
			long := []int{10, 300, feedBytes, 3 * feedBytes}[random.IntN(4)]
			text = append(append(text, bytes.Repeat([]byte{byte('a' + random.IntN(26))}, random.IntN(long)+random.IntN(2))...), '\n')
		}
		text = text[:len(text)-random.IntN(2)]
		f := HashedFeed(&shortReader{io.MultiReader(bytes.NewReader(text), iotest.ErrReader(broken)), random, 1 + random.IntN(2*feedBytes)})
		whole, first := 0, 0 // the bytes committed so far, and the length of the current row's first line
		for {
			row, err := f.line()
			if err != nil {
				if !errors.Is(err, broken) || len(row) > 0 {
					t.Fatalf("seed %d: got %d bytes and %v; want none and %v", seed, len(row), err, broken)
				}
				break
			}
			if end := whole + len(row); end > len(text) || !bytes.Equal(row, text[whole:end]) || row[len(row)-1] != '\n' {
				t.Fatalf("seed %d: the %d bytes at offset %d are not the input's next lines", seed, len(row), whole)
			}
			if first == 0 {
				first = len(row)
			}
			switch random.IntN(6) {
			case 0: // the row continues in the next line
			case 1: // the row is cut back to its first line, and then committed by the default case
				f.rewindTo(first)
				if row, err := f.row(); err != nil || len(row) != first {
					t.Fatalf("seed %d: back to %d of %d bytes, %v", seed, len(row), first, err)
				}
				fallthrough
			default:
				row, _ := f.row()
				whole, first = whole+len(row), 0
				f.commit()
			}
			if random.IntN(4) == 0 {
				checkSum(t, f, text[:whole])
			}
		}
		checkSum(t, f, text[:whole])
	}
}

func checkSum(t *testing.T, f *Feed, whole []byte) {
	t.Helper()
	want := sha256.Sum256(whole)
	if got := f.Sum(); f.offset() != int64(len(whole)) || got != hex.EncodeToString(want[:]) {
		t.Fatalf("the sum of %d bytes is %s, want %x of %d", f.offset(), got, want, len(whole))
	}
}

func TestFeedReturnsALastLineWithoutANewline(t *testing.T) {
	f := HashedFeed(iotest.DataErrReader(bytes.NewReader([]byte("a\nb"))))
	for _, want := range []struct {
		text string
		err  error
	}{{"a\n", nil}, {"b", io.EOF}, {"", io.EOF}} {
		if got, err := f.line(); string(got) != want.text || err != want.err {
			t.Errorf("%q, %v; want %q, %v", got, err, want.text, want.err)
		}
		f.commit()
	}
	checkSum(t, f, []byte("a\nb"))
}

// A row may have at most maxRowBytes, including its newline.
func TestFeedBoundsRows(t *testing.T) {
	for size, want := range map[int]error{maxRowBytes - 1: nil, maxRowBytes: errTooLong} {
		f := feedOf(io.MultiReader(bytes.NewReader(bytes.Repeat([]byte{'x'}, size)), strings.NewReader("\nnext\n")))
		row, err := f.line()
		if err != want || err == nil && len(row) != size+1 {
			t.Errorf("%d bytes and a newline: got %d bytes, %v; want the error %v", size, len(row), err, want)
		}
		f = feedOf(bytes.NewReader(bytes.Repeat([]byte{'x'}, size+1)))
		if want == nil {
			want = io.EOF
		}
		if row, err = f.line(); err != want || err == io.EOF && len(row) != size+1 {
			t.Errorf("%d bytes without a newline: got %d bytes, %v; want the error %v", size+1, len(row), err, want)
		}
		// If a row's second line is too long, the feed can still rewind to its first.
		f = feedOf(io.MultiReader(strings.NewReader("first\n"), bytes.NewReader(bytes.Repeat([]byte{'x'}, maxRowBytes))))
		if _, err := f.line(); err != nil {
			t.Fatal(err)
		}
		if _, err := f.line(); err != errTooLong {
			t.Errorf("the second line: %v; want the error %v", err, errTooLong)
		}
		f.rewindTo(6)
		if row, err := f.row(); err != nil || string(row) != "first\n" {
			t.Errorf("row() returned %q, %v; want %q and no error", row, err, "first\n")
		}
	}
}
