package table

import (
	"bytes"
	"testing"
)

func TestRowNameShortensAllButNumbers(t *testing.T) {
	table := SearchedTable{key: []catalogColumn{{isNumber: true}, {}, {}}}
	const whole = "12345678901,äöü4567890,12345678"
	want := RowName{Whole: whole, Short: "12345678901,äöü45678…,12345678"}
	if got := table.rowName(bytes.Split([]byte(whole), []byte(","))); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
