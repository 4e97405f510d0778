package migrate

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/migrate/journal"
	"meridian/cmd/meridian/internal/migrate/rowdir"
	"meridian/cmd/meridian/internal/migrate/runfile"
	"meridian/cmd/meridian/internal/migrate/undo"
)

// The journal says where a run has changed something, and a run that did not change its input is named as that.
func TestWhatARollbackPutsBack(t *testing.T) {
	inFolder := (&dirFlags{glob: "*.dek"}).options()
	table := map[string]string{"table": "data_keys"}
	for _, c := range []struct {
		what   string
		header journal.Header
		says   string
	}{
		{"a file", journal.Header{Input: "keys.jsonl", Output: "moved.jsonl"}, "this run wrote moved.jsonl and did not change its input keys.jsonl"},
		{"a folder to another", journal.Header{Input: "keys", Output: "moved", Options: inFolder}, "this run wrote moved and did not change its input keys"},
		{"a program", journal.Header{Input: "exec ./keys"}, "this run passed its rows to a program (exec ./keys)"},
		{"a table without its database", journal.Header{Input: "data_keys", Options: table}, "--db URL is required to roll back a table"},
	} {
		f := &rollbackFlags{}
		_, _, err := f.openRestorer(t.Context(), nil, c.header, undo.File{})
		if clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: openRestorer() returned %v; want exit code clierr.ExitUsage and an error that contains %q",
				c.what, err, c.says)
		}
	}
	f := &rollbackFlags{}
	to, end, err := f.openRestorer(t.Context(), nil, journal.Header{Input: t.TempDir(), Options: inFolder}, undo.File{})
	if _, ok := to.(*rowdir.Dir); !ok || err != nil {
		t.Fatalf("a folder in place: %T, %v", to, err)
	}
	if err := end(); err != nil {
		t.Error(err)
	}
	if _, _, err := f.openRestorer(t.Context(), nil, journal.Header{Input: t.TempDir() + "/none", Options: inFolder}, undo.File{}); clierr.ExitCode(err) != clierr.ExitNotFound {
		t.Errorf("a folder that is gone: %v", err)
	}
}

// Who comes to a folder that another run has is told so as one who has mistaken a command line.
func TestFolderInUse(t *testing.T) {
	inUse := fmt.Errorf("keys: %w", runfile.ErrDirInUse)
	p := &cliout.Printer{Out: io.Discard, Err: io.Discard}
	for what, err := range map[string]error{
		"a run":                   (&runFlags{}).report(p, journal.MethodNative, journal.Checkpoint{}, inUse),
		"a rollback":              rollbackError(nil, inUse),
		"a run that begins again": restartInUse(t, p),
	} {
		if clierr.ExitCode(err) != clierr.ExitUsage || !strings.Contains(err.Error(), "try again when it has finished") {
			t.Errorf("%s: the error is %v; "+
				`want exit code clierr.ExitUsage and an error that contains "try again when it has finished"`,
				what, err)
		}
	}
}

// restartInUse begins again where the folder of the output is locked.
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
