//go:build databases

package e2e

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/tests/harness"
)

// cost is the time and memory that one command used.
type cost struct {
	elapsed, cpu time.Duration
	megabytes    float64
}

// measure runs a command under GNU time, because the memory that Go reports for a child includes its parent's.
func (m *tableMigration) measure(c *exec.Cmd) cost {
	m.t.Helper()
	c.Args = append([]string{"time", "--format", "%M", c.Path}, c.Args[1:]...)
	c.Path = "/usr/bin/time"
	started := time.Now()
	m.finish(c, clierr.ExitOK)
	result := cost{elapsed: time.Since(started), cpu: c.ProcessState.UserTime() + c.ProcessState.SystemTime()}
	lines := strings.Fields(fmt.Sprint(c.Stderr))
	kilobytes, err := strconv.ParseFloat(lines[len(lines)-1], 64)
	m.server.must(err)
	result.megabytes = kilobytes * 1024 / 1e6
	return result
}

// analyze brings a new table into the state of one that has been in use, with statistics and nothing left to flush.
func (s *databaseServer) analyze() {
	if s.kind == "postgres" {
		s.exec("VACUUM ANALYZE TABLE_NAME")
	} else {
		s.exec("ANALYZE TABLE TABLE_NAME")
	}
	syscall.Sync()
}

// BenchmarkTables migrates a new table with an earlier release (the first binary in -tables.releases) and with this
// build, in turn. Run it with -benchtime 5x.
//
// It reports the median time of this build's "migrate run" relative to the release's. It reports the median times of
// "migrate verify" and "migrate rollback" relative to this build's "migrate run". It also reports the CPU time and
// memory for ten times as many rows.
func BenchmarkTables(b *testing.B) {
	baseline, _, _ := strings.Cut(*tableReleases, ",")
	if baseline == "" {
		b.Skip("needs -tables.releases")
	}
	d := startDev(b, "--regions", "2")
	keys := generateDataKeys(b, d.client(d.ready().Regions[0]))
	for kind := range strings.SplitSeq(*tableServers, ",") {
		b.Run(kind, func(b *testing.B) {
			s := startDatabase(b, kind)
			prepare := func(binary string, rows int) *tableMigration {
				newApplication(b, s, keys, rows, false)
				s.analyze()
				m := newTableMigration(b, d, s, "--key", "id", "--context-column", "ctx")
				m.binary = binary
				return m
			}
			samples := map[string][]float64{}
			add := func(unit string, value float64) { samples[unit] = append(samples[unit], value) }
			for b.Loop() {
				m := prepare(baseline, *tableRows)
				old := m.measure(m.command("run", "j"))
				m = prepare(harness.Binary, *tableRows)
				run := m.measure(m.command("run", "j"))
				add("run-s", run.elapsed.Seconds())
				add("run-cpu-s", run.cpu.Seconds())
				add("run/baseline", run.elapsed.Seconds()/old.elapsed.Seconds())
				add("verify/run", m.measure(m.command("verify", "j")).elapsed.Seconds()/run.elapsed.Seconds())
				add("rollback/run", m.measure(m.command("rollback", "j")).elapsed.Seconds()/run.elapsed.Seconds())
			}
			medians := map[string]float64{}
			for unit, values := range samples {
				slices.Sort(values)
				medians[unit] = values[len(values)/2]
				b.ReportMetric(medians[unit], unit)
			}
			m := prepare(harness.Binary, 10**tableRows)
			run := m.measure(m.command("run", "j"))
			verify := m.measure(m.command("verify", "j"))
			rollback := m.measure(m.command("rollback", "j"))
			b.ReportMetric(run.cpu.Seconds()/medians["run-cpu-s"], "tenfold-cpu/cpu")
			b.ReportMetric(max(run.megabytes, verify.megabytes, rollback.megabytes), "tenfold-MB")
		})
	}
}
