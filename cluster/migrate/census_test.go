package migrate

import (
	"strings"
	"testing"

	"meridian/cluster/migrate/rowfile"
)

// A census counts each version of each key in each region, over several files, and what is no blob apart.
func TestCensus(t *testing.T) {
	a, b := newCloud(t, "cn-a", 1), newCloud(t, "cn-b", 1)
	var c Census
	for _, text := range []string{
		a.row(t, "1", "") + "\n" + b.row(t, "2", "") + "\n" + a.row(t, "3", `{"a":"b"}`) + "\nbroken\n", a.row(t, "4", "") + "\n" + `{"ciphertext":"AAAA"}`,
	} {
		if err := c.Add(rowfile.NewJSONLines(strings.NewReader(text), rowfile.DefaultColumns)); err != nil {
			t.Fatal(err)
		}
	}
	if c.Rows != 6 || c.NotBlobs != 2 || len(c.Counts) != 2 || c.Counts[0] != (Count{"cn-a", a.key.String(), a.version.String(), 3}) || c.Counts[1].Blobs != 1 {
		t.Errorf("%+v", c)
	}
}

// Rows may be without a ciphertext. Only a file in which none has the member was not understood.
func TestCensusOfRowsWithoutTheMember(t *testing.T) {
	for text, unreadable := range map[string]int64{
		`{"dek":"AAAA"}` + "\n \n" + `{"id":2}`:     2,
		`{"ciphertext":null}` + "\n" + `{"id":2}`:   0,
		`{"id":1}` + "\n" + `{"ciphertext":"AAAA"}`: 0,
	} {
		c := Census{Rows: 5} // of another file
		if err := c.Add(rowfile.NewJSONLines(strings.NewReader(text), rowfile.DefaultColumns)); err != nil || c.Unreadable != unreadable {
			t.Errorf("%q: %+v, %v", text, c, err)
		}
	}
}
