//go:build databases

package e2e

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/migrate/migratetest"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
)

const (
	manyKeys    = 1000
	rowsPerFile = 40 // a directory has this many times fewer files than a table has rows
)

// BenchmarkInputs compares realistic inputs with the simplest input of their kind. It counts the CPU time of the client,
// the regions and the database together. The flag -tables.rows sets the size, and -benchtime 7x the number of rounds.
func BenchmarkInputs(b *testing.B) {
	d := startDev(b, "--regions", "2")
	keys := generateDataKeys(b, d.client(d.ready().Regions[0]))
	rows := *tableRows

	b.Run("table", func(b *testing.B) {
		s := startDatabase(b, "postgres")
		s.exec("CREATE TABLE blobs (n int PRIMARY KEY, wrapped text)")
		for n, key := range keys[0] {
			s.exec("INSERT INTO blobs VALUES (?, ?)", n, key.CiphertextBlob)
		}
		table := func(name string, shape tableShape) input {
			return input{name, func() float64 { return microsPer(rows, moveTable(b, d, s, shape, rows)) }}
		}
		compareInputs(b, "µs/row",
			table("bigint", tableShape{key: "id", id: "i::bigint"}),
			table("partitions", tableShape{key: "id", id: "i::bigint", partitions: 64}),
			table("composite", tableShape{key: "tenant,id", id: "i::bigint"}),
			table("uuid", tableShape{key: "id", id: "gen_random_uuid()"}))
	})

	b.Run("document", func(b *testing.B) {
		s := startDatabase(b, "postgres")
		// Hashing takes as long as a run. Without it, the two runs of a round follow closely, and meet a similar host.
		s.exec(fmt.Sprintf(`CREATE TABLE documents AS SELECT i AS id, '%s'::text AS key, rest FROM generate_series(1, %d) i,
	LATERAL (SELECT jsonb_object_agg('member_' || j, md5((i * j)::text)) AS rest FROM generate_series(1, 18) j) r`,
			keys[0][0].CiphertextBlob, rows))
		s.exec("VACUUM ANALYZE documents")
		document := func(name, columns string, flags ...string) input {
			return input{name, func() float64 {
				s.exec("DROP TABLE IF EXISTS TABLE_NAME")
				s.exec("CREATE TABLE TABLE_NAME AS SELECT id, " + columns + " FROM documents")
				s.exec("ALTER TABLE TABLE_NAME ADD PRIMARY KEY (id)")
				return microsPer(rows, moveRows(b, d, s, rows, append(flags, "--key", "id")...))
			}}
		}
		compareInputs(b, "µs/row", document("column", "key AS wrapped, rest"),
			document("jsonb", "rest || jsonb_build_object('key', key) AS wrapped", "--extract", "wrapped->>'key'"))
	})

	b.Run("file", func(b *testing.B) {
		createTenantKeys(b, d)
		file := func(name string, keyCount int) input {
			dir := b.TempDir()
			random := rand.New(rand.NewPCG(*tableSeed, 0))
			writePlainRows(b, dir, rows, func() string { return fmt.Sprintf(`,"key_id":%q`, tenantAlias(random.IntN(keyCount))) })
			runBatch(b, d, dir, "encrypt", "plain", "encrypted")
			return input{name, func() float64 {
				return microsPer(rows, moveFiles(b, d, rows, dir+"/encrypted", "--out", b.TempDir()+"/moved"))
			}}
		}
		compareInputs(b, "µs/row", file("one-key", 1), file("many-keys", manyKeys))
	})

	b.Run("batch", func(b *testing.B) {
		batch := func(name string, fields int) input {
			var copied strings.Builder
			for i := range fields {
				fmt.Fprintf(&copied, `,"customer_field_%d":%d`, i, i*i)
			}
			dir := b.TempDir()
			size := writePlainRows(b, dir, rows, copied.String)
			return input{name, func() float64 {
				out := b.TempDir()
				used := runBatch(b, d, out, "encrypt", dir+"/plain", "encrypted")
				used += runBatch(b, d, out, "decrypt", "encrypted", "decrypted")
				if err := os.RemoveAll(out); err != nil { // it holds a gigabyte
					b.Fatal(err)
				}
				return 1000 * microsPer(size, used)
			}}
		}
		compareInputs(b, "µs/KB", batch("narrow", 0), batch("wide", 100))
	})

	b.Run("directory", func(b *testing.B) {
		files := rows / rowsPerFile
		directory := func(name string, parentOf func(file int) string) input {
			contents := map[string]string{}
			for i := range files {
				contents[fmt.Sprintf("%s%d.dek", parentOf(i), i)] = keys[0][i%keysPerTenant].CiphertextBlob
			}
			return input{name, func() float64 {
				dir := b.TempDir() + "/keys"
				migratetest.WriteFiles(b, dir, contents)
				return microsPer(files, moveFiles(b, d, files, "--dir", dir, "--glob", "*.dek", "--context", "tenant=0"))
			}}
		}
		compareInputs(b, "µs/file",
			directory("flat", func(int) string { return "" }),
			directory("deep", func(i int) string { return fmt.Sprintf("%d/%d/%d/%d/%d/%d/", i/320, i/160, i/80, i/40, i/20, i/10) }))
	})
}

// input is one shape of data. Its function processes the data once, and returns the cost.
type input struct {
	name string
	cost func() float64
}

// compareInputs measures the inputs in turn. It reports the median of each cost, and of its ratio to the first input's.
func compareInputs(b *testing.B, unit string, simplest input, others ...input) {
	samples := map[string][]float64{}
	add := func(unit string, value float64) { samples[unit] = append(samples[unit], value) }
	for b.Loop() {
		base := simplest.cost()
		add(simplest.name+"-"+unit, base)
		for _, other := range others {
			cost := other.cost()
			add(other.name+"-"+unit, cost)
			add(other.name+"-ratio", cost/base)
		}
	}
	for unit, values := range samples {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

func microsPer(count int, used time.Duration) float64 { return used.Seconds() * 1e6 / float64(count) }

// cpuOfExited returns the CPU time of a command, with that of the children for which it has waited.
func cpuOfExited(c *exec.Cmd) time.Duration {
	return c.ProcessState.UserTime() + c.ProcessState.SystemTime()
}

// cpu returns the CPU time that the servers have used so far.
func (d *devProcess) cpu() (total time.Duration) {
	for _, region := range d.ready().Regions {
		for _, node := range region.Nodes {
			used, err := loadgen.ProcessCPUTime(node.PID)
			if err != nil {
				d.t.Fatal(err)
			}
			total += used
		}
	}
	return total
}

// tableShape describes a PostgreSQL table, in which one tenant has nine rows out of ten.
type tableShape struct {
	key        string // the columns of the primary key
	id         string // the SQL expression for the id of row i
	partitions int    // by the hash of id
}

// moveTable fills a new table from the table "blobs", and returns the CPU time of its migration.
func moveTable(b *testing.B, d *devProcess, s *databaseServer, shape tableShape, rows int) time.Duration {
	s.exec("DROP TABLE IF EXISTS TABLE_NAME")
	s.exec(fmt.Sprintf(`CREATE VIEW content AS
		SELECT CASE WHEN i %% 10 = 0 THEN i %% 1000 ELSE 500 END AS tenant, %s AS id, wrapped
		FROM generate_series(1, %d) i JOIN blobs ON n = i %% %d ORDER BY i`, shape.id, rows, keysPerTenant))
	create := "CREATE TABLE TABLE_NAME (LIKE content, PRIMARY KEY (" + shape.key + "))"
	if shape.partitions > 0 {
		create += " PARTITION BY HASH (id)"
	}
	s.exec(create)
	for i := range shape.partitions {
		s.exec(fmt.Sprintf(
			"CREATE TABLE part_%d PARTITION OF TABLE_NAME FOR VALUES WITH (MODULUS %d, REMAINDER %d)", i, shape.partitions, i))
	}
	s.exec("INSERT INTO TABLE_NAME SELECT * FROM content")
	s.exec("DROP VIEW content")
	return moveRows(b, d, s, rows, "--key", shape.key)
}

// moveRows returns the CPU time of the migration of the application's table.
func moveRows(b *testing.B, d *devProcess, s *databaseServer, rows int, flags ...string) time.Duration {
	s.exec("VACUUM ANALYZE TABLE_NAME")

	// PostgreSQL has a process for each connection. A server that runs only for the migration reports the sum at its end.
	s.stop()
	s.start()
	server := s.process
	m := newTableMigration(b, d, s, append(flags, "--context", "tenant=0")...)
	used := m.cpuOfRun(d, m.command("run", "j"), rows)
	s.stop()
	s.start()
	return used + cpuOfExited(server)
}

// moveFiles returns the CPU time of "migrate run" for a file or a directory.
func moveFiles(b *testing.B, d *devProcess, rows int, args ...string) time.Duration {
	m := newTableMigration(b, d, &databaseServer{t: b})
	c := exec.CommandContext(b.Context(), harness.Binary, "migrate", "run", "--output", "json", "--no-progress",
		"--regions", m.regions, "--from", m.from, "--to", m.to)
	c.Args = append(c.Args, args...)
	c.Stdout = &bytes.Buffer{}
	c.Stderr = &bytes.Buffer{}
	return m.cpuOfRun(d, c, rows)
}

// cpuOfRun runs a migration that must move all rows, and returns the CPU time of the client and the regions.
func (m *tableMigration) cpuOfRun(d *devProcess, c *exec.Cmd, rows int) time.Duration {
	before := d.cpu()
	if moved := m.finish(c, clierr.ExitOK).Moved; moved != rows {
		m.t.Fatalf("moved %d rows, want %d", moved, rows)
	}
	return cpuOfExited(c) + d.cpu() - before
}

// runBatch runs "encrypt --batch" or "decrypt --batch" in dir, and returns the CPU time of the client and the regions.
func runBatch(b *testing.B, d *devProcess, dir, command, in, out string) time.Duration {
	c := exec.CommandContext(b.Context(), harness.Binary, command, "--batch", "--in", in, "--out", out)
	if command == "encrypt" {
		c.Args = append(c.Args, "alias/demo")
	}
	c.Dir = dir
	c.Env = []string{"HOME=" + dir, "MERIDIAN_DEV_FILE=" + d.readyFile}
	before := d.cpu()
	if text, err := c.CombinedOutput(); err != nil {
		b.Fatalf("%s: %v: %s", c, err, text)
	}
	return cpuOfExited(c) + d.cpu() - before
}

// writePlainRows writes the file "plain", and returns its size. Each row has its own context, and ends with moreFields.
func writePlainRows(b *testing.B, dir string, rows int, moreFields func() string) int {
	var text bytes.Buffer
	for id := range rows {
		fmt.Fprintf(&text, `{"id":"%d","plaintext":"%044d","context":{"row":"%d"}%s}`+"\n", id, id, id, moreFields())
	}
	if err := os.WriteFile(filepath.Join(dir, "plain"), text.Bytes(), 0o600); err != nil {
		b.Fatal(err)
	}
	return text.Len()
}

func tenantAlias(n int) string { return fmt.Sprintf("alias/tenant-%d", n) }

// createTenantKeys creates keys with the same aliases in both regions.
func createTenantKeys(b *testing.B, d *devProcess) {
	group, ctx := errgroup.WithContext(b.Context())
	group.SetLimit(16)
	for _, region := range d.ready().Regions {
		c := d.client(region)
		for n := range manyKeys {
			group.Go(func() error {
				var created struct{ KeyMetadata struct{ KeyId string } }
				if _, err := c.Call(ctx, "CreateKey", nil, &created); err != nil {
					return err
				}
				params := map[string]string{"AliasName": tenantAlias(n), "KeyId": created.KeyMetadata.KeyId}
				_, err := c.Call(ctx, "CreateAlias", params, nil)
				return err
			})
		}
	}
	if err := group.Wait(); err != nil {
		b.Fatal(err)
	}
}
