//go:build measure

package measure

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/loadgen"
	"meridian/cmd/meridian/tests/harness"
)

// BenchmarkShipping measures the CPU time per record of exporting the audit log with `audit tail`. It compares a log of
// 20,000 files with a log of 40 files. It also compares the cost of exporting a record with the cost of serving the
// Encrypt call that produced it. Each round makes some calls, and then exports all records except those in the log's
// first file.
func BenchmarkShipping(b *testing.B) {
	var serving, shipping [2]series
	var rounds []func() measured
	for i, count := range []int{20_000, 40} {
		u := newUser(harness.StartRegions(b, 1, 1, "audit.keep.uses=64GiB"))
		node := u.region.Nodes[0]
		calls := loadgen.Config{Connections: 16, Count: 4000}
		for files := usesFiles(b, node); len(files) < 2 || !files[1].IsCompressed(); files = usesFiles(b, node) {
			u.load(calls, u.encrypt(smallSize))
		}
		second := usesFiles(b, node)[1]
		cursor := fmt.Sprintf("%s::%d", filepath.Base(filepath.Dir(second.Path)), second.First-1)
		padAuditLog(u.regions, node, count)
		rounds = append(rounds, func() measured {
			serving[i] = append(serving[i], u.load(calls, u.encrypt(smallSize)))
			before := cpu(u.regions, node)
			records, commandCPU := runTail(u.regions, "--after", cursor)
			nodeCPU := cpu(u.regions, node) - before
			shipping[i] = append(shipping[i], measured{cpu: (commandCPU + nodeCPU) / time.Duration(records)})
			return measured{cpu: nodeCPU / time.Duration(records)}
		})
	}
	nodes := alternate(rounds...)
	reportRatio(b, "node-20000/40", cpuMicroseconds, nodes[0], nodes[1])
	// The first round is a warm-up, and is left out.
	reportRatio(b, "20000-ship/serve", cpuMicroseconds, shipping[0][1:], serving[0][1:])
	reportRatio(b, "40-ship/serve", cpuMicroseconds, shipping[1][1:], serving[1][1:])
}

// padAuditLog adds empty files to a node's audit log of key uses until the log has the given number of files, and
// restarts the node. Each audit file is named after a record number. The added files take the numbers of records that
// are in the first real file.
func padAuditLog(r *harness.Regions, node *devregion.Node, count int) {
	r.Stop(node)
	files := usesFiles(r.T, node)
	for i := range count - len(files) {
		name := fmt.Sprintf("uses-%012d-20260101T000000Z.jsonl.zst", i+2)
		if err := os.WriteFile(filepath.Join(filepath.Dir(files[0].Path), name), nil, 0o600); err != nil {
			r.T.Fatal(err)
		}
	}
	r.Start(node)
	r.WaitReady(node)
}

// Three nodes rotate, compress and evict audit files under load, while `audit tail --out-dir --follow` copies their
// records and is killed again and again. The copy must have each node's records in order, without a gap or a duplicate,
// and one record for each Encrypt call.
func TestShippedLogHasEveryRecordOnce(t *testing.T) {
	u := newUser(harness.StartRegions(t, 1, 3, "audit.keep.uses=4MiB"))
	dir := t.TempDir()
	round := loadgen.Config{Connections: 15, Count: 15_000}
	hasEvictedNothing := func(n *devregion.Node) bool { return usesFiles(t, n)[0].First == 1 }
	var calls int64
	// Repeat until every node has evicted its first audit file.
	for !t.Failed() && slices.ContainsFunc(u.region.Nodes, hasEvictedNothing) {
		follower := tailCommand(u.regions, "--out-dir", dir, "--follow")
		if err := follower.Start(); err != nil {
			t.Fatal(err)
		}
		calls += u.load(round, u.encrypt(smallSize)).calls
		if err := follower.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := follower.Wait(); follower.ProcessState.Exited() {
			t.Fatalf("the shipper exited with %v; want it to run until it is killed", err)
		}
		runTail(u.regions, "--out-dir", dir) // Catch up, so that the next load evicts no record that is not yet copied.
	}
	if shipped := countShippedCalls(t, dir); shipped != calls {
		t.Errorf("the shipped log has %d calls; want %d", shipped, calls)
	}
	t.Logf("%d calls", calls)
}

// countShippedCalls counts the Encrypt records in dir. It fails the test unless the records of each node's log are
// numbered from 1 without a gap.
func countShippedCalls(t *testing.T, dir string) (calls int64) {
	paths, err := filepath.Glob(filepath.Join(dir, "audit-*.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	last := map[auditlog.Stream]uint64{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range bytes.Lines(text) {
			var record struct{ Line, Action string }
			err := json.Unmarshal(line, &record)
			stream, number, ok := auditlog.ParseRecordID(record.Line)
			if err != nil || !ok || number != last[stream]+1 {
				t.Fatalf("got %s, %v; want record %d", line, err, last[stream]+1)
			}
			last[stream] = number
			if record.Action == protocol.ActionEncrypt {
				calls++
			}
		}
	}
	return calls
}

func tailCommand(r *harness.Regions, flags ...string) *exec.Cmd {
	args := append([]string{"audit", "tail", "--regions", r.RegionsFile()}, flags...)
	return exec.CommandContext(r.T.Context(), harness.Binary, args...)
}

// runTail runs `audit tail`, and returns the number of records that it printed and its CPU time.
func runTail(r *harness.Regions, flags ...string) (records int, used time.Duration) {
	r.T.Helper()
	var warnings bytes.Buffer
	c := tailCommand(r, flags...)
	c.Stderr = &warnings
	out, err := c.Output()
	if err != nil || warnings.Len() > 0 {
		r.T.Fatalf("%v: %v: %s; want no error or warning", c, err, &warnings)
	}
	return bytes.Count(out, []byte("\n")), c.ProcessState.UserTime() + c.ProcessState.SystemTime()
}

// usesFiles returns the audit files in which a node records key uses. The node's audit log must have a single hash
// chain.
func usesFiles(t testing.TB, node *devregion.Node) []auditlog.File {
	t.Helper()
	dir := filepath.Join(node.DataDir, "audit")
	chains, err := auditlog.ListChains(dir)
	if err != nil || len(chains) != 1 {
		t.Fatalf("%s has the chains %v, %v; want one", dir, chains, err)
	}
	files, err := auditlog.ListFiles(filepath.Join(dir, chains[0]), auditlog.Uses)
	if err != nil {
		t.Fatal(err)
	}
	return auditlog.DedupFiles(files)
}
