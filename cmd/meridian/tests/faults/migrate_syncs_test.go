//go:build faults

package faults

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// movingIn is the name of an environment variable. If that is set, this test binary runs the migration in the directory
// that the variable names.
const movingIn = "TEST_FAULTS_MOVING_IN"

const movedInTest = 250 // the rows or files that a test migrates; more than fit into one batch of writes

// moves is the table of migrations to run under strace, with the renames that each must make.
var moves = []struct {
	name   string
	move   func(m mover) error
	folder string // the directory that receives the output
	files  int    // how many files must be renamed into folder
	times  int    // how many times a rename must create or replace each of those files
}{
	{"rows", mover.rows, "moved", 0, 1},
	{"files to another folder", mover.filesOut, "moved", movedInTest, 1},
	{"files where they are and back", mover.filesAndBack, "keys", movedInTest, 2},
}

// A migration must be able to resume or roll back after a power loss at any moment. It must therefore fsync its output
// before the journal records that progress, and save each old value before replacing it. Each subtest runs itself again
// under strace, and passes the system calls to a diskModel, which checks their order. Writes to databases are invisible
// to strace, and are tested in their own packages.
func TestMigrationSyncs(t *testing.T) {
	if !isInstalled("strace") {
		t.Skip("needs strace")
	}
	for _, c := range moves {
		t.Run(strings.ReplaceAll(c.name, " ", "-"), func(t *testing.T) {
			// In the child process, only run the migration.
			if base := os.Getenv(movingIn); base != "" {
				must.OK(t, c.move(mover(base)))
				return
			}
			base, err := filepath.EvalSymlinks(t.TempDir())
			must.OK(t, err)
			m := mover(base)
			d := m.traced(t)
			if c.folder == "keys" {
				d.dir = m.at(c.folder)
			}
			log, err := os.Open(m.at("log"))
			must.OK(t, err)
			defer log.Close()
			must.OK(t, d.replay(log))
			for _, text := range d.wrong[:min(len(d.wrong), 10)] {
				t.Error(text)
			}
			if d.checkpoints < 2 {
				t.Errorf("the migration wrote %d checkpoints, want at least 2", d.checkpoints)
			}
			if files := d.placed(c.folder, c.times); files != c.files {
				t.Errorf("%d files were renamed into %s, want %d", files, c.folder, c.files)
			}
			// The "rows" migration writes a single output file. It must truncate that file once, when it resumes.
			if out := d.file(m.at("moved", "rows")); c.files == 0 && (len(out.changes) < 3 || out.cuts != 1) {
				t.Errorf("the output had %d changes and %d truncations, want at least 3 and exactly 1", len(out.changes), out.cuts)
			}
		})
	}
}

// mover is the path of a migration's working directory. The input is in keys/, the output in moved/, and the journal in
// run/.
type mover string

func (m mover) at(path ...string) string {
	return filepath.Join(append([]string{string(m)}, path...)...)
}

// traced creates the input, and runs the migration in a child process under strace.
func (m mover) traced(t *testing.T) *diskModel {
	t.Helper()
	for i := range movedInTest {
		at := m.at("keys", fmt.Sprint(i%5), fmt.Sprint(i, ".dek"))
		err := os.MkdirAll(filepath.Dir(at), 0o700)
		if err == nil {
			// The zero byte marks the file as a raw ciphertext. A file of text would have to be valid Base64.
			err = os.WriteFile(at, fmt.Append(nil, "\x00blob ", i), 0o600)
		}
		must.OK(t, err)
	}
	for _, folder := range []string{"moved", "run", "tmp"} {
		must.OK(t, os.Mkdir(m.at(folder), 0o700))
	}
	self, err := os.Executable()
	must.OK(t, err)
	test, sub, _ := strings.Cut(t.Name(), "/")
	args := append(traceMove(m.at("log")), self, "-test.run", "^"+test+"$/^"+sub+"$", "-faults.binary", harness.Binary)
	c := exec.CommandContext(t.Context(), args[0], args[1:]...)
	c.Env = append(os.Environ(), movingIn+"="+string(m), "TMPDIR="+m.at("tmp"))
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return newDiskModel(string(m), m.at("run", "journal"), "")
}

// backwards is a fake migration method that reverses the bytes of each ciphertext. Its field is a row number, or 0 for
// none. From that row on, it returns errBackwards.
type backwards struct{ fails int64 }

var errBackwards = errors.New("no node answers")

func (backwards) BatchSize() int { return 10 }

func (b backwards) Move(_ context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	outcomes := make([]rowfile.Outcome, len(rows))
	for i, row := range rows {
		if b.fails > 0 && row.Number >= b.fails {
			return nil, errBackwards
		}
		blob := slices.Clone(row.Blob)
		slices.Reverse(blob)
		outcomes[i] = rowfile.Outcome{Status: rowfile.Moved, Blob: blob, From: "cn-a/k/v"}
	}
	return outcomes, nil
}

// run starts or resumes the migration, which saves its progress as often as possible. The last parameter is the number
// of a row at which to inject an error, or 0 for none. If the migration stops with that injected error, the result is
// nil.
func (m mover) run(medium migrate.RowStore, fails int64) error {
	last, err := migrate.Run(context.Background(), migrate.Config{
		Header:  journal.Header{Method: "native", From: "a", To: "b", Input: "in", Output: "out"},
		Journal: m.at("run", "journal"), Store: medium, Method: backwards{fails}, CheckpointInterval: time.Nanosecond,
	})
	if fails > 0 && errors.Is(err, errBackwards) && last.Rows > 0 {
		return nil
	}
	if err == nil && last.Counts.Moved != movedInTest {
		err = fmt.Errorf("%+v", last)
	}
	return err
}

// rows migrates the rows of one file into another. It makes the migration fail halfway, and then resumes it.
func (m mover) rows() error {
	var input strings.Builder
	for i := range movedInTest {
		fmt.Fprintf(&input, `{"id":%d,"ciphertext":%q}`+"\n", i, base64.StdEncoding.EncodeToString(fmt.Append(nil, "blob ", i)))
	}
	medium := func() migrate.RowStore {
		return migrate.NewFiles(strings.NewReader(input.String()), m.at("moved", "rows"), func(r io.Reader) (rowfile.Format, error) {
			return rowfile.NewJSONLines(r, rowfile.DefaultColumns), nil
		})
	}
	return errors.Join(m.run(medium(), movedInTest/2), m.run(medium(), 0))
}

func (m mover) folder(out string) *rowdir.Dir {
	return rowdir.New(rowdir.Config{Dir: m.at("keys"), Glob: "*.dek", Out: out, Journal: m.at("run", "journal"), Input: "in"})
}

func (m mover) filesOut() error {
	out := m.at("moved", "keys")
	return errors.Join(m.run(m.folder(out), movedInTest/2), m.run(m.folder(out), 0))
}

// filesAndBack migrates files in place, with one interruption, and then rolls the migration back.
func (m mover) filesAndBack() error {
	if err := errors.Join(m.run(m.folder(""), movedInTest/2), m.run(m.folder(""), 0)); err != nil {
		return err
	}
	f := m.folder("")
	r, err := undo.RollBack(context.Background(), undo.File{Path: undo.Path(m.at("run", "journal")), Input: "in"}, f, false, nil)
	if err == nil && r.Restored != movedInTest {
		err = fmt.Errorf("%+v", r)
	}
	return errors.Join(err, f.Close())
}
