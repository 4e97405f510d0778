//go:build measure

package measure

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
)

// writeRows writes rows of data keys, made by the first region under alias/pay; the second has such a key as well. Their
// blobs repeat, their ids do not.
func writeRows(r *harness.Regions, path string, rows int) {
	r.T.Helper()
	for _, region := range r.Layout.Regions {
		c := r.Client(region)
		key := harness.CreateKey(r.T, c)
		harness.Must[struct{}](r.T, c, "CreateAlias", map[string]string{"KeyId": key, "AliasName": "alias/pay"})
	}
	writeMoreRows(r, path, rows)
}

// writeMoreRows is writeRows for regions that have the keys.
func writeMoreRows(r *harness.Regions, path string, rows int) {
	r.T.Helper()
	c := r.Client(r.Layout.Regions[0])
	var blobs []string
	for range 1000 {
		made := harness.Must[struct{ CiphertextBlob string }](r.T, c, "GenerateDataKeyWithoutPlaintext", map[string]string{"KeyId": "alias/pay", "EncryptionContext": `{"app":"pay"}`})
		blobs = append(blobs, made.CiphertextBlob)
	}
	file, err := os.Create(path)
	if err != nil {
		r.T.Fatal(err)
	}
	w := bufio.NewWriter(file)
	for i := range rows {
		fmt.Fprintf(w, `{"id":"%d","ciphertext":"%s","context":{"app":"pay"},"note":"carried through"}`+"\n", i, blobs[i%len(blobs)])
	}
	if err := w.Flush(); err != nil {
		r.T.Fatal(err)
	}
	if err := file.Close(); err != nil {
		r.T.Fatal(err)
	}
}

// writeRowsWithOwnContexts is writeMoreRows for rows whose encryption context names the row, as is usual in a table.
func writeRowsWithOwnContexts(r *harness.Regions, path string, rows int) {
	r.T.Helper()
	c := r.Client(r.Layout.Regions[0])
	var text []byte
	for first := 0; first < rows; first += client.MaxBatchItems {
		request := client.BatchGenerateDataKeyRequest{KeyID: "alias/pay"}
		for id := first; id < min(rows, first+client.MaxBatchItems); id++ {
			pairs := map[string]string{"app": "pay", "order": fmt.Sprint(id)}
			request.Items = append(request.Items, client.GenerateDataKeyRequest{EncryptionContext: pairs})
		}
		made, err := c.BatchGenerateDataKey(r.T.Context(), request)
		if err != nil {
			r.T.Fatal(err)
		}
		for i, item := range made.Items {
			if item.Err != nil {
				r.T.Fatal(item.Err)
			}
			text = fmt.Appendf(text, `{"id":"%d","ciphertext":"%s","context":{"app":"pay","order":"%[1]d"}}`+"\n",
				first+i, base64.StdEncoding.EncodeToString(item.Response.CiphertextBlob))
		}
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		r.T.Fatal(err)
	}
}

// migrated is what a run cost.
type migrated struct {
	rows       int
	mover      time.Duration // CPU
	from, to   time.Duration // CPU of all of each region
	took       time.Duration
	peakMemory int64 // of the mover, bytes
}

// migrate runs the mover as a process of its own.
func migrate(r *harness.Regions, rows int, args ...string) migrated {
	r.T.Helper()
	from, to := r.Layout.Regions[0], r.Layout.Regions[1]
	c := exec.Command(harness.Binary, append([]string{"migrate", "run", "--from", from.ID, "--to", to.ID, "--output", "json"}, args...)...)
	var out, said bytes.Buffer
	c.Stdout, c.Stderr = &out, &said
	m := migrated{rows: rows, from: -cpu(r, from.Nodes[0]), to: -cpu(r, to.Nodes[0])}
	began := time.Now()
	if err := c.Run(); err != nil {
		r.T.Fatalf("%v: %s", err, said.String())
	}
	m.took = time.Since(began)
	m.from, m.to = m.from+cpu(r, from.Nodes[0]), m.to+cpu(r, to.Nodes[0])
	m.mover = c.ProcessState.UserTime() + c.ProcessState.SystemTime()
	m.peakMemory = c.ProcessState.SysUsage().(*syscall.Rusage).Maxrss << 10
	var view struct{ Moved int64 }
	if err := json.Unmarshal(out.Bytes(), &view); err != nil || view.Moved != int64(rows) {
		r.T.Fatalf("out, err = %s, %v; want view.Moved = %v and no error", out.String(), err, int64(rows))
	}
	return m
}

// BenchmarkRegionMigrateNative moves rows between two regions and reports rows for each second of CPU, that of the source's
// nodes, the destination's and the mover summed. Every row is verified by its tag. What a row costs is also held against the
// ceiling's call, before and after each run: the machine's speed changes, and that ratio hardly does.
func BenchmarkRegionMigrateNative(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) { measureNative(b, nodes) })
	}
}

func measureNative(b *testing.B, nodes int) {
	const rows = 200_000
	r := harness.StartRegions(b, 2, nodes, "export.allow=any")
	folder := b.TempDir()
	input, file := filepath.Join(folder, "rows.jsonl"), r.RegionsFile()
	writeRows(r, input, rows)
	least, err := loadgen.StartBaseline(harness.Binary)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := least.Close(); err != nil {
			b.Error(err)
		}
	})
	settle(r)
	var all, mover, source, destination, wall, memory, ceiling []float64
	before := ceilingCall(b, least)
	for round := range measureRounds + 1 {
		m := migrate(r, rows, input, "--regions", file, "--way", "native", "--out", filepath.Join(folder, fmt.Sprint("out", round)))
		after := ceilingCall(b, least)
		call := (before + after) / 2
		if before = after; round == 0 {
			continue // warms up
		}
		ceiling = append(ceiling, call)
		perRow := func(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1e3 / rows }
		all = append(all, rows/(m.mover+m.from+m.to).Seconds())
		mover, source, destination = append(mover, perRow(m.mover)), append(source, perRow(m.from)), append(destination, perRow(m.to))
		wall = append(wall, rows/m.took.Seconds())
		memory = append(memory, float64(m.peakMemory)/(1<<20))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(middle(all), "rows/CPU-s")
	b.ReportMetric(middle(ceiling), "µs-ceiling")
	rowCosts := make([]float64, len(all))
	for i := range all {
		rowCosts[i] = 1e6 / all[i]
	}
	b.ReportMetric(medianRatio(rowCosts, ceiling), "row/ceiling")
	b.ReportMetric(middle(mover), "µs-mover")
	b.ReportMetric(middle(source), "µs-source")
	b.ReportMetric(middle(destination), "µs-destination")
	b.ReportMetric(middle(wall), "rows/s")
	b.ReportMetric(middle(memory), "MiB-mover")
}

// BenchmarkMigrateWithinRegion compares the CPU of a row within one region with that of a native move, and with that in a
// run of ten times the rows. It counts the client and the nodes.
func BenchmarkMigrateWithinRegion(b *testing.B) {
	const rows = 100_000
	r := harness.StartRegions(b, 2, 1, "export.allow=any")
	small := filepath.Join(b.TempDir(), "small.jsonl")
	large := filepath.Join(b.TempDir(), "large.jsonl")
	writeRows(r, small, rows)
	writeMoreRows(r, large, 10*rows)
	region := r.Layout.Regions[0]
	within := []string{"--to", region.ID, "--map", "* => " + harness.CreateKey(b, r.Client(region))}
	settle(r)
	var peak int64
	load := func(input string, rows int, flags ...string) func() measured {
		return func() measured {
			dir := b.TempDir()
			defer os.RemoveAll(dir)
			m := migrate(r, rows, append(flags, input, "--regions", r.RegionsFile(), "--out", filepath.Join(dir, "out"))...)
			peak = max(peak, m.peakMemory)
			return measured{cpu: (m.mover + m.from + m.to) / time.Duration(rows)}
		}
	}
	all := alternate(load(small, rows), load(small, rows, within...), load(large, 10*rows, within...))
	reportRatio(b, "within/native", cpuMicroseconds, all[1], all[0])
	reportRatio(b, "large/small", cpuMicroseconds, all[2], all[1])
	b.ReportMetric(float64(peak)/(1<<20), "MiB-client")
}

// BenchmarkMigrateOwnContexts compares the CPU of a row within one region with that of a native move, for rows that each
// have their own encryption context. It counts the client and the nodes.
func BenchmarkMigrateOwnContexts(b *testing.B) {
	const rows = 100_000
	r := harness.StartRegions(b, 2, 1, "export.allow=any")
	input := filepath.Join(b.TempDir(), "rows.jsonl")
	writeRows(r, input, 0)
	writeRowsWithOwnContexts(r, input, rows)
	region := r.Layout.Regions[0]
	within := []string{"--to", region.ID, "--map", "alias/pay => " + harness.CreateKey(b, r.Client(region))}
	settle(r)
	load := func(flags ...string) func() measured {
		return func() measured {
			out := filepath.Join(b.TempDir(), "out")
			m := migrate(r, rows, append(flags, input, "--regions", r.RegionsFile(), "--out", out)...)
			return measured{cpu: (m.mover + m.from + m.to) / rows}
		}
	}
	all := alternate(load(), load(within...))
	reportRatio(b, "within/native", cpuMicroseconds, all[1], all[0])
}

// ceilingCall is the CPU time of one call to the ceiling, in microseconds.
func ceilingCall(b *testing.B, s *loadgen.Baseline) float64 {
	b.Helper()
	cfg := loadgen.Config{
		Endpoints: []loadgen.Endpoint{{Address: s.Host}}, Cases: []loadgen.Case{{Signers: []*loadgen.Signer{s.Signer(32)}, Weight: 1}},
		Connections: 16, Duration: 2 * time.Second, Timeout: clitest.Timeout,
	}
	before := cpuOf(b, s.PID())
	result, err := loadgen.Run(b.Context(), cfg)
	if err != nil {
		b.Fatal(err)
	}
	used := cpuOf(b, s.PID()) - before
	if n := result.Cases[0].Failed(); n > 0 {
		b.Fatalf("%d calls failed: %v; want 0", n, result.Cases[0].Errors)
	}
	return result.CPUPerCall(used)
}

// BenchmarkRegionMigrateStandard compares rows for each second of the destination's CPU with bare RSA-2048 decryptions with
// OAEP and SHA-256 of the same program, in alternating rounds: where source, mover and destination share all processors, and
// with one of its own for the destination.
func BenchmarkRegionMigrateStandard(b *testing.B) {
	const rows, others, destination = 4000, 0, 1
	if runtime.NumCPU() <= destination {
		b.Skip("it needs two processors")
	}
	r := harness.StartRegions(b, 2, 1, "export.allow=any")
	folder := b.TempDir()
	input, file := filepath.Join(folder, "rows.jsonl"), r.RegionsFile()
	writeRows(r, input, rows)
	var made struct{ KeyMetadata struct{ KeyId string } }
	if _, err := r.Client(r.Layout.Regions[1]).Call(b.Context(), "CreateKey", map[string]string{"KeySpec": "RSA_2048", "KeyUsage": "ENCRYPT/DECRYPT"}, &made); err != nil {
		b.Fatal(err)
	}
	settle(r)
	runs := 0
	move := func() (rate float64) {
		runs++
		m := migrate(r, rows, input, "--regions", file, "--transport-key", made.KeyMetadata.KeyId, "--out", filepath.Join(folder, fmt.Sprint("out", runs)))
		return rows / m.to.Seconds()
	}
	bare := func() float64 {
		text, err := exec.Command(harness.Binary, "bench", "ceiling-rsa", strconv.Itoa(rows)).Output()
		if err != nil {
			b.Fatal(err)
		}
		rate, err := strconv.ParseFloat(strings.TrimSpace(string(text)), 64)
		if err != nil {
			b.Fatal(err)
		}
		return rate
	}
	b.Run("shared", func(b *testing.B) { compareRates(b, move, bare) })
	for i, processor := range []int{others, destination} {
		pin(b, r.Running[r.Layout.Regions[i].Nodes[0]].PID(), processor)
	}
	on := func(processor int, measure func() float64) func() float64 {
		return func() (rate float64) {
			pinned(b, processor, func() { rate = measure() })
			return rate
		}
	}
	b.Run("own", func(b *testing.B) { compareRates(b, on(others, move), on(destination, bare)) })
}

// compareRates reports rows as a ratio to bare decryptions, of which half are measured before and half after each run, for
// the machine's speed changes.
func compareRates(b *testing.B, move, bare func() float64) {
	var moved, decrypted []float64
	move() // warms up
	before := bare()
	for range measureRounds {
		rate := move()
		after := bare()
		moved, decrypted = append(moved, rate), append(decrypted, (before+after)/2)
		before = after
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(middle(moved), "rows/CPU-s-of-destination")
	b.ReportMetric(middle(decrypted), "bare/CPU-s")
	b.ReportMetric(medianRatio(moved, decrypted), "rows/bare")
}
