//go:build databases

package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/tests/harness"
	"meridian/cmd/meridian/tests/link"
)

// startRows is the size of the run whose time stands for the start of a command.
const startRows = 10

// BenchmarkDistance moves rows with an earlier release (the first binary in -tables.releases) and with this build, at
// several distances. For a file, the destination region is distant. For a table, the database is. It reports rows a
// second without the command's start. Run it with -benchtime 1x.
func BenchmarkDistance(b *testing.B) {
	baseline, _, _ := strings.Cut(*tableReleases, ",")
	if baseline == "" {
		b.Skip("needs -tables.releases")
	}
	d := startDev(b, "--regions", "2")
	keys := generateDataKeys(b, d.client(d.ready().Regions[0]))
	for kind := range strings.SplitSeq("file,"+*tableServers, ",") {
		b.Run(kind, func(b *testing.B) {
			var s *databaseServer
			if kind != "file" {
				s = startDatabase(b, kind)
			}
			for _, rtt := range []time.Duration{0, 40 * time.Millisecond, 150 * time.Millisecond} {
				b.Run(rtt.String(), func(b *testing.B) {
					rate := func(binary string) float64 {
						run := func(rows int) time.Duration {
							if s == nil {
								return timeFileRun(b, d, keys, binary, rows, rtt)
							}
							return timeTableRun(b, d, s, keys, binary, rows, rtt)
						}
						return float64(*tableRows) / (run(startRows+*tableRows) - run(startRows)).Seconds()
					}
					for b.Loop() {
						old := rate(baseline)
						current := rate(harness.Binary)
						b.ReportMetric(old, "baseline-rows/s")
						b.ReportMetric(current, "rows/s")
						b.ReportMetric(current/old, "speedup")
					}
				})
			}
		})
	}
}

func timeTableRun(
	b *testing.B, d *devProcess, s *databaseServer, keys *dataKeys, binary string, rows int, rtt time.Duration,
) time.Duration {
	newApplication(b, s, keys, rows, false)
	s.analyze()
	m := newTableMigration(b, d, s, "--key", "id", "--context-column", "ctx")
	m.binary = binary
	c := m.command("run", "j")
	if rtt > 0 {
		c.Args[slices.Index(c.Args, s.url())] = s.distantURL(b, rtt)
	}
	started := time.Now()
	if moved := m.finish(c, clierr.ExitOK).Moved; moved != rows {
		b.Fatalf("moved %d rows, want %d", moved, rows)
	}
	return time.Since(started)
}

// distantURL returns a URL that reaches the server with a delay.
func (s *databaseServer) distantURL(t testing.TB, rtt time.Duration) string {
	if s.kind == "postgres" {
		return "postgres://meridian@" + link.Proxy(t, "unix", s.dir+"/.s.PGSQL.5432", rtt) + "/postgres?sslmode=disable"
	}
	return "mysql://root@" + link.Proxy(t, "unix", s.dir+"/socket", rtt) + "/app"
}

func timeFileRun(b *testing.B, d *devProcess, keys *dataKeys, binary string, rows int, rtt time.Duration) time.Duration {
	var input bytes.Buffer
	for id := range rows {
		blob := keys[id%tenants][id%keysPerTenant].CiphertextBlob
		fmt.Fprintf(&input, `{"id": "%d", "ciphertext": %q, "context": %s}`+"\n", id, blob, contextOf(id%tenants))
	}
	regions, err := os.ReadFile(d.readyFile)
	if err != nil {
		b.Fatal(err)
	}
	from, to := d.ready().Regions[0], d.ready().Regions[1]
	if rtt > 0 {
		address := strings.TrimPrefix(to.Endpoints[0], "https://")
		regions = bytes.ReplaceAll(regions, []byte(address), []byte(link.Proxy(b, "tcp", address, rtt)))
	}
	dir := b.TempDir()
	for name, content := range map[string][]byte{"in.jsonl": input.Bytes(), "regions.json": regions} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			b.Fatal(err)
		}
	}
	c := exec.CommandContext(
		b.Context(), binary, "migrate", "run", "in.jsonl", "--out", "out.jsonl", "--regions", "regions.json",
		"--from", from.ID, "--to", to.ID,
	)
	c.Dir = dir
	started := time.Now()
	if out, err := c.CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	return time.Since(started)
}
