package table

import (
	"encoding/base64"
	"encoding/hex"
	"io"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
)

// A text column may hold ciphertexts in any supported encoding. Each new one is written in the same encoding, and a
// rollback restores the exact old text.
func TestTextColumnKeepsItsEncoding(t *testing.T) {
	blob := "a blob that is long enough to be one, and ends with ???>>>"
	forms := func(blob string) []string {
		plain := base64.StdEncoding.EncodeToString([]byte(blob))
		return []string{
			plain,
			strings.TrimRight(plain, "="),
			base64.URLEncoding.EncodeToString([]byte(blob)),
			base64.RawURLEncoding.EncodeToString([]byte(blob)),
			`\x` + hex.EncodeToString([]byte(blob)),
			"0x" + strings.ToUpper(hex.EncodeToString([]byte(blob))),
			plain + "\n",
			plain[:64] + "\r\n" + plain[64:],
		}
	}
	old := forms(blob)
	f := newFake(old...)
	f.layout.blobKind = kindText
	journalFile := journalPath(t)
	last, err := f.run(t, journalFile, smallBatches{batch: 3})
	if err != nil || last.Counts != (journal.Counts{Moved: int64(len(old))}) {
		t.Fatalf("got %+v, %v with the failures %q; want %d moved rows", last, err, failures(t, journalFile), len(old))
	}
	f.wantBlobs(t, forms("moved:"+blob)...)
	header, history, err := journal.Read(journalFile)
	if err != nil {
		t.Fatal(err)
	}
	undoLog := undo.FileOf(journalFile, header, history)
	pairs, err := f.table(t).Pairs(undoLog)
	if err != nil {
		t.Fatal(err)
	}
	rows := 0
	for before, after, err := pairs.Next(t.Context()); err != io.EOF; before, after, err = pairs.Next(t.Context()) {
		if err != nil || string(before.Blob) != blob || string(after.Blob) != "moved:"+blob || before.Err != nil {
			t.Fatalf("got the pair %q and %q, %v; want %q and %q",
				before.Blob, after.Blob, err, blob, "moved:"+blob)
		}
		rows++
	}
	if err := pairs.Close(); err != nil || rows != len(old) {
		t.Errorf("got %d pairs, %v; want %d and no error", rows, err, len(old))
	}
	back, err := undo.RollBack(t.Context(), undoLog, f.table(t), false, nil)
	if err != nil || back.Restored != int64(len(old)) {
		t.Errorf("RollBack returned %+v, %v; want Restored = %v and no error", back, err, int64(len(old)))
	}
	f.wantBlobs(t, slices.Clone(old)...)
}

// After a migration, a row's encryption context is overwritten with invalid JSON. Pairs returns the old and the new
// version of each row for verification. Here the old version must be valid, and the new one must have an error.
func TestPairsWithABrokenContext(t *testing.T) {
	f := newFake("a")
	journalFile := journalPath(t)
	if _, err := f.run(t, journalFile, smallBatches{batch: 1}); err != nil {
		t.Fatal(err)
	}
	r := f.rows["01"]
	r.context = textOf("no JSON")
	f.rows["01"] = r
	header, history, err := journal.Read(journalFile)
	if err != nil {
		t.Fatal(err)
	}
	pairs, err := f.table(t).Pairs(undo.FileOf(journalFile, header, history))
	if err != nil {
		t.Fatal(err)
	}
	before, after, err := pairs.Next(t.Context())
	if err != nil || before.Err != nil || string(before.Blob) != "a" || after.Err == nil {
		t.Errorf(`got the pair %+v and %+v, %v; want the old row "a", and a new row with an error`, before, after, err)
	}
	if err := pairs.Close(); err != nil {
		t.Error(err)
	}
}

// A binary column may hold a ciphertext as raw bytes, in Base64 or in hex. Each new one is written in the same
// encoding, and a rollback restores the exact old bytes.
func TestBinaryColumnKeepsItsEncoding(t *testing.T) {
	forms := func(blob string) []string {
		plain := base64.StdEncoding.EncodeToString([]byte(blob))
		return []string{blob, plain, plain + "\n", hex.EncodeToString([]byte(blob))}
	}
	blob := "\x01 a blob that is long enough to be one"
	f := newFake(forms(blob)...)
	journalFile := journalPath(t)
	if last, err := f.run(t, journalFile, smallBatches{batch: 3}); err != nil || last.Counts != (journal.Counts{Moved: 4}) {
		t.Fatalf("got %+v, %v; want 4 moved rows", last, err)
	}
	f.wantBlobs(t, forms("moved:"+blob)...)
	rollBack(t, f, journalFile, undo.Result{Restored: 4}, forms(blob)...)
}
