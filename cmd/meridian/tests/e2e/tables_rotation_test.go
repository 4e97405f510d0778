//go:build databases

package e2e

import (
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/tests/harness"
)

// key runs "meridian key" with the given arguments in the source region, and requires the given exit code.
func (m *tableMigration) key(code int, args ...string) string {
	m.t.Helper()
	args = slices.Concat([]string{"key"}, args, []string{"--regions", m.regions})
	c := exec.CommandContext(m.t.Context(), harness.Binary, args...)
	out, _ := c.CombinedOutput()
	if c.ProcessState.ExitCode() != code {
		m.t.Fatalf("%s: got %v; want the exit code %d\n%s", c, c.ProcessState, code, out)
	}
	return string(out)
}

// retire runs "key retire" on alias/demo, which scans the table for rows that still need the key. It requires an exit
// code.
func (m *tableMigration) retire(code int, flags string) string {
	m.t.Helper()
	return m.key(code, slices.Concat([]string{"retire", "alias/demo", "--db", m.server.url()}, m.columns, strings.Fields(flags))...)
}

// killRun starts a migration run, and waits until it has written its first row. It then calls the given function, and
// kills the run.
func (m *tableMigration) killRun(meanwhile func(), name string, more ...string) {
	m.t.Helper()
	first := func() (blob string) {
		m.server.must(m.server.db.QueryRow(m.server.sql("SELECT wrapped FROM TABLE_NAME WHERE id = 0")).Scan(&blob))
		return blob
	}
	before := first()
	defer m.lockRow(lastID)()
	run := m.command("run", name, more...)
	m.server.must(run.Start())
	m.await("the first write", func() bool { return first() != before })
	meanwhile()
	m.server.must(run.Process.Kill())
	m.finish(run, killed, clierr.ExitFailedRows)
}

// Within one region, a migration re-encrypts rows from three old key versions to the newest, and then to another key.
// Along the way, the test kills runs and rotates keys. A rollback must restore the old ciphertexts. After complete
// runs, "key retire" must accept the old versions, and later the old key, as no longer needed. Each row must still
// decrypt to its data key.
func TestTableFinishesARotation(t *testing.T) {
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		d := startDev(t, "--regions", "2")
		region := d.client(d.ready().Regions[0])
		m := newTableMigration(t, d, s, "--key", "id", "--context-from", "tenant=tenant")
		m.to = m.from
		rotate := func() { m.key(clierr.ExitOK, "rotate", "alias/demo") }
		// Fill the table with data keys under three old key versions.
		const versions = 3
		keys := &dataKeys{}
		for version := range versions {
			for tenant, fresh := range generateDataKeys(t, region) {
				start := version * keysPerTenant / versions
				copy(keys[tenant][start:], fresh[start:])
			}
			rotate()
		}
		app := newApplication(t, s, keys, *tableRows, false)
		for _, id := range []int{firstID, lastID} {
			app.holds[id] = &keys[id%tenants][0]
			s.exec("INSERT INTO TABLE_NAME VALUES (?, ?, ?, NULL)", id%tenants, id, app.holds[id].CiphertextBlob)
		}

		// The key is rotated just before the migration run is killed, so the resumed run re-encrypts some rows a second
		// time. A rollback must undo both re-encryptions.
		m.killRun(rotate, "undone")
		// Rows that a checkpoint covered before the rotation stay outdated, which the exit code must show.
		resume := m.command("run", "undone")
		resumed := m.finish(resume, clierr.ExitOK, clierr.ExitFailedRows)
		if len(resumed.Failures) > 0 || resume.ProcessState.Success() != (resumed.NeedSource == 0) {
			t.Fatalf("%s with %+v; want no failed row, and success only without outdated rows", resume.ProcessState, resumed)
		}
		m.finish(m.command("verify", "undone"), clierr.ExitOK)
		moved := app.read()
		m.finish(m.command("rollback", "undone"), clierr.ExitOK)
		app.checkCiphertexts()

		// A redo must bring back the later of the two ciphertexts.
		m.finish(m.command("rollback", "undone", "--redo"), clierr.ExitOK)
		if !maps.Equal(app.read(), moved) {
			t.Error("after the redo, the table differs from what the run left")
		}
		m.finish(m.command("rollback", "undone"), clierr.ExitOK)
		app.checkCiphertexts()

		// Re-encrypt all rows under the newest key version while the application writes. "key retire" must then accept
		// the old versions as no longer needed, but not the key itself.
		app.keys = generateDataKeys(t, region)
		stop := app.start()
		m.killRun(func() {}, "newest")
		// Rows may fail, because the application deletes some while the run is in progress.
		m.finish(m.command("run", "newest"), clierr.ExitOK, clierr.ExitFailedRows)
		stop()
		m.finish(m.command("verify", "newest"), clierr.ExitOK)
		if again := m.finish(m.command("run", "again"), clierr.ExitOK); again.Moved != 0 || again.NeedSource != 0 {
			t.Errorf("a second run: %+v; want no row to move", again)
		}
		for version := range versions {
			m.retire(clierr.ExitOK, fmt.Sprint("--version ", version+1))
		}
		m.retire(clierr.ExitVerification, "--yes --reason test")

		// Re-encrypt the rows under another key. The migration must refuse to do so while the old key has a replica in
		// a region where the new key has none.
		m.key(clierr.ExitOK, "create", "--alias", "alias/next")
		mapping := []string{"--map", "alias/demo => alias/next"}
		before := app.read()[firstID]
		m.key(clierr.ExitOK, "replica", "add", "alias/demo", "--to", "cn-local-2", "--keep-aliases")
		out, err := exec.CommandContext(t.Context(), harness.Binary, m.command("run", "next", mapping...).Args[1:]...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "no row was moved") || app.read()[firstID] != before {
			t.Fatalf("a run to a key without the replica: %v: %s; want it to fail and move no row", err, out)
		}
		m.key(clierr.ExitOK, "replica", "add", "alias/next", "--to", "cn-local-2")
		// The new key is rotated during the run, which leaves some rows under its previous version. The run must count
		// those rows, and the next run must re-encrypt exactly that many. The old key (alias/demo) can then be retired.
		unlock := m.lockRow(lastID)
		run := m.command("run", "next", mapping...)
		s.must(run.Start())
		m.await("the first write", func() bool { return app.read()[firstID] != before })
		m.key(clierr.ExitOK, "rotate", "alias/next")
		unlock()
		left := m.finish(run, clierr.ExitOK, clierr.ExitFailedRows).NeedSource
		if rest := m.finish(m.command("run", "rest", mapping...), clierr.ExitOK); left == 0 || rest.Moved != left {
			t.Errorf("the run has counted %d outdated rows, and the next one has moved %d", left, rest.Moved)
		}
		if out := m.retire(clierr.ExitOK, "--yes --reason test"); !strings.Contains(out, "(column wrapped)") {
			t.Errorf("the statement does not name the column: %s", out)
		}
		app.checkPlaintexts(region)
	})
}
