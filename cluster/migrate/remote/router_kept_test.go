package remote

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

// rowUnder returns a row of this region whose ciphertext names the given key and version.
func (c *fakeRegion) rowUnder(t *testing.T, key crypto.KeyID, version crypto.VersionID, plaintext string) string {
	t.Helper()
	header := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: c.id, KeyID: key, VersionID: version}
	blob, err := crypto.SealBlob(nil, c.xaes, header, crypto.Context{}, []byte(plaintext))
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf(`{"ciphertext":"%s"}`, base64.StdEncoding.EncodeToString(blob))
}

// A migration's input may have rows that are already encrypted in the destination region. Such a row is left unchanged
// if it is under the target key, and fails if it is under another key. Any version of the target key will do, because
// the key may have been rotated since. In neither case is a region called to move the row.
func TestRowsAlreadyInTheDestinationAreKeptOrRejected(t *testing.T) {
	t.Parallel()
	for name, newMethod := range map[string]func(t *testing.T, from, to *fakeRegion) migrate.Method{
		"standard":  func(t *testing.T, from, to *fakeRegion) migrate.Method { return newTestStandard(t, from, to) },
		"native":    func(t *testing.T, from, to *fakeRegion) migrate.Method { return newTestNative(t, from, to) },
		"plaintext": func(t *testing.T, from, to *fakeRegion) migrate.Method { return newTestPlaintext(t, from, to) },
	} {
		t.Run(name, func(t *testing.T) {
			from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
			named := func(row string) string { return withTarget(row, "alias/pay") }
			rows := []string{
				to.row(t, "kept", ""),
				named(to.row(t, "kept, and named", "")),
				to.rowUnder(t, to.key, crypto.NewVersionID(), "an older version"),
				named(to.rowUnder(t, to.key, crypto.NewVersionID(), "an older version, and named")),
				named(to.rowUnder(t, crypto.NewKeyID(), to.version, "another key")),
				named(to.rowUnder(t, crypto.NewKeyID(), crypto.NewVersionID(), "another key and version")),
			}
			cfg := testConfig(t, memdir.New(t), []byte(strings.Join(rows, "\n")+"\n"), newMethod(t, from, to))
			last, err := migrate.Run(t.Context(), cfg)
			if err != nil || last.Counts != (journal.Counts{Kept: 4, Failed: 2}) {
				t.Fatalf("Run returned %+v, %v; want 4 kept and 2 failed rows",
					last, err)
			}
			_, history, err := journal.Read(cfg.Journal)
			if err != nil || len(history.Failures) != 2 {
				t.Fatalf("Read returned %+v, %v; want length 2 and no error", history.Failures, err)
			}
			for i, f := range history.Failures {
				if f.Row != int64(i+5) || f.Code != rowfile.CodeRegion {
					t.Errorf("the failure is %+v, want row %d with the code %s", f, i+5, rowfile.CodeRegion)
				}
				if !strings.Contains(f.Reason, "cn-b") || !strings.Contains(f.Reason, "under a different key") {
					t.Errorf("the reason is %q, want it to name cn-b and a different key", f.Reason)
				}
			}
			for _, action := range []string{"ExportDataKey", "ReEncrypt", "Decrypt", "Encrypt"} {
				if n := from.calls[action] + to.calls[action]; n > 0 {
					t.Errorf("got %d calls of %s; want 0", n, action)
				}
			}
			if n := from.native.calls["ExportDataKeys"] + to.native.calls["ImportDataKeys"]; n > 0 {
				t.Errorf("%d calls to export or import; want 0", n)
			}
		})
	}
}
