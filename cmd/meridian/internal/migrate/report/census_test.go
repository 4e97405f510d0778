package report

import (
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/migrate/rowfile"
)

// Rows may be without a ciphertext. Only a file in which none has the member was not understood.
func TestCensusOfRowsWithoutTheMember(t *testing.T) {
	for text, unreadable := range map[string]int64{
		`{"dek":"AAAA"}` + "\n \n" + `{"id":2}`:     2,
		`{"ciphertext":null}` + "\n" + `{"id":2}`:   0,
		`{"id":1}` + "\n" + `{"ciphertext":"AAAA"}`: 0,
	} {
		c := Census{Rows: 5} // of another file
		if err := c.Add(rowfile.NewJSONLines(strings.NewReader(text), rowfile.DefaultColumns)); err != nil || c.Unreadable != unreadable {
			t.Errorf("%q: c, err = %+v, %v; want Unreadable = %v and no error", text, c, err, unreadable)
		}
	}
}
