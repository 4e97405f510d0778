package program

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// storeProgram is an --exec program that keeps one file per row. Tests inject faults through files in its directory.
// The program runs the shell file "bad" before each write, and "late" before it exits. Reading fails if the file
// "read-fails" exists.
const storeProgram = `#!/bin/sh
cd "$(dirname "$0")" || exit 9
case $1 in
read) cat store/*.json; test ! -f read-fails || exit 3 ;;
write)
	while read -r row; do
		id=$(printf '%s' "$row" | sed 's/.*"id":"\([^"]*\)".*/\1/')
		. ./bad
		printf '%s\n' "$row" >"store/$id.tmp" && mv "store/$id.tmp" "store/$id.json" || exit 1
		echo "$id"
		echo "$id" >>written
	done
	. ./late
	;;
esac
`

var testHeader = journal.Header{Method: "mirror", From: "a", To: "b", Input: "in"}

// store is a temporary directory with storeProgram and its rows.
type store struct {
	t      *testing.T
	dir    string
	stderr bytes.Buffer
}

func newStore(t *testing.T, rows int) *store {
	t.Helper()
	s := &store{t: t, dir: t.TempDir()}
	s.put("program", storeProgram)
	s.put("bad", "")
	s.put("late", "")
	if err := os.Mkdir(filepath.Join(s.dir, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range rows {
		s.put(fmt.Sprintf("store/%03d.json", i), fmt.Sprintf(`{"id":"%03d","ciphertext":"%s","n":%d}`+"\n", i, base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "blob %d", i)), i))
	}
	return s
}

func (s *store) put(name, text string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o700); err != nil {
		s.t.Fatal(err)
	}
}

// config configures a migration of the store's rows. Instead of re-encrypting a blob, the migration reverses its bytes,
// unless they are already reversed.
func (s *store) config(before func(int64) error) migrate.Config {
	e := New(filepath.Join(s.dir, "program"), nil, rowfile.DefaultColumns, &s.stderr)
	e.grace = time.Second
	return migrate.Config{
		Parallel:           4,
		Header:             testHeader,
		Journal:            filepath.Join(s.dir, "journal"),
		Method:             &reverseOnce{migratetest.Mirror{Size: 3, Before: before}},
		CheckpointInterval: time.Nanosecond,
		Store:              e,
	}
}

// reverseOnce is a fake migration method. It reverses the bytes of each blob, unless they are already reversed.
type reverseOnce struct{ migratetest.Mirror }

func (w *reverseOnce) Move(ctx context.Context, rows []*rowfile.Row) ([]rowfile.Outcome, error) {
	outcomes, err := w.Mirror.Move(ctx, rows)
	for i := range outcomes {
		if !bytes.HasPrefix(rows[i].Blob, []byte("blob ")) {
			outcomes[i] = rowfile.Outcome{Status: rowfile.Kept}
		}
	}
	return outcomes, err
}

// check fails the test unless the given number of rows, counted from the start of the store, have been migrated. It
// also fails if any of the program's processes is still running.
func (s *store) check(rows int) {
	s.t.Helper()
	for i := range rows {
		text, err := os.ReadFile(filepath.Join(s.dir, fmt.Sprintf("store/%03d.json", i)))
		if err != nil {
			s.t.Fatal(err)
		}
		var row struct {
			ID, Status, From string
			Ciphertext       []byte
			N                int
		}
		if err := json.Unmarshal(text, &row); err != nil {
			s.t.Errorf("row %d is %s: %v", i, text, err)
		}
		if row.Status != "moved" || row.From != "a/k/v" || row.N != i {
			s.t.Errorf("row %d is %s, want it moved from a/k/v, with its field n unchanged", i, text)
		}
		if want := reversed(fmt.Sprintf("blob %d", i)); string(row.Ciphertext) != want {
			s.t.Errorf("row %d has the ciphertext %q, want %q", i, row.Ciphertext, want)
		}
	}
	lines, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		s.t.Fatal(err)
	}
	for _, name := range lines {
		if text, err := os.ReadFile(name); err == nil && bytes.Contains(text, []byte(s.dir)) {
			s.t.Errorf("a process is left: %s", bytes.ReplaceAll(text, []byte{0}, []byte{' '}))
		}
	}
}

func reversed(text string) string {
	var b []byte
	for i := len(text) - 1; i >= 0; i-- {
		b = append(b, text[i])
	}
	return string(b)
}

// A migration through an --exec program moves every row, although the migration is killed and resumed several times.
func TestExec(t *testing.T) {
	const rows = 150
	s := newStore(t, rows)
	random := rand.New(rand.NewPCG(3, 4))
	for starts := 0; ; starts++ {
		killed, limit := errors.New("killed"), 1+random.Int64N(6)
		last, err := migrate.Run(t.Context(), s.config(func(call int64) error {
			if call >= limit && starts < 6 {
				return killed
			}
			return nil
		}))
		if err == nil {
			if last.Rows != rows || last.Counts.Moved+last.Counts.Kept != rows || !last.Done || starts < 3 {
				t.Errorf("got %+v after %d restarts; want all %d rows moved or kept, after at least 3", last, starts, rows)
			}
			break
		}
		if !errors.Is(err, killed) {
			t.Fatalf("Run returned %v; want the error %v", err, killed)
		}
	}
	s.check(rows)
	if s.stderr.Len() > 0 {
		t.Errorf("the program wrote %q to stderr, want nothing", s.stderr.String())
	}
}

// If the program rejects a row, only that row fails. If it crashes or breaks the protocol, the run stops, and can
// be resumed once the program is repaired.
func TestExecFailures(t *testing.T) {
	const rows = 12
	for _, c := range []struct {
		// The fields bad and late hold shell code. The first runs before each write, and the second before the program
		// exits.
		name, bad, late string
		reads           string // if not empty, the program fails when it reads the rows
		err             string // part of the run's error, or empty if the run must succeed
		moved           int64  // the minimum number of moved rows
	}{
		{"a row is not written", `[ "$id" != 005 ] || { printf '005\tsomebody changed it\n'; continue; }`, "", "", "", 11},
		{"it exits during a write", `[ "$id" != 005 ] || { echo oh no >&2; exit 4; }`, "", "", "exit status 4", 3},
		{"it fails at its end", "", "exit 5", "", "exit status 5", 12},
		{"it acknowledges the wrong row", `[ "$id" != 005 ] || { echo 777; continue; }`, "", "", `acknowledged id "777", but row 6 has id "005"`, 3},
		{"its response is too long", `[ "$id" != 005 ] || head -c 70000 /dev/zero`, "", "", "too long", 3},
		{"reading fails", "", "", "yes", "exit status 3", 0},
		{"it does not exit", "", "exec sleep 100", "", "did not exit after its input was closed", 12},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t, rows)
			s.put("bad", c.bad)
			s.put("late", c.late)
			if c.reads != "" {
				s.put("read-fails", "")
			}
			last, err := migrate.Run(t.Context(), s.config(nil))
			if c.err == "" {
				_, h, readErr := journal.Read(filepath.Join(s.dir, "journal"))
				wantCounts := journal.Counts{Moved: 11, Failed: 1}
				wantFailure := journal.Failure{Row: 6, Line: 6, ID: "005", Code: CodeNotWritten, Reason: "somebody changed it"}
				if err != nil || readErr != nil || last.Counts != wantCounts || h.Failures[0] != wantFailure {
					t.Errorf("Run returned %+v, %v, and the journal has %+v, %v; "+
						"want 11 moved rows, row 6 failed with CodeNotWritten, and no errors",
						last, err, h.Failures, readErr)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), c.err) || last.Counts.Moved < c.moved {
				t.Errorf("Run returned %+v, %v; want an error that contains %q and Counts.Moved >= %v",
					last, err, c.err, c.moved)
			}
			if strings.Contains(c.bad, "oh no") && s.stderr.String() != "oh no\n" {
				t.Errorf(`the program wrote %q; want "oh no"`, s.stderr.String())
			}
			if last.Done {
				return
			}
			s.put("bad", "")
			_ = os.Remove(filepath.Join(s.dir, "read-fails"))
			if last, err := migrate.Run(t.Context(), s.config(nil)); err != nil || last.Rows != rows {
				t.Errorf("resumed: %+v, %v; want Rows = %v and no error", last, err, rows)
			}
			s.check(rows)
		})
	}
}

// If the program that writes the rows exits before it has read one, the run reports its exit status. The exit races
// with the run's first write to the program, so the test repeats.
func TestExecEndsAtOnce(t *testing.T) {
	for range 20 {
		s := newStore(t, 3)
		s.put("program", "#!/bin/sh\n[ $1 = write ] || exec cat "+s.dir+"/store/*\nexit 3")
		if last, err := migrate.Run(t.Context(), s.config(nil)); err == nil ||
			!strings.Contains(err.Error(), "exit status 3") || last.Rows != 0 {
			t.Errorf(`Run returned %+v, %v; want an error that contains "exit status 3" and Rows = 0`, last, err)
		}
	}
}

// Once a run is cancelled, Next must fail without reading from the program. This Exec has none.
func TestNextReadsNothingAfterCancellation(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if row, err := new(Exec).Next(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("Next returned %v, %v; want context.Canceled", row, err)
	}
}

// Cancelling a run terminates a program that hangs.
func TestExecHangs(t *testing.T) {
	t.Parallel()
	// The program hangs either while it writes row 005, or while it reads. It first creates the file "hangs", which makes
	// the test cancel the run. It would create "woke" only if it were left to finish its sleep.
	for name, bad := range map[string]string{"writing": `[ "$id" != 005 ] || { echo >hangs; sleep 120; echo >woke; }`, "reading": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t, 12)
			s.put("bad", bad)
			if bad == "" {
				s.put("program", "#!/bin/sh\n[ $1 = read ] || exec cat\necho >"+s.dir+"/hangs\ntail -f "+s.dir+"/bad")
			}
			last, err := migrate.Run(s.cancelledBy("hangs"), s.config(nil))
			if !errors.Is(err, migrate.ErrStopped) || last.Done {
				t.Errorf("Run returned %+v, %v; want migrate.ErrStopped and Done = false", last, err)
			}
			if _, err := os.Stat(filepath.Join(s.dir, "woke")); err == nil {
				t.Error("the run waited for the program instead of ending it")
			}
			s.check(0)
		})
	}
}

// The --exec program starts a background process that keeps the program's stdout open. That must not delay the end of a
// migration run, or the run's reaction to Ctrl-C.
func TestExecLeavesAProcess(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	leave := fmt.Sprintf("'%s' %s || exit; ", self, leaveProcessArg)
	for name, change := range map[string]func(*store){
		"writing": func(s *store) {
			s.put("program", strings.Replace(storeProgram, "write)\n", "write)\n"+leave, 1))
		},
		"reading": func(s *store) {
			s.put("program", strings.Replace(storeProgram, "read) ", "read) "+leave, 1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t, 12)
			change(s)
			defer s.killLeft()
			ctx := t.Context()
			if name == "reading" { // The run never sees the end of the program's output, so it has to be interrupted.
				ctx = s.cancelledBy("left")
			}
			last, err := migrate.Run(ctx, s.config(nil))
			if name == "writing" && (err != nil || !last.Done) || name == "reading" && !errors.Is(err, migrate.ErrStopped) {
				t.Errorf(`Run returned %+v, %v; want a finished run for "writing", and ErrStopped for "reading"`,
					last, err)
			}
		})
	}
}

// cancelledBy returns a context that is cancelled once the program has written to a file in its directory.
func (s *store) cancelledBy(file string) context.Context {
	ctx, cancel := context.WithCancel(s.t.Context())
	go func() {
		defer cancel()
		for ctx.Err() == nil {
			if info, err := os.Stat(filepath.Join(s.dir, file)); err == nil && info.Size() > 0 {
				return
			}
			time.Sleep(time.Millisecond)
		}
	}()
	return ctx
}

// killLeft kills the background processes that the program has left behind. They must all still be running, which
// proves that the migration did not wait for them to exit.
func (s *store) killLeft() {
	text, err := os.ReadFile(filepath.Join(s.dir, "left"))
	if err != nil {
		s.t.Error(err)
	}
	for _, line := range strings.Fields(string(text)) {
		if pid, err := strconv.Atoi(line); err == nil && pid > 1 {
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
				s.t.Errorf("the process that was left behind: %v", err)
			}
		}
	}
}

// A row with a duplicate id fails without reaching the program, both before and after the migration is resumed.
func TestExecDuplicates(t *testing.T) {
	const rows = 6
	s := newStore(t, rows)
	for _, at := range []int{1, 4} {
		s.put(fmt.Sprintf("store/%03d.z.json", at), fmt.Sprintf(`{"id":"%03d","ciphertext":"YmxvYg=="}`+"\n", at))
	}
	stop := errors.New("stop")
	for starts := 0; ; starts++ {
		cfg := s.config(func(call int64) error {
			if starts == 0 && call == 2 {
				return stop
			}
			return nil
		})
		cfg.Parallel = 1
		cfg.Store.(*Exec).WrapRows = func(rows rowfile.Format) rowfile.Format { return migrate.NewUnique(rows, migrate.Shard{}, 100) }
		last, err := migrate.Run(t.Context(), cfg)
		if starts == 0 {
			if !errors.Is(err, stop) || last.Rows != 3 {
				t.Fatalf("Run returned %+v, %v; want the error %v and Rows = 3", last, err, stop)
			}
			continue
		}
		_, h, readErr := journal.Read(cfg.Journal)
		if err != nil || last.Counts != (journal.Counts{Moved: rows, Failed: 2}) {
			t.Fatalf("Run returned %+v, %v; want %d moved and 2 failed rows", last, err, rows)
		}
		if readErr != nil || len(h.Failures) != 2 {
			t.Fatalf("the journal lists %+v, %v; want 2 failures", h.Failures, readErr)
		}
		if h.Failures[0].Code != rowfile.CodeDuplicate || h.Failures[1].ID != "004" {
			t.Fatalf("the journal lists %+v; want the duplicates of 001 and 004", h.Failures)
		}
		break
	}
	for _, at := range []string{"001", "004"} {
		if text, err := os.ReadFile(filepath.Join(s.dir, "written")); err != nil || strings.Count(string(text), at) != 1 {
			t.Errorf("%s was written more than once: %s, %v", at, text, err)
		}
	}
}

// The --exec program acknowledges each row by its id. A row whose id is too long for that fails, without affecting
// other rows.
func TestExecLongIDs(t *testing.T) {
	var text string
	for _, id := range []string{strings.Repeat("x", maxIDBytes), strings.Repeat("é", maxIDBytes/2) + "x", strings.Repeat("x", 100_000), "short"} {
		text += fmt.Sprintf(`{"id":"%s","ciphertext":"YmxvYg=="}`+"\n", id)
	}
	rows := migrate.NewUnique(idCheckedRows{rowfile.NewJSONLines(strings.NewReader(text), rowfile.DefaultColumns)},
		migrate.Shard{}, 100)
	defer rows.Close()
	for i, fails := range []bool{false, true, true, false} {
		row, err := rows.Next()
		if err != nil || fails != (row.ID == "") || fails != (row.Err != nil && row.Err.Code == CodeNoID) {
			t.Errorf("row %d: got the row error %v and the error %v; "+
				"want no error, and an empty id with CodeNoID = %t", i, row.Err, err, fails)
		}
	}
}

// Kill ends even a program that ignores SIGTERM, and prevents new ones from starting.
func TestExecKill(t *testing.T) {
	s := newStore(t, 12)
	s.put("bad", `[ "$id" != 005 ] || { trap '' TERM; : >stuck; sleep 1000; }`)
	cfg := s.config(nil)
	e := cfg.Store.(*Exec)
	e.grace = time.Hour
	done := make(chan error, 1)
	go func() { _, err := migrate.Run(t.Context(), cfg); done <- err }()
	for {
		if _, err := os.Stat(filepath.Join(s.dir, "stuck")); err == nil {
			break
		}
		if len(done) > 0 {
			t.Fatal("no program was stuck: ", <-done)
		}
		time.Sleep(time.Millisecond)
	}
	e.Kill()
	if err := <-done; err == nil {
		t.Error("the killed run returned no error")
	}
	s.check(0)
	if _, err := e.launcher.start("read", false); !errors.Is(err, migrate.ErrStopped) {
		t.Errorf("starting a program after Kill: %v; want migrate.ErrStopped", err)
	}
}

// A run reads its rows again through a second store. Kill on the first store must reach the readers of that one too.
func TestKillCoversTheStoresFromAgain(t *testing.T) {
	first := New(`echo '{"id":"1","ciphertext":"YQ=="}'; exec sleep 60 #`, nil, rowfile.DefaultColumns, os.Stderr)
	second := first.Again()
	rows, err := second.Rows(t.Context())
	must.OK(t, err)
	defer func() { must.OK(t, second.Close()) }()
	_, err = rows.Next()
	must.OK(t, err)

	first.Kill()
	if _, err := rows.Next(); err == nil || !strings.Contains(err.Error(), "signal: killed") {
		t.Errorf("reading after Kill: %v; want the reader to be killed", err)
	}
	if _, err := first.Again().Rows(t.Context()); !errors.Is(err, migrate.ErrStopped) {
		t.Errorf("starting a reader after Kill: %v; want migrate.ErrStopped", err)
	}
}

// Rows without a usable id fail, because the program could not acknowledge them. A migration refuses to resume if an id
// has changed. It also reports an error if the program does not exist.
func TestExecIDs(t *testing.T) {
	s := newStore(t, 6)
	s.put("store/002.json", `{"ciphertext":"YmxvYiAy"}`+"\n")
	s.put("store/003.json", `{"id":"a\nb","ciphertext":"YmxvYiAy"}`+"\n")
	s.put("store/004.json", "broken\n")
	stop := errors.New("stop")
	cfg := s.config(func(call int64) error {
		if call == 2 {
			return stop
		}
		return nil
	})
	cfg.Parallel = 1
	last, err := migrate.Run(t.Context(), cfg)
	if !errors.Is(err, stop) || last.Rows < 3 {
		t.Fatalf("Run returned %+v, %v; want the error %v and Rows >= 3", last, err, stop)
	}
	// The run has stopped after its first batch. Change the id of a row in that batch. The run must refuse to resume
	// until the id is changed back.
	before, err := os.ReadFile(filepath.Join(s.dir, "store/000.json"))
	if err != nil {
		t.Fatal(err)
	}
	s.put("store/000.json", strings.Replace(string(before), `"000"`, `"00x"`, 1))
	if _, err := migrate.Run(t.Context(), s.config(nil)); !errors.Is(err, journal.ErrInputChanged) {
		t.Errorf("another row: %v; want journal.ErrInputChanged", err)
	}
	// With the id restored, the run finishes. Three rows fail: the first has no id, the second has a newline in its id,
	// and the third is invalid JSON.
	s.put("store/000.json", string(before))
	if last, err = migrate.Run(t.Context(), s.config(nil)); err != nil || last.Counts.Failed != 3 ||
		last.Counts.Moved+last.Counts.Kept != 3 {
		t.Errorf("Run returned %+v, %v; want 3 failed rows, and 3 moved or kept",
			last, err)
	}
	_, h, err := journal.Read(filepath.Join(s.dir, "journal"))
	if err != nil || h.Codes[CodeNoID] != 2 || h.Codes[rowfile.CodeSyntax] != 1 {
		t.Errorf("Read returned %v, %v; want 2 rows without an id, and 1 syntax error",
			h.Codes, err)
	}
	_, err = migrate.Run(t.Context(), migrate.Config{
		Header:  testHeader,
		Journal: filepath.Join(s.dir, "other"),
		Method:  &migratetest.Mirror{Size: 1},
		Store:   New("/none", nil, rowfile.DefaultColumns, &s.stderr),
	})
	if err == nil || !strings.Contains(err.Error(), "exit status 127") {
		t.Errorf("with a missing program: got %v, want exit status 127", err)
	}
}
