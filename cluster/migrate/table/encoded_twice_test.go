package table

import (
	"encoding/base64"
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/undo"
	"meridian/crypto"
)

// A column holds a ciphertext that is Base64-encoded twice. A migration must encode the new ciphertext twice too. Its
// verification and its list of old keys must decode both layers, and a rollback must restore the original value.
func TestColumnEncodedTwice(t *testing.T) {
	blob := "\x01\x01\x00\x04cn-a" + strings.Repeat("\xfb", 104)
	parsed, err := crypto.ParseBlob([]byte(blob))
	if err != nil {
		t.Fatal(err)
	}
	twice := func(blob string) string {
		return base64.StdEncoding.EncodeToString(base64.StdEncoding.AppendEncode(nil, []byte(blob)))
	}
	for _, column := range []string{"binary", "text"} {
		t.Run(column, func(t *testing.T) {
			f := newFake(twice(blob))
			if column == "text" {
				f.layout.blobKind = kindText
			}
			journalFile := journalPath(t)
			if _, err := f.run(t, journalFile, smallBatches{batch: 1}); err != nil {
				t.Fatal(err)
			}
			f.wantBlobs(t, twice(mark+blob))

			header, history, err := journal.Read(journalFile)
			if err != nil {
				t.Fatal(err)
			}
			undoLog := undo.FileOf(journalFile, header, history)
			pairs, err := f.table(t).Pairs(undoLog)
			if err != nil {
				t.Fatal(err)
			}
			before, _, err := pairs.Next(t.Context())
			if err != nil || string(before.Blob) != blob {
				t.Errorf("the old row is %+v with error %v, want the blob %q", before, err, blob)
			}
			if err := pairs.Close(); err != nil {
				t.Error(err)
			}
			keys, err := remote.OldKeys(undoLog, nil)
			if err != nil || len(keys) != 1 || keys[0].Key != parsed.KeyID.String() {
				t.Errorf("the old keys are %+v with error %v, want only %s", keys, err, parsed.KeyID)
			}
			rollBack(t, f, journalFile, undo.Result{Restored: 1}, twice(blob))
		})
	}
}
