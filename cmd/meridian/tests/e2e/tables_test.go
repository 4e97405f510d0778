//go:build databases

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/rowfile"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/tests/harness"
)

var (
	tableServers  = flag.String("tables.servers", "postgres,mariadb", "the database servers to test, separated by commas")
	tableRows     = flag.Int("tables.rows", 3000, "rows of each table")
	tableSeed     = flag.Uint64("tables.seed", 1, "seed for the application's writes and for the kills")
	tableReleases = flag.String("tables.releases", "", "binaries of earlier releases, separated by commas, the latest first")
)

// tableMigration runs the commands of a migration between the two regions of a dev instance.
type tableMigration struct {
	t        testing.TB
	server   *databaseServer
	binary   string
	regions  string // the regions file
	from, to string
	columns  []string
	dir      string // for journals
}

func newTableMigration(t testing.TB, d *devProcess, s *databaseServer, columns ...string) *tableMigration {
	regions := d.ready().Regions
	return &tableMigration{
		t: t, server: s, binary: harness.Binary, regions: d.readyFile, from: regions[0].ID, to: regions[1].ID,
		columns: append([]string{"--table", "app_keys", "--column", "wrapped"}, columns...), dir: t.TempDir(),
	}
}

// command returns the command "migrate SUBCOMMAND" for the table, without starting it. The second argument is the file
// name of the run's journal.
func (m *tableMigration) command(subcommand, name string, more ...string) *exec.Cmd {
	args := []string{"migrate", subcommand, "--db", m.server.url(), "--output", "json", "--no-progress"}
	if subcommand != "plan" {
		args = append(args, "--journal", filepath.Join(m.dir, name))
	}
	if subcommand != "rollback" {
		args = append(args, "--from", m.from, "--to", m.to)
	}
	if subcommand != "rollback" || m.binary == harness.Binary {
		args = append(args, "--regions", m.regions)
	}
	if subcommand == "run" || subcommand == "plan" {
		args = append(args, m.columns...)
	}
	c := exec.CommandContext(m.t.Context(), m.binary, append(args, more...)...)
	c.Stdout = &bytes.Buffer{}
	c.Stderr = &bytes.Buffer{}
	return c
}

// tableResult holds the fields of the subcommands' JSON that the tests look at.
type tableResult struct {
	Rows, Moved, Failing, Equal, Restored int
	NeedSource                            int `json:"need_source"`
	Failures                              []journal.Failure
}

// finish waits for a command, starting it if need be, and fails the test unless it exits with one of the codes.
func (m *tableMigration) finish(c *exec.Cmd, codes ...int) (result tableResult) {
	m.t.Helper()
	if c.Process == nil {
		m.server.must(c.Start())
	}
	err := c.Wait()
	if !slices.Contains(codes, c.ProcessState.ExitCode()) {
		m.t.Fatalf("%s: %v; want an exit code in %v\n%.2000s%s", c, err, codes, c.Stdout, c.Stderr)
	}
	if out := c.Stdout.(*bytes.Buffer); out.Len() > 0 && c.ProcessState.Exited() {
		m.server.must(json.Unmarshal(out.Bytes(), &result))
	}
	return result
}

// killed is the exit code of a process that a signal has ended.
const killed = -1

// await polls a condition until it holds.
func (m *tableMigration) await(what string, holds func() bool) {
	m.t.Helper()
	for end := time.Now().Add(5 * time.Minute); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			m.t.Fatalf("%s did not happen", what)
		}
	}
}

// lockRow locks a row until the returned function is called. The lock keeps a migration from finishing for some
// seconds.
func (m *tableMigration) lockRow(id int) (unlock func()) {
	m.t.Helper()
	tx, err := m.server.db.BeginTx(context.WithoutCancel(m.t.Context()), nil)
	m.server.must(err)
	_, err = tx.Exec(m.server.sql("UPDATE TABLE_NAME SET ctx = ctx WHERE tenant = ? AND id = ?"), id%tenants, id)
	m.server.must(err)
	return func() { _ = tx.Rollback() } // This may fail if the database was killed.
}

// The ids of two rows that the application never changes. They are the first and the last row of a partitioned table.
const (
	firstID = 0
	lastID  = tenants*1e8 - 1
)

// hasMoved reports whether the migration has rewritten the row with firstID.
func (a *application) hasMoved() bool {
	var blob string
	a.server.must(a.server.db.QueryRow(a.server.sql("SELECT wrapped FROM TABLE_NAME WHERE tenant = 0 AND id = 0")).Scan(&blob))
	return blob != a.keys[0][0].CiphertextBlob
}

// A partitioned table is migrated while the application writes to it. The database fails over to a replica that has
// none of the run's writes, the run is killed several times, and the database moves to another address. After a second
// run, the destination must decrypt each row to the data key that the application wrote last. Rolling back both runs
// must restore the application's ciphertexts.
func TestTableSurvivesABadDay(t *testing.T) {
	d := startDev(t, "--regions", "2")
	keys := generateDataKeys(t, d.client(d.ready().Regions[0]))
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		m := newTableMigration(t, d, s, "--key", "tenant,id", "--context-from", "tenant=tenant")
		app := newApplication(t, s, keys, *tableRows, true)
		for _, id := range []int{firstID, lastID} {
			app.holds[id] = &keys[id%tenants][0]
			s.exec("INSERT INTO TABLE_NAME VALUES (?, ?, ?, NULL)", id%tenants, id, app.holds[id].CiphertextBlob)
		}
		m.finish(m.command("plan", ""), clierr.ExitOK)

		// After the first run, a row may still be under the old key only if it failed, or the application wrote it.
		failed := m.runThroughFailover(app)
		left := 0
		for _, id := range app.idsUnder(m.from) {
			if !app.written[id] && !app.deleted[id] && !failed[fmt.Sprintf(`["%d","%d"]`, id%tenants, id)] {
				left++
			}
		}
		if left > 0 {
			t.Fatalf("the run is done, but %d rows that neither failed nor were written since are under the old key", left)
		}

		s.move()
		// The database now has another address, but the first run's journal must still be accepted. A second run then
		// moves the rows that are still under the old key.
		again := m.finish(m.command("run", "first"), clierr.ExitOK, clierr.ExitFailedRows)
		if want := len(app.idsUnder(m.from)); again.NeedSource != want {
			t.Errorf("the run reports that %d rows need the source; want %d", again.NeedSource, want)
		}
		m.finish(m.command("verify", "first"), clierr.ExitOK)
		if second := m.finish(m.command("run", "second"), clierr.ExitOK); second.Moved != again.NeedSource || second.NeedSource != 0 {
			t.Errorf("a second run: %+v; want the other %d rows moved", second, again.NeedSource)
		}
		app.checkPlaintexts(d.client(d.ready().Regions[1]))

		m.finish(m.command("rollback", "second"), clierr.ExitOK)
		// Rows that the application has changed since the run cannot be rolled back, and count as failed.
		m.finish(m.command("rollback", "first"), clierr.ExitOK, clierr.ExitFailedRows)
		app.checkCiphertexts()
	})
}

// runThroughFailover completes the migration run named "first", although the database fails over and the command is
// killed several times. It returns the primary keys of the rows that failed. Afterwards, app.written holds the rows
// that the application has written since the failover.
func (m *tableMigration) runThroughFailover(app *application) (failed map[string]bool) {
	m.t.Helper()
	random := rand.New(rand.NewPCG(*tableSeed, 1))
	m.server.saveReplica()
	replica := maps.Clone(app.holds)

	// Start the run, and stop it cleanly once it has written some rows. Its journal then counts those rows as moved,
	// although the failover will undo them.
	stop := app.start()
	run := m.command("run", "first", "--parallel", "1")
	m.server.must(run.Start())
	m.await("the first write", app.hasMoved)
	m.server.must(run.Process.Signal(syscall.SIGINT))
	m.finish(run, clierr.ExitInterrupted, clierr.ExitOK, clierr.ExitFailedRows)

	// Resume the run, and fail the database over meanwhile. The lock on the last row keeps the run from finishing
	// first.
	defer m.lockRow(lastID)()
	run = m.command("run", "first")
	m.server.must(run.Start())
	time.Sleep(time.Duration(random.IntN(500)) * time.Millisecond)
	stop()
	m.server.failOver()
	app.holds = replica
	clear(app.written)
	stop = app.start()
	for range 4 {
		time.Sleep(time.Duration(random.IntN(300)) * time.Millisecond)
		_ = run.Process.Kill() // an error means that it has exited
		m.finish(run, killed, clierr.ExitOK, clierr.ExitFailedRows, clierr.ExitUnavailable)
		run = m.command("run", "first")
		m.server.must(run.Start())
	}
	// A row fails if the application deleted it, or changed it twice, while the run was moving it.
	result := m.finish(run, clierr.ExitOK, clierr.ExitFailedRows)
	stop()
	failed = map[string]bool{}
	for _, f := range result.Failures {
		failed[f.ID] = true
	}
	return failed
}

// "migrate plan" on a table predicts that all rows fail if their encryption context is not given. "migrate verify"
// fails for an unfinished run, and for rows that were truncated or deleted after the run.
func TestTableChecks(t *testing.T) {
	d := startDev(t, "--regions", "2")
	keys := generateDataKeys(t, d.client(d.ready().Regions[0]))
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		const rows = 70
		newApplication(t, s, keys, rows, false)
		m := newTableMigration(t, d, s, "--key", "id")
		wantFailures := func(what string, r tableResult, code string, want int) {
			t.Helper()
			if len(r.Failures) != want || r.Failures[0].Code != code {
				t.Errorf("%s: got %.3v of %d failures; want %d with the code %s", what, r.Failures, len(r.Failures), want, code)
			}
		}
		wantFailures("no context", m.finish(m.command("plan", ""), clierr.ExitFailedRows), "InvalidParameter", rows)

		// Migrate one tenant's rows, with an encryption context that is given by a flag and not by a column. "migrate
		// verify" needs that flag too.
		constant := []string{"--context", "tenant=3", "--where", "tenant = 3"}
		m.finish(m.command("run", "constant", constant...), clierr.ExitOK)
		m.finish(m.command("verify", "constant"), clierr.ExitUsage)
		m.finish(m.command("verify", "constant", constant[:2]...), clierr.ExitOK)
		m.finish(m.command("rollback", "constant"), clierr.ExitOK)

		// A run that reads the encryption context from a column is killed before it is done. "migrate verify" succeeds
		// only after the run has been resumed.
		m.columns = append(m.columns, "--context-column", "ctx")
		unlock := m.lockRow(rows)
		run := m.command("run", "all")
		s.must(run.Start())
		m.await("the first write", func() bool { return len((&application{t: t, server: s}).idsUnder(m.to)) > 0 })
		s.must(run.Process.Kill())
		m.finish(run, killed)
		unlock()
		m.finish(m.command("verify", "all"), clierr.ExitVerification) // the run is not done
		m.finish(m.command("run", "all"), clierr.ExitOK)
		m.finish(m.command("verify", "all"), clierr.ExitOK)

		// Without a column of its context, a rollback cannot read the rows back, and needs --force.
		if s.kind == "postgres" { // MariaDB sometimes fails to rename a JSON column
			s.exec("ALTER TABLE TABLE_NAME RENAME COLUMN ctx TO aad")
			m.finish(m.command("rollback", "all"), clierr.ExitNotFound)
			m.finish(m.command("rollback", "all", "--force", "--dry-run"), clierr.ExitOK)
			s.exec("ALTER TABLE TABLE_NAME RENAME COLUMN aad TO ctx")
		}

		// "migrate verify" notices truncated ciphertexts and deleted rows.
		s.exec("UPDATE TABLE_NAME SET wrapped = LEFT(wrapped, 100) WHERE id = 1") // shorter than any ciphertext
		s.exec("UPDATE TABLE_NAME SET wrapped = LEFT(wrapped, 140) WHERE id = 2") // looks valid, but fails to decrypt
		if r := m.finish(m.command("verify", "all"), clierr.ExitVerification); len(r.Failures) != 2 || r.Equal != rows-2 {
			t.Errorf("after two rows were cut: %+v; want these two to fail", r)
		}
		// An empty value is the application's change, but a ciphertext in another encoding is not.
		s.exec("UPDATE TABLE_NAME SET wrapped = '' WHERE id <= 2")
		m.finish(m.command("verify", "all"), clierr.ExitOK)
		var text string
		s.must(s.db.QueryRow(s.sql("SELECT wrapped FROM TABLE_NAME WHERE id = 3")).Scan(&text))
		s.exec("UPDATE TABLE_NAME SET wrapped = ? WHERE id = 3", fmt.Sprintf(`\x%x`, text))
		wantFailures("hex of Base64", m.finish(m.command("verify", "all"), clierr.ExitVerification), rowfile.CodeNoBlob, 1)
		s.exec("DELETE FROM TABLE_NAME")
		m.finish(m.command("verify", "all"), clierr.ExitVerification)
	})
}

// Up to 0.8.0, a JSON --context with "=" was one NAME=VALUE pair. A run with that pair works if it is spelled out.
func TestTableRunWithASpelledOutContext(t *testing.T) {
	d := startDev(t, "--regions", "2")
	const argument = `{"id":"NDI="}`
	const former = `{"{\"id\":\"NDI":"\"}"}`
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		m := newTableMigration(t, d, s, "--key", "id", "--context-from", "id=id")
		blob, err := exec.CommandContext(t.Context(), harness.Binary, "datakey", "alias/demo", "--regions", m.regions,
			"--context", former, "--context", "id=1").Output()
		s.must(err)
		s.exec("CREATE TABLE TABLE_NAME (id INT PRIMARY KEY, wrapped TEXT)")
		s.exec("INSERT INTO TABLE_NAME VALUES (1, ?)", strings.TrimSpace(string(blob)))
		m.finish(m.command("run", "j", "--context", argument), clierr.ExitUsage)
		m.finish(m.command("run", "j", "--context", former), clierr.ExitOK)
		m.finish(m.command("run", "j", "--context", argument), clierr.ExitUsage)
		m.finish(m.command("run", "j", "--context", former), clierr.ExitOK)
		m.finish(m.command("rollback", "j", "--context", former), clierr.ExitOK)
		m.finish(m.command("rollback", "j", "--context", former, "--redo"), clierr.ExitOK)
		if r := m.finish(m.command("verify", "j", "--context", former), clierr.ExitOK); r.Equal != 1 {
			t.Errorf("verify: %+v; want one equal row", r)
		}
	})
}

// A run that an earlier release has started is resumed, verified, rolled back and redone by this build.
func TestTableRunsOfReleases(t *testing.T) {
	if *tableReleases == "" {
		t.Skip("needs -tables.releases")
	}
	d := startDev(t, "--regions", "2")
	keys := generateDataKeys(t, d.client(d.ready().Regions[0]))
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		for binary := range strings.SplitSeq(*tableReleases, ",") {
			app := newApplication(t, s, keys, *tableRows, false)
			m := newTableMigration(t, d, s, "--key", "id", "--context-column", "ctx")
			m.binary = binary
			unlock := m.lockRow(*tableRows)
			run := m.command("run", "old")
			s.must(run.Start())
			m.await("a checkpoint of "+binary, func() bool {
				_, history, err := journal.Read(filepath.Join(m.dir, "old"))
				return err == nil && history.Last().Rows > 0
			})
			s.must(run.Process.Kill())
			m.finish(run, killed, clierr.ExitFailedRows)
			unlock()

			m.binary = harness.Binary
			s.move()
			resumed := m.finish(m.command("run", "old"), clierr.ExitOK, clierr.ExitFailedRows) // the locked row may have failed
			verified := m.finish(m.command("verify", "old"), clierr.ExitOK)
			restored := m.finish(m.command("rollback", "old"), clierr.ExitOK)
			if want := *tableRows - len(resumed.Failures); want < *tableRows-1 || verified.Equal != want || restored.Restored != want {
				t.Errorf("%s: resumed %+v, verified %+v, restored %+v; want %d rows", binary, resumed, verified, restored, want)
			}
			app.checkCiphertexts()
			m.finish(m.command("rollback", "old", "--redo"), clierr.ExitOK)
			if redone := m.finish(m.command("verify", "old"), clierr.ExitOK); redone.Equal != verified.Equal {
				t.Errorf("%s: after the redo, %d rows are equal, want %d", binary, redone.Equal, verified.Equal)
			}
		}
	})
}
