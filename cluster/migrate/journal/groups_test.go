package journal

import (
	"encoding/binary"
	"testing"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// Rows are counted by the key version in their ciphertext's header. Beyond MaxGroups, they share one catch-all group.
func TestRowsAreCountedByKeyVersion(t *testing.T) {
	x, err := crypto.NewXAES(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	sealed := func(key int) ([]byte, string) {
		h := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: "cn-a"}
		binary.BigEndian.PutUint32(h.KeyID[:], uint32(key))
		blob, err := crypto.SealBlob(nil, x, h, crypto.Context{}, []byte("x"))
		if err != nil {
			t.Fatal(err)
		}
		return blob, h.Region + "/" + h.KeyID.String() + "/" + h.VersionID.String()
	}
	const beyond = 5
	var counted GroupCounter
	blobs, names := make([][]byte, MaxGroups+beyond), make([]string, MaxGroups+beyond)
	for i := range blobs {
		blobs[i], names[i] = sealed(i)
		counted.CountRow(&rowfile.Row{Blob: blobs[i]}, &rowfile.Outcome{Status: rowfile.Failed})
		if len(counted.names) > MaxGroups {
			t.Fatalf("%d names are kept; want at most MaxGroups", len(counted.names))
		}
	}
	// Keys beyond MaxGroups are counted together in one extra group. A row without a ciphertext goes there too.
	counted.CountRow(&rowfile.Row{}, &rowfile.Outcome{Status: rowfile.Failed})
	groups := counted.Flush()
	if len(groups) != MaxGroups+1 {
		t.Fatalf("Flush: got %d groups; want %d", len(groups), MaxGroups+1)
	}
	for i, g := range groups {
		want := GroupCount{Source: otherGroups, Counts: Counts{Failed: beyond + 1}}
		if i < MaxGroups {
			want = GroupCount{Source: names[i], Counts: Counts{Failed: 1}}
		}
		if g != want {
			t.Errorf("group %d is %+v, want %+v", i, g, want)
		}
	}

	// After a flush, the known groups are still counted separately, and new ones still go to the catch-all group.
	for range 2 {
		counted.CountRow(&rowfile.Row{Blob: blobs[1]}, &rowfile.Outcome{Status: rowfile.Skipped})
		counted.CountRow(&rowfile.Row{Blob: blobs[1]}, &rowfile.Outcome{Status: rowfile.Moved, Blob: blobs[2], From: "as said"})
	}
	want := []GroupCount{{Source: names[1], Counts: Counts{Skipped: 2}}, {Source: otherGroups, Counts: Counts{Moved: 2}}}
	if got := counted.Flush(); len(got) != 2 || got[0] != want[0] || got[1] != want[1] {
		t.Errorf("%+v, want %+v", got, want)
	}
	// A migrated row is counted under its source and its target. The source comes from the outcome's field From, and
	// the target from the new ciphertext's header.
	var fresh GroupCounter
	fresh.CountRow(&rowfile.Row{Blob: blobs[1]}, &rowfile.Outcome{Status: rowfile.Moved, Blob: blobs[2], From: "as said"})
	if got := fresh.Flush(); len(got) != 1 || got[0] != (GroupCount{Source: "as said", Target: names[2], Counts: Counts{Moved: 1}}) {
		t.Errorf(`Flush returned %+v; want one group from "as said" to %s with one moved row`, got, names[2])
	}
}
