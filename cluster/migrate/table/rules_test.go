package table

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
	"meridian/crypto"
)

// sealedBlob returns a ciphertext with the given region and key in its header.
func sealedBlob(t *testing.T, region string, key crypto.KeyID) string {
	t.Helper()
	x, err := crypto.NewXAES(crypto.NewMaterial(crypto.AlgorithmXAES256GCM))
	if err != nil {
		t.Fatal(err)
	}
	header := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: region, KeyID: key, VersionID: crypto.NewVersionID()}
	blob, err := crypto.SealBlob(nil, x, header, crypto.Context{}, []byte("data key"))
	if err != nil {
		t.Fatal(err)
	}
	return string(blob)
}

// A rule tells a migration to skip the ciphertexts of one key. It must also apply to rows that are read a second time.
// Row 05 has such a ciphertext from the start. Just before the first write, the application overwrites rows 01 to 03,
// so the migration reads them again. It must skip 01 and 03, whose new values are under the skipped key, and move only
// 02 a second time.
func TestSkipRuleAlsoAppliesToRowsThatAreReadAgain(t *testing.T) {
	skipped := crypto.NewKeyID()
	old, mine := sealedBlob(t, "cn-a", skipped), sealedBlob(t, "cn-a", crypto.NewKeyID())
	elsewhere := sealedBlob(t, "cn-c", skipped) // encrypted by the skipped key's replica in another region
	f := newFake("a", "b", "c", "d", old)
	f.before = func(call int, _ []change) error {
		if call == 1 {
			f.put("01", old)
			f.put("02", mine)
			f.put("03", elsewhere)
		}
		return nil
	}
	var moved []string
	method := smallBatches{batch: 10, before: func(rows []*rowfile.Row) error {
		for _, row := range rows {
			moved = append(moved, row.ID)
		}
		return nil
	}}
	journalFile := journalPath(t)
	rules := migrate.Rules{Skip: map[string]bool{skipped.String(): true}}
	table := f.table(t)
	store := table.NewStore(method, rules, table.Name(), undo.Path(journalFile))
	store.batchRows = method.BatchSize()
	last, err := migrate.Run(t.Context(), migrate.Config{
		Header: journal.Header{Method: "marker", Input: table.Name()}, Journal: journalFile, Method: method,
		CheckpointInterval: 1, Parallel: 1, Store: store, Rules: rules,
	})
	if err != nil || last.Counts != (journal.Counts{Moved: 2, Skipped: 3}) {
		t.Errorf("Run returned %+v, %v; want 2 moved and 3 skipped rows", last, err)
	}
	f.wantBlobs(t, old, "moved:"+mine, elsewhere, "moved:d", old)
	if want := []string{"01", "02", "03", "04", "02"}; !slices.Equal(moved, want) {
		t.Errorf("moved %s, want %s", strings.Join(moved, " "), strings.Join(want, " "))
	}
	f.before = nil
	// A rollback restores rows 02 and 04, which were migrated. It leaves 01 and 03, which the application overwrote.
	rollBack(t, f, journalFile, undo.Result{Restored: 2, Left: 2}, old, mine, elsewhere, "d", old)
}
