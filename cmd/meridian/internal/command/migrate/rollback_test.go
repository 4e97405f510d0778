package migrate

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/runfile"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// A rollback learns from the migration's journal which directory or table to restore. Only a run that changed its input
// in place can be rolled back. For any other run, the error must say why not.
func TestRollbackFindsItsTargetInTheJournal(t *testing.T) {
	dirOptions := (&dirFlags{glob: "*.dek"}).options()
	table := map[string]string{"table": "data_keys"}
	for _, c := range []struct {
		what    string
		header  journal.Header
		wantErr string
	}{
		{
			"a file", journal.Header{Input: "keys.jsonl", Output: "moved.jsonl"},
			"this run wrote moved.jsonl and did not change its input keys.jsonl",
		},
		{
			"one directory to another", journal.Header{Input: "keys", Output: "moved", Options: dirOptions},
			"this run wrote moved and did not change its input keys",
		},
		{"a program", journal.Header{Input: "exec ./keys"}, "this run passed its rows to a program (exec ./keys)"},
		{"a table without its database", journal.Header{Input: "data_keys", Options: table}, "--db URL is required to roll back a table"},
	} {
		f := &rollbackFlags{}
		_, err := f.chooseStore(c.header)
		if clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("%s: chooseStore() returned %v; want a usage error that contains %q",
				c.what, err, c.wantErr)
		}
	}
	f := &rollbackFlags{}
	open := func(dir string) (undo.Restorer, func() error, error) {
		store, err := f.chooseStore(journal.Header{Input: dir, Options: dirOptions})
		if err != nil {
			t.Fatal(err)
		}
		return store.openRestorer(t.Context(), nil, undo.File{})
	}
	to, end, err := open(t.TempDir())
	if _, ok := to.(*rowdir.Dir); !ok || err != nil {
		t.Fatalf("a directory in place: got %T, %v; want a *rowdir.Dir", to, err)
	}
	if err := end(); err != nil {
		t.Error(err)
	}
	_, _, err = open(t.TempDir() + "/none")
	if clierr.ExitCode(err) != clierr.ExitNotFound {
		t.Errorf("a missing directory: got %v, want the exit code for not found", err)
	}
}

func TestLockedDirectoryIsAUsageError(t *testing.T) {
	inUse := fmt.Errorf("keys: %w", runfile.ErrDirInUse)
	p := &cliout.Printer{Out: io.Discard, Err: io.Discard}
	for what, err := range map[string]error{
		"a run":      (&runFlags{}).report(p, journal.MethodNative, journal.Checkpoint{}, inUse),
		"a rollback": rollbackError(nil, inUse),
		"a restart":  restartInUse(t, p),
	} {
		if clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), "try again when it has finished") {
			t.Errorf("%s: got %v; want a usage error that advises to try again later", what, err)
		}
	}
}

// restartInUse locks a migration's output directory, as a running migration would. It returns the error that --restart
// then gives.
func restartInUse(t *testing.T, p *cliout.Printer) error {
	t.Helper()
	out := t.TempDir()
	dir, err := os.Open(out)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	f := &runFlags{resultFlags: resultFlags{out: out, journal: filepath.Join(t.TempDir(), "journal")}, restart: true}
	return f.archiveIfRestart(p)
}
