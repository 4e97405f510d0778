package migrate

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/migratetest"
	"meridian/cluster/migrate/rowfile"
	"meridian/store/storetest/memdir"
)

func TestParseShard(t *testing.T) {
	for text, want := range map[string]Shard{"1/1": {1, 1}, "3/3": {3, 3}, "4096/4096": {4096, 4096}} {
		if got, err := ParseShard(text); err != nil || got != want {
			t.Errorf("%s: ParseShard returned %v, %v; want %v and no error", text, got, err, want)
		}
	}
	for _, bad := range []string{"", "1", "0/3", "4/3", "-1/3", "1/0", "1/4097", "1/2/3", "a/b", "1/"} {
		if got, err := ParseShard(bad); err == nil {
			t.Errorf("%q is %v; want an error", bad, got)
		}
	}
}

// The input is split into 1, 2, 3 and 7 shards, each of which is killed and resumed several times.
func TestShardsPartitionTheInput(t *testing.T) {
	t.Parallel()
	const rows = 1500
	// Five more rows repeat the id 7.
	input := append(testInput(rows), bytes.Repeat([]byte("{\"id\":7,\"ciphertext\":\"QUFB\"}\n"), 5)...)
	unsharded, _ := referenceRun(t, input)
	for _, count := range []int{1, 2, 3, 7} {
		var shards []shardResult
		for i := 1; i <= count; i++ {
			shards = append(shards, runShardUntilDone(t, input, Shard{i, count}))
		}
		t.Run(fmt.Sprintf("%d shards/every row once", count), func(t *testing.T) {
			var got []string
			for _, s := range shards {
				got = append(got, s.lines...)
			}
			slices.Sort(got)
			if diff := cmp.Diff(slices.Sorted(strings.Lines(string(unsharded))), got); diff != "" {
				t.Errorf("rows of all shards (-want +got):\n%s", diff)
			}
		})
		t.Run(fmt.Sprintf("%d shards/even sizes", count), func(t *testing.T) {
			for _, s := range shards {
				if len(s.lines) < rows/count/2 {
					t.Errorf("shard %v has %d rows, want at least %d", s.shard, len(s.lines), rows/count/2)
				}
			}
		})
		t.Run(fmt.Sprintf("%d shards/equal ids share a shard", count), func(t *testing.T) {
			var found []Shard
			for _, s := range shards {
				if slices.ContainsFunc(s.lines, func(line string) bool { return strings.HasPrefix(line, `{"id":7,`) }) {
					found = append(found, s.shard)
				}
			}
			if len(found) != 1 {
				t.Errorf("rows with id 7 are in the shards %v, want exactly one shard", found)
			}
		})
		t.Run(fmt.Sprintf("%d shards/counts match the output", count), func(t *testing.T) {
			for _, s := range shards {
				c := s.last.Counts
				if s.last.Rows != rows+5 || c.InShard()+c.Others != s.last.Rows {
					t.Errorf("shard %v: got %+v, want all %d rows to be read and counted", s.shard, s.last, rows+5)
				}
				if c.InShard() != int64(len(s.lines)) {
					t.Errorf("shard %v counted %d rows as its own, but wrote %d", s.shard, c.InShard(), len(s.lines))
				}
			}
		})
		t.Run(fmt.Sprintf("%d shards/output pairs up with the input", count), func(t *testing.T) {
			for _, s := range shards {
				before := rowfile.NewJSONLines(bytes.NewReader(input), rowfile.DefaultColumns)
				after := rowfile.NewJSONLines(bytes.NewReader(s.output), rowfile.DefaultColumns)
				pairs := PairFormats(s.shard.Rows(before), after)
				paired := 0
				_, _, err := pairs.Next(t.Context())
				for err == nil {
					paired++
					_, _, err = pairs.Next(t.Context())
				}
				if err != io.EOF || paired != len(s.lines) {
					t.Errorf("shard %v: got %v after %d pairs, want io.EOF after %d", s.shard, err, paired, len(s.lines))
				}
			}
		})
	}
}

// shardResult is the last checkpoint and the output of one shard's run.
type shardResult struct {
	shard  Shard
	last   journal.Checkpoint
	output []byte
	lines  []string
}

// runShardUntilDone kills a shard's run at its 5th batch, resumes and kills it at its 10th, and so on until it is
// done.
func runShardUntilDone(t *testing.T, input []byte, shard Shard) shardResult {
	t.Helper()
	dir := memdir.New(t)
	killed := errors.New("killed")
	for killAt := int64(5); ; killAt *= 2 {
		cfg := testConfig(t, dir, input, &migratetest.Mirror{Size: 11, Before: func(call int64) error {
			if call == killAt {
				return killed
			}
			return nil
		}})
		cfg.Shard = shard
		last, err := Run(t.Context(), cfg)
		if errors.Is(err, killed) {
			continue
		}
		if err != nil {
			t.Fatalf("Run returned %v; want no error or the error %v", err, killed)
		}
		output, err := os.ReadFile(filepath.Join(dir, "out"))
		if err != nil {
			t.Fatal(err)
		}
		return shardResult{shard, last, output, slices.Collect(strings.Lines(string(output)))}
	}
}

// The hash that assigns rows to shards must be the same on every machine and in every version.
func TestShardHashIsStable(t *testing.T) {
	var got []string
	// Rows 1, 3, 5 and 7 have no id, so their hash is their row number. The others are hashed by their id.
	for i := range int64(8) {
		row := &rowfile.Row{Number: i + 1, ID: fmt.Sprint("id-", i)}
		if i%2 == 0 {
			row.ID = ""
		}
		got = append(got, fmt.Sprint(shardHash(row)%1000))
	}
	if text := strings.Join(got, " "); text != "1 15 3 201 5 491 7 789" {
		t.Errorf(`the hashes modulo 1000 are %s; want "1 15 3 201 5 491 7 789"`, text)
	}
}
