//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/target"
	"meridian/cmd/meridian/tests/harness"
)

// recorder is a TCP proxy that records the traffic in both directions.
type recorder struct {
	listener net.Listener
	to       string
	running  sync.WaitGroup

	mu   sync.Mutex
	seen []byte // guarded by mu
	// The channel full is closed once recordedFirst bytes have passed. The proxy then pauses until the channel release
	// is closed.
	full, release chan struct{}
}

// recordedFirst is the number of bytes after which the recorder pauses. It is chosen to fall in the middle of a
// migration.
const recordedFirst = 64 << 10

func newRecorder(t *testing.T, to string) *recorder {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &recorder{listener: l, to: strings.TrimPrefix(to, "http://"), full: make(chan struct{}), release: make(chan struct{})}
	r.running.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // the listener is closed
			}
			r.running.Go(func() { r.forward(c) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		r.running.Wait()
	})
	return r
}

func (r *recorder) url() string { return "http://" + r.listener.Addr().String() }

func (r *recorder) forward(from net.Conn) {
	to, err := net.Dial("tcp", r.to)
	if err != nil {
		from.Close()
		return
	}
	var both sync.WaitGroup
	for _, direction := range [][2]net.Conn{{from, to}, {to, from}} {
		both.Go(func() {
			// When either connection ends, for any reason, close both.
			_, _ = io.Copy(direction[1], io.TeeReader(direction[0], r))
			from.Close()
			to.Close()
		})
	}
	both.Wait()
}

func (r *recorder) Write(b []byte) (int, error) {
	r.mu.Lock()
	before := len(r.seen)
	r.seen = append(r.seen, b...)
	after := len(r.seen)
	r.mu.Unlock()
	if before < recordedFirst && after >= recordedFirst {
		close(r.full)
	}
	if after >= recordedFirst {
		<-r.release
	}
	return len(b), nil
}

func (r *recorder) recorded() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return bytes.Clone(r.seen)
}

// dumpMemory pauses a process, and returns its writable memory.
func dumpMemory(t *testing.T, p *os.Process) []byte {
	t.Helper()
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		t.Error(err)
		return nil
	}
	defer func() {
		if err := p.Signal(syscall.SIGCONT); err != nil {
			t.Error(err)
		}
	}()
	return memoryOf(t, p.Pid)
}

// memoryOf returns the writable memory of a stopped process, or nil if this user may not read it.
func memoryOf(t *testing.T, pid int) []byte {
	t.Helper()
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		t.Fatalf("ReadFile returned %v; want no error or fs.ErrPermission", err)
	}
	mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if errors.Is(err, fs.ErrPermission) {
		t.Log("the memory is not searched, because only root may read it")
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}
	defer mem.Close()
	all := []byte{}
	for line := range strings.Lines(string(maps)) {
		place, rest, _ := strings.Cut(line, " ")
		low, high, _ := strings.Cut(place, "-")
		from, err := strconv.ParseInt(low, 16, 64)
		to, highErr := strconv.ParseInt(high, 16, 64)
		if err != nil || highErr != nil || !strings.HasPrefix(rest, "rw") {
			continue
		}
		contents := make([]byte, to-from)
		if n, err := mem.ReadAt(contents, from); err == nil || n > 0 {
			all = append(all, contents[:n]...)
		}
	}
	return all
}

// A migration can hide data keys from its client in two ways: with Meridian's own transfer between regions (--way
// native), or with the public KMS API and an RSA transport key (--way standard). With either, a known data key must not
// appear in the client's traffic, memory, output or journal. As a control, the search must find it with --way
// plaintext.
func TestBlindWays(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	if runtime.GOOS != "linux" {
		t.Skip("it reads the memory of a process as Linux shows it")
	}
	d := startDev(t, "--regions", "2")
	ready := d.ready()
	from, to := d.client(ready.Regions[0]), d.client(ready.Regions[1])
	planted := randomBytes(32)
	needle := newSecret("the planted data key", planted)
	var encrypted struct{ CiphertextBlob string }
	params := map[string]string{"KeyId": devregion.DemoAlias, "Plaintext": base64.StdEncoding.EncodeToString(planted)}
	if _, err := from.Call(t.Context(), "Encrypt", params, &encrypted); err != nil {
		t.Fatal(err)
	}
	transport := harness.Must[struct{ KeyMetadata struct{ KeyId string } }](t, to, "CreateKey",
		map[string]string{"KeySpec": "RSA_2048", "KeyUsage": "ENCRYPT/DECRYPT"})
	for _, method := range []struct {
		name string
		rows int
		args []string
	}{
		{journal.MethodNative, 60_000, nil},
		{journal.MethodStandard, 300, []string{"--transport-key", transport.KeyMetadata.KeyId}},
		{journal.MethodPlaintext, 300, []string{"--allow-plaintext"}},
	} {
		t.Run(method.name, func(t *testing.T) {
			dir := t.TempDir()
			regions := *ready
			regions.Regions = append([]target.ReadyRegion(nil), ready.Regions...)
			var recorders []*recorder
			for i := range regions.Regions {
				r := newRecorder(t, regions.Regions[i].HTTPEndpoints[0])
				recorders = append(recorders, r)
				regions.Regions[i].Endpoints = nil
				regions.Regions[i].HTTPEndpoints = []string{r.url()}
			}
			file := filepath.Join(dir, "regions.json")
			input := filepath.Join(dir, "rows.jsonl")
			output := filepath.Join(dir, "moved.jsonl")
			if err := regions.Write(file); err != nil {
				t.Fatal(err)
			}
			writeMarkedRows(t, input, method.rows, encrypted.CiphertextBlob)
			args := []string{
				"migrate", "run", input, "--out", output, "--regions", file, "--way", method.name,
				"--from", ready.Regions[0].ID, "--to", ready.Regions[1].ID, "--parallel", "2",
			}
			c := exec.Command(harness.Binary, append(args, method.args...)...)
			var printed lockedBuffer
			c.Stdout = &printed
			c.Stderr = &printed
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			ended := make(chan error, 1)
			go func() { ended <- c.Wait() }()
			// Read the client's memory in the middle of the migration.
			release := func() {
				for _, r := range recorders {
					close(r.release)
				}
			}
			select {
			case <-recorders[0].full:
			case <-recorders[1].full:
			case err := <-ended:
				release()
				t.Fatalf("the migration ended before its memory was read: %v, %s", err, printed.String())
			}
			memory := dumpMemory(t, c.Process)
			release()
			select {
			case err := <-ended:
				if err != nil {
					t.Fatalf("%v: %s", err, printed.String())
				}
			case <-time.After(2 * time.Minute):
				_ = c.Process.Kill()
				t.Fatalf("the migration did not finish: %v", <-ended)
			}
			if memory != nil && !bytes.Contains(memory, []byte("a mark to be found")) {
				t.Error("the dump of the client's memory lacks the input rows, so searching it proves nothing")
			}
			passed := append(recorders[0].recorded(), recorders[1].recorded()...)
			if !bytes.Contains(passed, []byte("Credential=")) {
				t.Error("no request was recorded")
			}
			for _, region := range ready.Regions {
				lines := readAuditLog(t, region.Nodes[0].Data)
				if !bytes.Contains(lines, []byte(`"event":"request"`)) {
					t.Errorf("the audit log of %s has no request", region.ID)
				}
				if forms := needle.findIn(lines); forms != nil {
					t.Errorf("the audit log of %s holds the data key (%s)", region.ID, strings.Join(forms, ", "))
				}
			}
			if method.name == journal.MethodPlaintext {
				if needle.findIn(passed) == nil {
					t.Error("the search misses the data key even with the plaintext method")
				}
				return
			}
			places := map[string][]byte{
				"the traffic":         passed,
				"the client's memory": memory,
				"the client's output": []byte(printed.String()),
			}
			for place, text := range places {
				if forms := needle.findIn(text); forms != nil {
					t.Errorf("%s holds the data key (%s)", place, strings.Join(forms, ", "))
				}
			}
			if n := searchFiles(t, dir, []secret{needle}, func(string) bool { return false }); n < 4 {
				t.Errorf("%d files were searched; want at least 4", n)
			}
		})
	}
}

// writeMarkedRows writes numbered rows with the same ciphertext, and with a marker that the test looks for in memory.
func writeMarkedRows(t *testing.T, path string, rows int, blob string) {
	t.Helper()
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	w := bufio.NewWriter(file)
	for i := range rows {
		fmt.Fprintf(w, `{"id":%d,"ciphertext":"%s","note":"a mark to be found"}`+"\n", i, blob)
	}
	if err := errors.Join(w.Flush(), file.Close()); err != nil {
		t.Fatal(err)
	}
}
