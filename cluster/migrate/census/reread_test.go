package census

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/migrate/table"
)

func TestAnotherReadNeitherDoublesNorLosesACount(t *testing.T) {
	blob := readEnvelope(t, "tink-envelope.bin")
	archive := append([]byte("SQLite format 3\x00"), bytes.Repeat([]byte("x"), 200)...)
	var c Census
	var reads TableReads
	for _, values := range [][][]byte{{blob}, {blob, archive, blob}, {blob, archive}, {}} {
		end := c.BeginRead(&reads)
		for _, value := range values {
			if _, err := c.AddValue(t.Context(), "t.v", value, func() table.RowName { return table.RowName{} }); err != nil {
				t.Fatal(err)
			}
		}
		end()
	}
	c.Finish()
	if len(c.Counts) != 1 {
		t.Fatalf("got the counts %+v, want one", c.Counts)
	}
	got := map[string]int64{"rows": c.Rows, "unknown": c.Unknown, "blobs": c.Counts[0].Blobs}
	if diff := cmp.Diff(map[string]int64{"rows": 3, "unknown": 1, "blobs": 2}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
