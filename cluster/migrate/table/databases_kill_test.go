//go:build databases

package table

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/migrate/journal"
)

// killedRows is the initial number of rows in the table whose migration is killed.
const killedRows = 100_000

// A migration process is killed repeatedly while an application updates, deletes and inserts rows. In the end, every
// row must hold the application's last write, and that value must have been migrated exactly once.
func TestKilledRunLosesNoConcurrentWrite(t *testing.T) {
	for name, s := range servers(t) {
		t.Run(name, func(t *testing.T) { testKilledRun(t, name, s) })
	}
}

func testKilledRun(t *testing.T, name string, s *server) {
	if name == "postgres" {
		s.create(t, "data_keys", "id bigint PRIMARY KEY, wrapped_key bytea NOT NULL")
		s.exec(t, "INSERT INTO data_keys SELECT n, convert_to('v:' || n || ':0:' || repeat('x', 100), 'UTF8') FROM generate_series(1, $1) AS n",
			killedRows)
		s.exec(t, "ANALYZE data_keys")
	} else {
		s.create(t, "data_keys", "id bigint PRIMARY KEY, wrapped_key text NOT NULL")
		s.exec(t, fmt.Sprintf(
			"INSERT INTO data_keys SELECT seq, REPLACE(TO_BASE64(CONCAT('v:', seq, ':0:', REPEAT('x', 100))), '\\n', '') FROM %s",
			s.series(killedRows),
		))
	}
	writers := startWriters(t, name, s)
	spec := childRunSpec{
		URL:     s.url,
		Journal: filepath.Join(t.TempDir(), "journal"),
		Spec:    Spec{Table: "data_keys", Key: "id", Blob: "wrapped_key"},
	}
	kills := 0
	var first journal.Checkpoint
	for kills < 12 {
		last, killed, _ := runChild(t, spec, time.Duration(100+rand.IntN(900))*time.Millisecond)
		if !killed {
			first = last
			break
		}
		kills++
	}
	if !first.Done {
		first, _, _ = runChild(t, spec, 0)
	}
	written := writers.stop(t)
	t.Logf("killed %d times; first run %+v; the application wrote %d rows, and lost %d transactions to conflicts",
		kills, first.Counts, writers.writes, writers.lost)
	if kills < 3 {
		t.Errorf("it was killed %d times only; want at least 3", kills)
	}
	// A second run migrates the rows that the application wrote after the first run had passed them.
	spec.Journal += "2"
	second, _, memory := runChild(t, spec, 0)
	if second.Counts.Failed > 0 || int(second.Rows) != len(written) {
		t.Errorf("the second run gave %+v, want %d rows and no failures", second, len(written))
	}
	t.Logf("second run %+v; it used %d MiB", second.Counts, memory>>20)
	if memory > 100<<20 {
		t.Errorf("the run used %d MiB of memory, want at most 100", memory>>20)
	}
	s.compareRows(t, written)
}

// runChild runs a migration in a child process. If the given duration is not 0, it kills the process after that long.
func runChild(t *testing.T, spec childRunSpec, after time.Duration) (last journal.Checkpoint, killed bool, memory int64) {
	t.Helper()
	text, err := json.Marshal(spec)
	if err != nil {
		t.Fatal(err)
	}
	c := exec.Command(os.Args[0])
	c.Env = append(os.Environ(), childEnv+"="+string(text))
	var out, errs bytes.Buffer
	c.Stdout, c.Stderr = &out, &errs
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	if after > 0 {
		timer := time.AfterFunc(after, func() { _ = c.Process.Kill() }) // an error means that it has ended
		defer timer.Stop()
	}
	err = c.Wait()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == -1 {
		return last, true, 0
	}
	if err != nil {
		t.Fatalf("%v: %s", err, errs.String())
	}
	var result childResult
	if err := json.Unmarshal(out.Bytes(), &result); err != nil {
		t.Fatal(err)
	}
	return result.Last, false, result.Memory
}

// writers simulate an application. No two writers change the same row, so the expected value of every row is known.
type writers struct {
	s      *server
	name   string
	cancel context.CancelFunc
	group  sync.WaitGroup

	mu      sync.Mutex
	values  map[int]string // the last value written to each row, without the prefix that migration adds
	writes  int
	lost    int
	problem error
}

const writerCount = 3

func startWriters(t *testing.T, name string, s *server) *writers {
	ctx, cancel := context.WithCancel(t.Context())
	w := &writers{s: s, name: name, cancel: cancel, values: map[int]string{}}
	t.Cleanup(func() { cancel(); w.group.Wait() })
	for i := 1; i <= killedRows; i++ {
		w.values[i] = fmt.Sprintf("v:%d:0:%s", i, strings.Repeat("x", 100))
	}
	for n := range writerCount {
		w.group.Go(func() {
			for seq := 1; ctx.Err() == nil; seq++ {
				if err := w.write(context.WithoutCancel(ctx), n, seq); err != nil {
					w.mu.Lock()
					w.problem = errors.Join(w.problem, err)
					w.mu.Unlock()
					return
				}
			}
		})
	}
	return w
}

// write changes a few of writer n's rows in one transaction. Their order is random, so it may lose a deadlock. A
// deadlock is counted, and is not an error.
func (w *writers) write(ctx context.Context, n, seq int) error {
	tx, err := w.s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	changed := map[int]string{} // the new values by row id; "" means that the row was deleted
	for range 1 + rand.IntN(4) {
		// Writer n owns every third id. The ids go 10% beyond the initial rows, so that some writes are inserts.
		id := 1 + n + writerCount*rand.IntN(killedRows*11/10/writerCount)
		value, err := w.change(ctx, tx, id, seq, changed)
		if err == nil {
			changed[id] = value
			continue
		}
		if err := tx.Rollback(); err != nil && w.classify(err) != classConflict {
			return err
		}
		if w.classify(err) != classConflict {
			return err
		}
		w.mu.Lock()
		w.lost++
		w.mu.Unlock()
		return nil
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes += len(changed)
	for id, value := range changed {
		w.values[id] = value
		if value == "" {
			delete(w.values, id)
		}
	}
	return nil
}

// change updates, inserts or deletes a row, and returns its new value, which is empty after a deletion.
func (w *writers) change(ctx context.Context, tx *sql.Tx, id, seq int, changed map[int]string) (string, error) {
	w.mu.Lock()
	_, exists := w.values[id]
	w.mu.Unlock()
	if value, again := changed[id]; again {
		exists = value != ""
	}
	value := fmt.Sprintf("v:%d:%d:%s", id, seq, strings.Repeat("y", 100))
	parameters := [2]string{"?", "?"}
	var blob any = encode([]byte(value))
	if w.name == "postgres" {
		parameters, blob = [2]string{"$1", "$2"}, []byte(value)
	}
	var err error
	switch {
	case !exists:
		query := fmt.Sprintf("INSERT INTO data_keys (id, wrapped_key) VALUES (%s, %s)", parameters[0], parameters[1])
		_, err = tx.ExecContext(ctx, query, id, blob)
	case rand.IntN(10) == 0:
		value = ""
		_, err = tx.ExecContext(ctx, "DELETE FROM data_keys WHERE id = "+parameters[0], id)
	default:
		query := fmt.Sprintf("UPDATE data_keys SET wrapped_key = %s WHERE id = %s", parameters[0], parameters[1])
		_, err = tx.ExecContext(ctx, query, blob, id)
	}
	return value, err
}

func (w *writers) classify(err error) errorClass {
	if w.name == "postgres" {
		return (&postgres{}).classify(err)
	}
	return (&mySQL{}).classify(err)
}

// stop stops the writers, and returns the last value written to each row.
func (w *writers) stop(t *testing.T) map[int]string {
	t.Helper()
	w.cancel()
	w.group.Wait()
	if w.problem != nil {
		t.Fatalf("a writer failed: %v", w.problem)
	}
	if w.writes < 1000 {
		t.Errorf("other writers wrote %d times only", w.writes)
	}
	return w.values
}

// compareRows checks that the table has exactly the wanted rows, and that each has been migrated exactly once.
func (s *server) compareRows(t *testing.T, want map[int]string) {
	t.Helper()
	table := s.open(t, Spec{Table: "data_keys", Key: "id", Blob: "wrapped_key"})
	wrong, found := 0, 0
	for {
		row, err := table.Next(t.Context())
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		found++
		id, err := strconv.Atoi(row.ID)
		if err != nil {
			t.Fatal(err)
		}
		if value, exists := want[id]; !exists || string(row.Blob) != mark+value {
			wrong++
			if wrong < 10 {
				t.Errorf("row %d holds %.40q, want %.40q (it should exist: %t)", id, row.Blob, mark+value, exists)
			}
		}
	}
	if wrong > 0 || found != len(want) {
		t.Errorf("%d of %d rows are wrong, %d should be there", wrong, found, len(want))
	}
}
