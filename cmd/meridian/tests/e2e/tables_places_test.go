//go:build databases

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/tests/harness"
)

// placesDatabase is a table with a plain column, a prefixed one and a JSON array, and its file of places.
type placesDatabase struct {
	*tableMigration
	file string
}

// newPlacesDatabase fills the table. Some values are NULL or empty, and each array has a hole before its last key.
func newPlacesDatabase(t testing.TB, d *devProcess, s *databaseServer, keys *dataKeys, rows int) *placesDatabase {
	s.exec("DROP TABLE IF EXISTS TABLE_NAME")
	s.exec("CREATE TABLE TABLE_NAME (id int PRIMARY KEY, tenant int, wrapped text, token text, ring json)")
	var values []string
	for id := range rows {
		key := func(n int) string { return keys[id%tenants][(id+n)%keysPerTenant].CiphertextBlob }
		wrapped := []string{"NULL", "''", "'" + key(0) + "'"}[min(id%10, 2)]
		values = append(values, fmt.Sprintf(`(%d, %d, %s, 'v1:%s', '{"keys": [{"k": "%s"}, {}, {"k": "%s"}]}')`,
			id, id%tenants, wrapped, key(1), key(2), key(3)))
	}
	for batch := range slices.Chunk(values, 1000) {
		s.exec("INSERT INTO TABLE_NAME VALUES " + strings.Join(batch, ","))
	}
	m := newTableMigration(t, d, s)
	m.columns = nil
	return &placesDatabase{m, filepath.Join(m.dir, "places.yaml")}
}

// draft writes the file with a census, and returns it.
func (p *placesDatabase) draft() string {
	p.key(clierr.ExitOK, "census", "--db", p.server.url(), "--out", p.file)
	text, err := os.ReadFile(p.file)
	p.server.must(err)
	return string(text)
}

// complete replaces each todo of a draft by the context, and saves the result.
func (p *placesDatabase) complete(draft string) {
	text := regexp.MustCompile(`(?m)^( +)todo: .*$`).ReplaceAllString(draft, "${1}context-from: [tenant=tenant]")
	p.server.must(os.WriteFile(p.file, []byte(text), 0o600))
}

func (p *placesDatabase) places(subcommand string, more ...string) *exec.Cmd {
	return p.command(subcommand, "journals", append([]string{"--places", p.file}, more...)...)
}

// wantError runs a command, and checks its exit code and a part of its error.
func (p *placesDatabase) wantError(c *exec.Cmd, code int, text string) {
	p.t.Helper()
	p.finish(c, code)
	if got := fmt.Sprint(c.Stderr); !strings.Contains(got, text) {
		p.t.Errorf("%s printed %q; want %q", c, got, text)
	}
}

// dump returns the values of the table.
func (p *placesDatabase) dump() (values []string) {
	rows, err := p.server.db.Query(p.server.sql("SELECT concat(wrapped, '|'), token, ring FROM TABLE_NAME ORDER BY id"))
	p.server.must(err)
	defer rows.Close()
	for rows.Next() {
		var wrapped, token, ring []byte
		p.server.must(rows.Scan(&wrapped, &token, &ring))
		values = append(values, fmt.Sprintf("%s %s %s", wrapped, token, ring))
	}
	p.server.must(rows.Err())
	return values
}

func (p *placesDatabase) journals() []string {
	paths, err := filepath.Glob(filepath.Join(p.dir, "journals", "*", "*"))
	p.server.must(err)
	return paths
}

// A drafted file moves every layout of a database, no column escapes the verdict, and the directory of journals serves
// to verify and to roll back.
func TestPlacesMoveADatabase(t *testing.T) {
	d := startDev(t, "--regions", "2")
	keys := generateDataKeys(t, d.client(d.ready().Regions[0]))
	eachDatabase(t, func(t *testing.T, s *databaseServer) {
		p := newPlacesDatabase(t, d, s, keys, 100)
		before := p.dump()
		draft := p.draft()
		p.key(clierr.ExitUsage, "census", "--db", s.url(), "--out", p.file)
		p.wantError(p.places("run"), clierr.ExitUsage, "delete the todo")
		p.wantError(p.places("plan"), clierr.ExitFailedRows, "app_keys.ring is left with 200 ciphertexts")

		// The last entry is that of the column wrapped.
		p.complete(draft[:strings.LastIndex(draft, "- table:")])
		metrics := filepath.Join(p.dir, "places.prom")
		p.wantError(p.places("run", "--metrics-textfile", metrics), clierr.ExitFailedRows, "app_keys.wrapped, which has 80")
		gauges, err := os.ReadFile(metrics)
		s.must(err)
		for _, want := range []string{`wrapped",on_purpose="false"} 80`, `ring",on_purpose="false"} 0`, "_done 0"} {
			if !strings.Contains(string(gauges), want) {
				t.Errorf("the metrics lack %q:\n%s", want, gauges)
			}
		}

		p.complete(draft)
		p.finish(p.places("plan"), clierr.ExitOK)
		piped := p.places("run", "--regions", "/dev/stdin")
		regions, err := os.ReadFile(p.regions)
		s.must(err)
		piped.Stdin = strings.NewReader(string(regions))
		p.finish(piped, clierr.ExitOK)
		if census := p.key(clierr.ExitOK, "census", "--db", s.url()); !strings.Contains(census, "by region: cn-local-2: 380\n") {
			t.Errorf("the census shows:\n%s\nwant all 380 ciphertexts in the destination", census)
		}
		// The empty position of the array has no journal, and an idle run leaves none.
		p.finish(p.places("run"), clierr.ExitOK)
		if got := p.journals(); len(got) != 8 {
			t.Errorf("got the files %q; want four journals, each with its undo file", got)
		}
		p.finish(p.places("verify"), clierr.ExitOK)
		for range 2 {
			p.finish(p.command("rollback", "journals"), clierr.ExitOK)
			if !slices.Equal(p.dump(), before) {
				t.Fatal("the rollback has not restored every value")
			}
		}
		p.wantError(p.places("verify"), clierr.ExitVerification, "nothing could be verified")

		// The same command works after the rollback. A later table, which is then dropped, blocks no other rollback.
		s.exec("CREATE TABLE TABLE_NAME_old (id int PRIMARY KEY, tenant int, wrapped text)")
		s.exec("INSERT INTO TABLE_NAME_old SELECT id, tenant, wrapped FROM TABLE_NAME")
		p.complete(draft + "  - {table: app_keys_old, key: id, column: wrapped, context-from: [tenant=tenant]}\n")
		p.finish(p.places("run"), clierr.ExitOK)
		s.exec("DROP TABLE TABLE_NAME_old")
		p.finish(p.command("rollback", "journals"), clierr.ExitNotFound)
		if !slices.Equal(p.dump(), before) {
			t.Error("the dropped table has stopped the rollback of the others")
		}
	})
}

// A JSON object can have a ciphertext for each user, and so any number of expressions.
func TestPlacesDraftSaysThatItOmitsExpressions(t *testing.T) {
	d := startDev(t, "--regions", "2")
	keys := generateDataKeys(t, d.client(d.ready().Regions[0]))
	s := startDatabase(t, "postgres")
	for users, wantWarning := range map[int]bool{20: false, 21: true} {
		p := newPlacesDatabase(t, d, s, keys, 0)
		for id := range 2 * users { // each name occurs again after the limit is reached
			s.exec(fmt.Sprintf(`INSERT INTO TABLE_NAME (id, ring) VALUES (%d, '{"user%d": "%s"}')`,
				id, id%users, keys[0][id].CiphertextBlob))
		}
		draft := p.draft()
		if strings.Count(draft, "extract:") != 20 || strings.Contains(draft, "more expressions") != wantWarning {
			t.Errorf("%d users: want 20 entries, and a warning only if that omits some; got:\n%s", users, draft)
		}
	}
}

// A key that is restored from before its import accepts any material, so a rollback must decrypt an old row. The
// journals lack the constants of its context, which the file has.
func TestPlacesRollbackChecksAKeyThatWasImportedAgain(t *testing.T) {
	s := startDatabase(t, "postgres")
	beforeImport := filepath.Join(t.TempDir(), "data")
	d := startDev(t, "--regions", "2", "--persist", beforeImport)
	p := newPlacesDatabase(t, d, s, nil, 0)
	p.key(clierr.ExitOK, "create", "--alias", "alias/old", "--origin", "external")
	restoreAndImport := func(octet string) {
		d.stop()
		data := filepath.Join(t.TempDir(), "data")
		s.must(exec.CommandContext(t.Context(), "cp", "-a", beforeImport, data).Run())
		d = startDev(t, "--regions", "2", "--persist", data)
		p.regions = d.readyFile
		material := filepath.Join(t.TempDir(), "material")
		s.must(os.WriteFile(material, []byte(strings.Repeat(octet, 32)), 0o600))
		p.key(clierr.ExitOK, "import", "alias/old", "--in", material, "--format", "hex")
	}

	restoreAndImport("1a")
	var key dataKey
	params := map[string]string{"KeyId": "alias/old", "EncryptionContext": `{"app": "pay"}`}
	_, err := d.client(d.ready().Regions[0]).Call(t.Context(), "GenerateDataKey", params, &key)
	s.must(err)
	s.exec("INSERT INTO TABLE_NAME (id, wrapped) VALUES (1, '" + key.CiphertextBlob + "')")
	before := p.dump()
	p.complete("places: [{table: app_keys, key: id, column: wrapped, context: [app=pay]}]")
	p.finish(p.places("run", "--map", "alias/old => alias/demo"), clierr.ExitOK)
	moved := p.dump()

	restoreAndImport("2b")
	p.wantError(p.places("rollback"), clierr.ExitVerification, "does not decrypt the old")
	if got := p.dump(); !slices.Equal(got, moved) {
		t.Fatalf("the refused rollback has left %q; want %q", got, moved)
	}

	restoreAndImport("1a")
	p.wantError(p.command("rollback", "journals"), clierr.ExitVerification, "pass --places FILE")
	p.finish(p.places("rollback"), clierr.ExitOK)
	if got := p.dump(); !slices.Equal(got, before) {
		t.Errorf("the rollback has left %q; want %q", got, before)
	}
}

// BenchmarkPlaces compares the client's CPU time for a run with --places with that for the same single runs, and for an
// idle run with that for a census. Each of the -tables.rows rows has up to four ciphertexts.
func BenchmarkPlaces(b *testing.B) {
	d := startDev(b, "--regions", "2")
	keys := generateDataKeys(b, d.client(d.ready().Regions[0]))
	s := startDatabase(b, "postgres")
	var singles, all, census, idle time.Duration
	for b.Loop() {
		p := newPlacesDatabase(b, d, s, keys, *tableRows)
		for i, flags := range [][]string{
			{"--column", "wrapped", "--where", "wrapped <> ''"},
			{"--column", "token", "--extract", "split_part(token, ':', 2)"},
			{"--column", "ring", "--extract", "ring->'keys'->0->>'k'"},
			{"--column", "ring", "--extract", "ring->'keys'->2->>'k'"},
		} {
			flags = append(flags, "--table", "app_keys", "--key", "id", "--context-from", "tenant=tenant")
			singles += p.measure(p.command("run", fmt.Sprint(i), flags...)).cpu
		}
		p = newPlacesDatabase(b, d, s, keys, *tableRows)
		p.complete(p.draft())
		all += p.measure(p.places("run")).cpu
		idle += p.measure(p.places("run")).cpu
		c := exec.CommandContext(b.Context(), harness.Binary, "key", "census", "--db", s.url())
		s.must(c.Run())
		census += c.ProcessState.UserTime() + c.ProcessState.SystemTime()
	}
	b.ReportMetric(all.Seconds()/singles.Seconds(), "run/singles")
	b.ReportMetric(idle.Seconds()/census.Seconds(), "idle/census")
}
