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

	"meridian/cluster/api/batch"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

const (
	millionRows = 1_000_000
	// moverMemory is what the mover may take, in bytes.
	moverMemory = 200 << 20
)

// TestMillionRows moves a million rows between two regions of three nodes, once undisturbed and once while the mover is
// killed at random moments, and a node of each region, and then both leaders:
//
//	go test -tags measure -run TestMillionRows -timeout 30m -v ./cmd/meridian
//
// Both outputs have every row once, in the order of the input, and are the same but for the blobs themselves; every row of
// both is verified.
func TestMillionRows(t *testing.T) {
	r := harness.StartRegions(t, 2, 3, "export.allow=any")
	folder := t.TempDir()
	input, file := filepath.Join(folder, "rows.jsonl"), r.RegionsFile()
	makeRows(r, input, millionRows)
	quiet, disturbed := filepath.Join(folder, "quiet.jsonl"), filepath.Join(folder, "disturbed.jsonl")

	settle(r)
	m := migrate(r, millionRows, input, "--regions", file, "--out", quiet)
	t.Logf("undisturbed: %.0f rows a second, %.0f rows for each second of CPU, mover at most %d MiB",
		millionRows/m.took.Seconds(), millionRows/(m.mover+m.from+m.to).Seconds(), m.peakMemory>>20)
	peak := max(m.peakMemory, migrateDisturbed(r, input, file, disturbed))
	if peak > moverMemory {
		t.Errorf("the mover took %d MiB; want peak <= %v", peak>>20, moverMemory)
	}
	sameButForBlobs(t, input, quiet, disturbed)
	for _, output := range []string{quiet, disturbed} {
		out := meridian(r, "migrate", "verify", input, "--regions", file, "--out", output, "--from", r.Layout.Regions[0].ID, "--to", r.Layout.Regions[1].ID, "--output", "json")
		var v struct{ Rows, Moved, Checked, Equal int64 }
		if err := json.Unmarshal(out, &v); err != nil || v.Rows != millionRows || v.Moved != millionRows || v.Checked != millionRows || v.Equal != millionRows {
			t.Errorf("%s: out, err = %s, %v; "+
				"want v.Rows = %v, v.Moved = %v, v.Checked = %v, v.Equal = %v and no error",
				output, out, err, millionRows, millionRows, millionRows, millionRows)
		}
	}
}

// makeRows writes rows whose blobs and data keys all differ, sealed by the first region under alias/pay. The second has
// such a key, too.
func makeRows(r *harness.Regions, path string, rows int) {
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
	var k struct { // as GetTransportKey answers it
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
	journey := crypto.TransferContext{From: "nowhere", To: source.ID, Version: uint32(k.TransportKeyVersion), Purpose: crypto.CarriesDataKeys}
	file, err := os.Create(path)
	if err != nil {
		r.T.Fatal(err)
	}
	w := bufio.NewWriter(file)
	for at := 0; at < rows; at += batch.MaxRows {
		inside := []byte(crypto.NewTagKey())
		for range batch.MaxRows {
			inside = batch.AppendBytes(inside, crypto.NewTagKey()) // as good a data key as any
		}
		message, err := public.Seal(journey, inside)
		if err != nil {
			r.T.Fatal(err)
		}
		body := batch.AppendMessage(nil, message)
		for range batch.MaxRows {
			body = batch.AppendBytes(append(body, ids[0][:]...), context.Canonical())
		}
		answer, err := c.CallRows(r.T.Context(), "ImportDataKeys", map[string]string{"From": "nowhere", "TransportKeyVersion": strconv.Itoa(k.TransportKeyVersion)}, body)
		if err != nil {
			r.T.Fatal(err)
		}
		read := batch.NewReader(answer.Body)
		for i := range batch.MaxRows {
			if _, why := read.Outcome(); why != nil {
				r.T.Fatalf("Outcome returned %+v; want nil", why)
			}
			fmt.Fprintf(w, `{"id":"%d","ciphertext":"%s","context":{"app":"pay"},"note":"carried through"}`+"\n", at+i, base64.StdEncoding.EncodeToString(read.Bytes()))
		}
		if read.Err() != nil {
			r.T.Fatal(read.Err())
		}
	}
	if err := errors.Join(w.Flush(), file.Close()); err != nil {
		r.T.Fatal(err)
	}
}

// meridian runs a verb that has to succeed, and returns what it prints.
func meridian(r *harness.Regions, args ...string) []byte {
	r.T.Helper()
	c := exec.Command(harness.Binary, args...)
	var said bytes.Buffer
	c.Stderr = &said
	out, err := c.Output()
	if err != nil {
		r.T.Fatalf("%v: %s", err, said.String())
	}
	return out
}

// migrateDisturbed moves the rows while things die, and returns the most memory that a mover took.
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
	// Each start but the last ends somewhere in the twelfth of the output that is its own, wherever the one before was.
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
		var out, said bytes.Buffer
		c.Stdout, c.Stderr = &out, &said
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
				_ = c.Process.Kill() // an error means that it has ended
			}
		}
		err := <-ended
		peak = max(peak, c.ProcessState.SysUsage().(*syscall.Rusage).Maxrss<<10)
		var exit *exec.ExitError
		switch {
		case err == nil && start < parts-1:
			r.T.Fatalf("the run was over at start %d", start)
		case err == nil:
			r.T.Logf("the mover was killed %d times, and a node of each region, and both leaders", start)
			r.WaitReady(slices.Concat(r.Layout.Regions[0].Nodes, r.Layout.Regions[1].Nodes)...)
			return peak
		case !errors.As(err, &exit) || exit.ExitCode() != -1:
			r.T.Fatalf("start %d: got %v: %s; want an error of type %T and exit.ExitCode() = -1",
				start, err, said.String(), exit)
		}
	}
}

// sameButForBlobs wants both outputs to have the rows of the input, in order, with the same text around other blobs.
func sameButForBlobs(t *testing.T, input, one, other string) {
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
				t.Fatalf("row %d of output %d is %s", rows, i, lines[i].Text())
			}
			seen[row.Ciphertext] = true
			ids[i], around[i] = row.ID, string(bytes.Replace(lines[i].Bytes(), []byte(row.Ciphertext), nil, 1))
		}
		if ids[1] != ids[0] || ids[2] != ids[0] || around[1] != around[2] {
			t.Fatalf("row %d: %q and %q; want ids[1] = %v, ids[2] = %v and around[1] = %q",
				rows, around[1], around[2], ids[0], ids[0], around[2])
		}
		rows++
	}
	if lines[1].Scan() || lines[2].Scan() || rows != millionRows {
		t.Errorf("an output goes on after the %d rows of the input", rows)
	}
}
