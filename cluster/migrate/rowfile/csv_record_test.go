package rowfile

import (
	"bytes"
	"strings"
	"testing"
)

func TestSplitterRecordsNoValuesBeyondTheLimitOfARow(t *testing.T) {
	s := splitter{separator: ','}
	s.scan(bytes.Repeat([]byte(","), 2*maxLineBytes))
	if got, want := len(s.fields), maxLineBytes+1; got > want {
		t.Errorf("recorded %d values, want at most %d", got, want)
	}
}

// A run holds many rows at once, and limits their memory by the size of their text.
func TestRowWithTooManyValuesKeepsOnlyItsText(t *testing.T) {
	c, err := NewCSV(strings.NewReader("id,ciphertext\n1,x"+strings.Repeat(",", 1000)), 0, DefaultColumns)
	if err != nil {
		t.Fatal(err)
	}
	row, err := c.Next()
	if err != nil {
		t.Fatal(err)
	}
	if got := len(row.Source.(*record).fields); got != 0 {
		t.Errorf("the row keeps the positions of %d values, want none", got)
	}
}
