//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// busyProgram wraps the example program of docs/guides/migrate-tables.md, and simulates an application that writes
// during a migration. Right after the migration's first read, the script replaces some rows with the files in the
// directory "early", and deletes row 0. While the migration writes its results (the subcommand "swap"), the script
// replaces other rows with the files in the directory "late".
const busyProgram = `#!/bin/sh -e
if [ "$1" = swap ]; then
	read -r first
	for row in late/*; do flock rows mv "$row" rows; done &
	{ printf '%s\n' "$first"; cat; } | ./program swap
	wait $!
	exit
fi
./program read >listed
if [ -e rows/0.json ]; then
	mv early/* rows
	rm rows/0.json
fi
cat listed
`

// The example program of docs/guides/migrate-tables.md migrates 50 rows with --exec-swap, while an application rewrites
// most of them and deletes one (see busyProgram). Each row must end up in the destination region with the data key and
// revision that the application wrote last. Only the deleted row may be reported as failed, and it must stay deleted.
func TestProgramOfTheDocsLosesNoConcurrentWrite(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	d := startDev(t, "--regions", "2")
	regions := d.ready().Regions
	const source, destination = 0, 1
	dir := t.TempDir()
	must.OK(t, os.WriteFile(filepath.Join(dir, "program"), programOfTheDocs(t), 0o700))
	must.OK(t, os.WriteFile(filepath.Join(dir, "busy"), []byte(busyProgram), 0o700))

	type row struct {
		ID         int             `json:"id"`
		Ciphertext string          `json:"ciphertext"`
		Context    json.RawMessage `json:"context"`
		Revision   int64           `json:"revision"`
	}
	plaintexts := map[string]string{} // by ciphertext
	newRow := func(id, region int, context string) row {
		var key struct{ CiphertextBlob, Plaintext string }
		params := map[string]string{"KeyId": "alias/demo", "EncryptionContext": context}
		_, err := d.client(regions[region]).Call(t.Context(), "GenerateDataKey", params, &key)
		must.OK(t, err)
		plaintexts[key.CiphertextBlob] = key.Plaintext
		// The revision is too large for a float64, so a program that parses it as one would change it.
		return row{id, key.CiphertextBlob, json.RawMessage(context), 1<<60 + 1}
	}
	latest := map[int]row{}
	save := func(subdir string, r row) {
		text, err := json.Marshal(r)
		must.OK(t, err)
		must.OK(t, os.MkdirAll(filepath.Join(dir, subdir), 0o700))
		must.OK(t, os.WriteFile(filepath.Join(dir, subdir, fmt.Sprintf("%d.json", r.ID)), text, 0o600))
		latest[r.ID] = r
	}
	// The encryption context has a field "id", which the program must not confuse with the row's own id.
	const oldContext, newContext = `{"id":"3"}`, `{"id":"3","app":"pay"}`
	for id := range 50 {
		r := newRow(id, source, oldContext)
		save("rows", r)
		switch id % 5 {
		case 1: // the application writes another data key of the source region
			save("early", newRow(id, source, oldContext))
		case 2: // the application writes a data key of the destination region
			save("early", newRow(id, destination, newContext))
		case 3: // the application changes only the revision
			r.Revision++
			save("early", r)
		case 4: // like case 2, but while the migration writes
			save("late", newRow(id, destination, newContext))
		}
	}

	run := exec.Command(harness.Binary, "migrate", "run", "--exec", "./busy", "--exec-swap", "--journal", "journal",
		"--map-context", "app=pay", "--regions", d.readyFile,
		"--from", regions[source].ID, "--to", regions[destination].ID)
	run.Dir = dir
	run.Env = append(os.Environ(), "ROWS=rows")
	out, err := run.CombinedOutput()
	if run.ProcessState.ExitCode() != 7 || !strings.Contains(string(out), "meridian: 1 of 50 rows were not moved") ||
		strings.Contains(string(out), "Warning") {
		t.Fatalf("the run returned %v:\n%swant exit code 7 for only the deleted row, and no warning", err, out)
	}
	for id, want := range latest {
		text, err := os.ReadFile(filepath.Join(dir, "rows", fmt.Sprintf("%d.json", id)))
		if id == 0 {
			if !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the deleted row is %s, %v; want no file", text, err)
			}
			continue
		}
		var got row
		must.OK(t, errors.Join(err, json.Unmarshal(text, &got)))
		var decrypted struct{ Plaintext string }
		params := map[string]string{"CiphertextBlob": got.Ciphertext, "EncryptionContext": string(got.Context)}
		_, err = d.client(regions[destination]).Call(t.Context(), "Decrypt", params, &decrypted)
		if err != nil || decrypted.Plaintext != plaintexts[want.Ciphertext] || got.Revision != want.Revision ||
			!strings.Contains(string(got.Context), "pay") {
			t.Errorf("row %d is %s, %v; want its last data key and revision, with the new context", id, text, err)
		}
	}
}
