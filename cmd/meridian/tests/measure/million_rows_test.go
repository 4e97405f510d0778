//go:build measure

package measure

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/protocol/rows"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

const (
	millionRows = 1_000_000
	// clientMemoryLimit is the memory limit of the migrate command, in bytes.
	clientMemoryLimit = 200 << 20
)

// A million rows are migrated between two regions twice, first without faults and then with them. In the second run,
// the migrate command is killed and resumed eleven times. One node of each region is killed too, and then both leaders.
// Both outputs must have every row once and in the input's order, differ only in their ciphertexts, and pass "migrate
// verify". The command must stay within clientMemoryLimit.
//
//	go test -tags measure -run TestMillionRows -timeout 30m -v ./cmd/meridian/tests/measure
func TestMillionRows(t *testing.T) {
	r := harness.StartRegions(t, 2, 3, "export.allow=any")
	dir := t.TempDir()
	input := filepath.Join(dir, "rows.jsonl")
	file := r.RegionsFile()
	makeRows(r, input, millionRows)
	quiet := filepath.Join(dir, "quiet.jsonl")
	disturbed := filepath.Join(dir, "disturbed.jsonl")

	waitUntilIdle(r)
	m := migrate(r, millionRows, input, "--regions", file, "--out", quiet)
	t.Logf("undisturbed: %.0f rows a second, %.0f rows for each second of CPU, client memory %d MiB",
		millionRows/m.took.Seconds(), millionRows/(m.clientCPU+m.from+m.to).Seconds(), m.peakMemory>>20)
	peak := max(m.peakMemory, migrateDisturbed(r, input, file, disturbed))
	if peak > clientMemoryLimit {
		t.Errorf("the migrate command used %d MiB, want at most %d", peak>>20, clientMemoryLimit>>20)
	}
	wantSameRows(t, input, quiet, disturbed)
	for _, output := range []string{quiet, disturbed} {
		out := meridian(r, "migrate", "verify", input, "--regions", file, "--out", output, "--from",
			r.Layout.Regions[0].ID, "--to", r.Layout.Regions[1].ID, "--output", "json")
		type counts struct{ Rows, Moved, Checked, Equal int64 }
		var got counts
		want := counts{Rows: millionRows, Moved: millionRows, Checked: millionRows, Equal: millionRows}
		if err := json.Unmarshal(out, &got); err != nil || got != want {
			t.Errorf("verifying %s printed %s (%v), want %+v", output, out, err, want)
		}
	}
}

// makeRows creates a key with the alias alias/pay in each region, and writes rows with distinct data keys that the
// first region has encrypted.
func makeRows(r *harness.Regions, path string, items int) {
	r.T.Helper()
	var ids []crypto.KeyID
	for _, region := range r.Layout.Regions {
		c := r.Client(region)
		key := harness.CreateKey(r.T, c)
		harness.Must[struct{}](r.T, c, "CreateAlias", map[string]string{"KeyId": key, "AliasName": "alias/pay"})
		id, _ := crypto.ParseKeyID(key)
		ids = append(ids, id)
	}
	source := r.Layout.Regions[0]
	c := r.Client(source)
	var k struct { // the response of GetTransportKey
		TransportKeyVersion int
		PublicKey           []byte
	}
	var err error
	if !clitest.Eventually(func() bool { _, err = c.CallMeridian(r.T.Context(), "GetTransportKey", nil, &k); return err == nil }) {
		r.T.Fatalf("GetTransportKey still fails with %v; want success", err)
	}
	public, err := crypto.ParseTransportPublic(k.PublicKey)
	if err != nil {
		r.T.Fatal(err)
	}
	context, err := crypto.ParseContext([]byte(`{"app":"pay"}`))
	if err != nil {
		r.T.Fatal(err)
	}
	transfer := crypto.TransferContext{From: "nowhere", To: source.ID, Version: uint32(k.TransportKeyVersion),
		Purpose: crypto.CarriesDataKeys}
	file, err := os.Create(path)
	if err != nil {
		r.T.Fatal(err)
	}
	w := bufio.NewWriter(file)
	for at := 0; at < items; at += rows.MaxRows {
		inside := []byte(crypto.NewTagKey())
		for range rows.MaxRows {
			inside = rows.AppendBytes(inside, crypto.NewTagKey()) // Any random key will do as a data key.
		}
		message, err := public.Seal(transfer, inside)
		if err != nil {
			r.T.Fatal(err)
		}
		body := rows.AppendMessage(nil, message)
		for range rows.MaxRows {
			body = rows.AppendBytes(append(body, ids[0][:]...), context.Canonical())
		}
		response, err := c.CallRows(r.T.Context(), "ImportDataKeys",
			map[string]string{"From": "nowhere", "TransportKeyVersion": strconv.Itoa(k.TransportKeyVersion)}, body)
		if err != nil {
			r.T.Fatal(err)
		}
		read := rows.NewReader(response.Body)
		for i := range rows.MaxRows {
			if _, why := read.Outcome(); why != nil {
				r.T.Fatalf("importing a data key failed: %+v", why)
			}
			fmt.Fprintf(w, `{"id":"%d","ciphertext":"%s","context":{"app":"pay"},"note":"carried through"}`+"\n", at+i,
				base64.StdEncoding.EncodeToString(read.Bytes()))
		}
		if read.Err() != nil {
			r.T.Fatal(read.Err())
		}
	}
	if err := errors.Join(w.Flush(), file.Close()); err != nil {
		r.T.Fatal(err)
	}
}

// meridian runs a command that must succeed, and returns its output.
func meridian(r *harness.Regions, args ...string) []byte {
	r.T.Helper()
	c := exec.Command(harness.Binary, args...)
	var stderr bytes.Buffer
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		r.T.Fatalf("%v: %s", err, stderr.String())
	}
	return out
}

// migrateDisturbed migrates the rows, and meanwhile kills the migrate command and some nodes. It returns the command's
// peak memory.
func migrateDisturbed(r *harness.Regions, input, file, output string) (peak int64) {
	r.T.Helper()
	seed := uint64(time.Now().UnixNano())
	random := rand.New(rand.NewPCG(seed, 0))
	r.T.Logf("seed %d", seed)
	any := func(region *devregion.Region) *devregion.Node { return region.Nodes[random.IntN(len(region.Nodes))] }
	disturbances := []func() []*devregion.Node{
		func() []*devregion.Node { return []*devregion.Node{any(r.Layout.Regions[0])} },
		func() []*devregion.Node { return []*devregion.Node{any(r.Layout.Regions[1])} },
		func() []*devregion.Node {
			return []*devregion.Node{r.Leader(r.Layout.Regions[0]), r.Leader(r.Layout.Regions[1])}
		},
	}
	info, err := os.Stat(filepath.Join(filepath.Dir(output), "quiet.jsonl"))
	if err != nil {
		r.T.Fatal(err)
	}
	// Divide the expected output into twelve parts of equal size. The first attempt is killed while it writes the first
	// part, the second while it writes the second, and so on. Only the last attempt may finish.
	const parts = 12
	share := info.Size() / parts
	written := func() int64 {
		info, err := os.Stat(output)
		if err != nil {
			return 0
		}
		return info.Size()
	}
	for start := 0; ; start++ {
		c := exec.Command(harness.Binary, "migrate", "run", input, "--regions", file, "--out", output, "--parallel", "2",
			"--from", r.Layout.Regions[0].ID, "--to", r.Layout.Regions[1].ID, "--output", "json", "--no-progress")
		var out, stderr bytes.Buffer
		c.Stdout, c.Stderr = &out, &stderr
		if err := c.Start(); err != nil {
			r.T.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- c.Wait() }()
		reached := func(size int64) bool {
			for written() < size {
				select {
				case err := <-ended:
					ended <- err
					return false
				case <-time.After(time.Millisecond):
				}
			}
			return true
		}
		if start < parts-1 {
			if reached(int64(start)*share+share/4+random.Int64N(share/4)) && start > 0 && start <= len(disturbances) {
				dead := disturbances[start-1]()
				r.Kill(dead...)
				time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
				r.Start(dead...)
			}
			if reached(int64(start)*share + share/2 + random.Int64N(share/2)) {
				_ = c.Process.Kill() // An error means that the command has already exited.
			}
		}
		err := <-ended
		peak = max(peak, c.ProcessState.SysUsage().(*syscall.Rusage).Maxrss<<10)
		var exit *exec.ExitError
		switch {
		case err == nil && start < parts-1:
			r.T.Fatalf("attempt %d finished before it could be killed", start)
		case err == nil:
			r.T.Logf("the migrate command was killed %d times, and a node of each region, and both leaders", start)
			r.WaitReady(slices.Concat(r.Layout.Regions[0].Nodes, r.Layout.Regions[1].Nodes)...)
			return peak
		case !errors.As(err, &exit) || exit.ExitCode() != -1:
			r.T.Fatalf("attempt %d ended with %v: %s; want it to be killed by a signal", start, err, stderr.String())
		}
	}
}

// wantSameRows checks that both outputs have the input's rows in order, and differ only in their ciphertexts.
func wantSameRows(t *testing.T, input, one, other string) {
	t.Helper()
	var lines [3]*bufio.Scanner
	for i, path := range []string{input, one, other} {
		file, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		lines[i] = bufio.NewScanner(file)
	}
	seen := map[string]bool{}
	rows := 0
	for lines[0].Scan() {
		var ids [3]string
		var around [3]string
		for i := range lines {
			if i > 0 && !lines[i].Scan() {
				t.Fatalf("output %d ends after %d rows", i, rows)
			}
			var row struct{ ID, Ciphertext, Status string }
			if err := json.Unmarshal(lines[i].Bytes(), &row); err != nil {
				t.Fatalf("row %d: %v", rows, err)
			}
			if i > 0 && row.Status != "moved" || seen[row.Ciphertext] {
				t.Fatalf("row %d of output %d is %s; want the status moved and a unique ciphertext", rows, i, lines[i].Text())
			}
			seen[row.Ciphertext] = true
			ids[i], around[i] = row.ID, string(bytes.Replace(lines[i].Bytes(), []byte(row.Ciphertext), nil, 1))
		}
		if ids[1] != ids[0] || ids[2] != ids[0] {
			t.Fatalf("row %d has the ids %q and %q in the outputs, want %q", rows, ids[1], ids[2], ids[0])
		}
		if around[1] != around[2] {
			t.Fatalf("row %d differs between the outputs: %q and %q", rows, around[1], around[2])
		}
		rows++
	}
	if lines[1].Scan() || lines[2].Scan() || rows != millionRows {
		t.Errorf("the input has %d rows; want %d, and no extra row in either output", rows, millionRows)
	}
}
