package rowfile

import (
	"errors"
	"strings"
	"testing"
)

// The position of a value takes 16 times the memory of its separator.
func TestWideCSVStaysWithinTheMemoryLimit(t *testing.T) {
	open := func(columns int) (*CSV, error) {
		rest := strings.Repeat(",", columns-2) + "\n"
		return NewCSV(strings.NewReader("id,ciphertext"+rest+"1,AAAA"+rest), ',', Columns{ID: "id", Blob: "ciphertext"})
	}
	if _, err := open(maxColumns + 1); !errors.Is(err, ErrHeader) {
		t.Errorf("a header with too many columns: got %v, want %v", err, ErrHeader)
	}
	widest, err := open(maxColumns)
	if err != nil {
		t.Fatal(err)
	}
	row, err := widest.Next()
	if err != nil {
		t.Fatal(err)
	}
	if got := row.MemoryBytes(); got < maxColumns*fieldBytes {
		t.Errorf("the widest row counts as %d bytes, want at least %d", got, maxColumns*fieldBytes)
	}
}
