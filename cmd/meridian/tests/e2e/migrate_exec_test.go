//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// programOfTheDocs returns the guide's example of a program for --exec.
func programOfTheDocs(t *testing.T) []byte {
	t.Helper()
	page, err := os.ReadFile("../../../../docs/guides/migrate-tables.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, opened := strings.Cut(string(page), "```python\n")
	script, _, closed := strings.Cut(rest, "```\n")
	if !opened || !closed {
		t.Fatal("docs/guides/migrate-tables.md has no program")
	}
	return []byte(script)
}

// "migrate --exec" calls a user's program to read and write rows. This test uses the example program in
// docs/guides/migrate-tables.md, to migrate a directory of rows between two regions. The subtests run in order, on the
// same rows.
func TestProgramOfTheDocs(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	d := startDev(t, "--regions", "2")
	ready := d.ready()
	from, to := d.client(ready.Regions[0]), d.client(ready.Regions[1])
	dir := t.TempDir()
	program := filepath.Join(dir, "program")
	rows := filepath.Join(dir, "rows")
	journal := filepath.Join(dir, "journal")
	must.OK(t, os.WriteFile(program, programOfTheDocs(t), 0o700))
	must.OK(t, os.Mkdir(rows, 0o700))
	wants := map[string]string{}
	for i := range 5 {
		var generated struct{ CiphertextBlob, Plaintext string }
		_, err := from.Call(t.Context(), "GenerateDataKey", map[string]string{"KeyId": "alias/demo"}, &generated)
		must.OK(t, err)
		id := fmt.Sprintf("row-%d", i)
		wants[id] = generated.Plaintext
		row := fmt.Appendf(nil, `{"id":"%s","ciphertext":"%s","owner":{"id":"row-3"}}`+"\n", id, generated.CiphertextBlob)
		must.OK(t, os.WriteFile(filepath.Join(rows, id+".json"), row, 0o600))
	}
	run := func(subcommand string, args ...string) (string, error) {
		args = append([]string{
			"migrate", subcommand, "--exec", program, "--regions", d.readyFile,
			"--from", ready.Regions[0].ID, "--to", ready.Regions[1].ID, "--allow-plaintext",
		}, args...)
		c := exec.Command(harness.Binary, args...)
		c.Env = append(os.Environ(), "ROWS="+rows)
		out, err := c.CombinedOutput()
		return string(out), err
	}

	if out, err := run("plan"); err != nil || !strings.Contains(out, "rows 5: to move 5,") {
		t.Fatalf("plan: %v: %s; want 5 rows to move", err, out)
	}
	lists := map[string]string{"before": filepath.Join(dir, "before.jsonl"), "after": filepath.Join(dir, "after.jsonl")}
	list := func(when string) {
		t.Helper()
		read := exec.Command(program, "read")
		read.Env = append(os.Environ(), "ROWS="+rows)
		out, err := read.Output()
		must.OK(t, errors.Join(err, os.WriteFile(lists[when], out, 0o600)))
	}
	list("before")
	if out, err := run("run", "--journal", journal); err == nil || !strings.Contains(out, "pass --writers-stopped") {
		t.Fatalf("a run without --exec-swap: %v: %s; want it to ask for --writers-stopped", err, out)
	}
	for range 2 { // the second run has nothing left to do
		const want = "rows 5: moved 5, kept 0, failed 0, with the plaintext method; done\n"
		if out, err := run("run", "--journal", journal, "--writers-stopped"); err != nil || !strings.Contains(out, want) {
			t.Fatalf("run: %v: %s; want %q", err, out, want)
		}
	}
	list("after")

	t.Run("verify accepts the moved rows", func(t *testing.T) {
		verify := exec.Command(harness.Binary, "migrate", "verify", lists["before"], "--out", lists["after"],
			"--regions", d.readyFile, "--from", ready.Regions[0].ID, "--to", ready.Regions[1].ID)
		if out, err := verify.CombinedOutput(); err != nil || string(out) != "rows 5: moved 5, compared 5, equal 5\n" {
			t.Errorf("verify: %v: %s; want %q and no error", err, out, "rows 5: moved 5, compared 5, equal 5\n")
		}
	})
	t.Run("verify notices rows that were not written", func(t *testing.T) {
		verifyOld := exec.Command(harness.Binary, "migrate", "verify", lists["before"], "--out", lists["before"], "--journal", journal,
			"--regions", d.readyFile, "--from", ready.Regions[0].ID, "--to", ready.Regions[1].ID)
		if out, _ := verifyOld.CombinedOutput(); !strings.Contains(string(out), "5 moved rows, but only 0 of them were found") {
			t.Errorf("verify of rows that have kept their old ciphertexts: %s; want it to fail", out)
		}
	})
	t.Run("a row that was added later causes a warning", func(t *testing.T) {
		listed, err := os.ReadFile(lists["before"])
		must.OK(t, err)
		added := strings.Replace(strings.SplitAfter(string(listed), "\n")[0], "row-0", "added", 1)
		must.OK(t, os.WriteFile(filepath.Join(rows, "added.json"), []byte(added), 0o600))
		out, err := run("run", "--journal", journal, "--writers-stopped")
		if err != nil || !strings.Contains(out, "is still needed by 1 row.") {
			t.Errorf("a run after a row was added: %v: %s; want a warning about that row", err, out)
		}
		must.OK(t, os.Remove(filepath.Join(rows, "added.json")))
	})
	t.Run("the destination decrypts every row", func(t *testing.T) {
		for id, want := range wants {
			text, err := os.ReadFile(filepath.Join(rows, id+".json"))
			must.OK(t, err)
			var row struct{ ID, Ciphertext, Status string }
			must.OK(t, json.Unmarshal(text, &row))
			var decrypted struct{ Plaintext string }
			_, err = to.Call(t.Context(), "Decrypt", map[string]string{"CiphertextBlob": row.Ciphertext}, &decrypted)
			if err != nil || decrypted.Plaintext != want {
				t.Errorf("row %s decrypts to %q, %v; want %q", id, decrypted.Plaintext, err, want)
			}
			if row.ID != id || row.Status != "moved" {
				t.Errorf("row %s is %s, want the same id and the status moved", id, text)
			}
		}
	})
	t.Run("a row with a duplicate id fails", func(t *testing.T) {
		duplicate := fmt.Appendf(nil, `{"id":"row-3","ciphertext":"%s"}`+"\n", wants["row-3"])
		must.OK(t, os.WriteFile(filepath.Join(rows, "twice.json"), duplicate, 0o600))
		out, err := run("run", "--writers-stopped", "--journal", journal+"3", "--compare-ids", "5")
		if err == nil || !strings.Contains(out, "row-3 DuplicateID: ") || strings.Contains(out, "not checked against") {
			t.Errorf("a duplicate id: %v: %s; want row-3 to fail, and no warning about unchecked ids", err, out)
		}
		out, err = run("run", "--writers-stopped", "--journal", journal+"4", "--compare-ids", "2")
		if err == nil || !strings.Contains(out, "4 ids were not checked against each other for duplicates") {
			t.Errorf("more ids than --compare-ids: %v: %s; want a failure, and a warning about 4 unchecked ids", err, out)
		}
		must.OK(t, os.Remove(filepath.Join(rows, "twice.json")))
	})
	t.Run("the program ignores an incomplete line", func(t *testing.T) {
		// A killed migration may have sent only part of its last line.
		before, err := os.ReadFile(filepath.Join(rows, "row-1.json"))
		must.OK(t, err)
		cut := exec.Command(program, "write")
		cut.Env = append(os.Environ(), "ROWS="+rows)
		cut.Stdin = strings.NewReader(`{"id":"row-0","status":"cut"}` + "\n" + `{"id":"row-1","status":"cut"`)
		if out, err := cut.Output(); err != nil || string(out) != "row-0\n" {
			t.Errorf("a line that is cut off: %q, %v; want %q and no error", out, err, "row-0\n")
		}
		if after, err := os.ReadFile(filepath.Join(rows, "row-1.json")); err != nil || string(after) != string(before) {
			t.Errorf("a line that is cut off was written: %s, %v; want %q and no error", after, err, string(before))
		}
	})
	t.Run("a failing program fails the run", func(t *testing.T) {
		must.OK(t, os.Rename(rows, rows+".away"))
		if out, err := run("run", "--writers-stopped", "--journal", journal+"2"); err == nil || !strings.Contains(out, "exit status 1") {
			t.Errorf("a program that fails: %v: %s; want a failure that names the program's exit status", err, out)
		}
	})
	t.Run("missing or conflicting flags are usage errors", func(t *testing.T) {
		for _, args := range [][]string{
			{},
			{"--journal", journal, "--out", "x"},
			{"--journal", journal, "keys.jsonl"},
			{"--journal", journal, "--format", "csv"},
		} {
			if out, err := run("run", args...); err == nil || !strings.Contains(err.Error(), "exit status 2") {
				t.Errorf("run %v: %v: %s; want exit status 2", args, err, out)
			}
		}
	})
}
