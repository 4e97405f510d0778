//go:build e2e || measure || databases

package e2e

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/target"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// devProcess is a running `meridian dev`.
type devProcess struct {
	t         testing.TB
	cmd       *exec.Cmd
	out       lockedBuffer
	temp      string // the process's TMPDIR
	readyFile string
	done      chan struct{}
	err       error
}

// lockedBuffer is a buffer that a test can read while a process writes to it.
type lockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

// startDev starts `meridian dev`, and waits until it has written its ready file.
func startDev(t testing.TB, args ...string) *devProcess {
	t.Helper()
	d := &devProcess{t: t, temp: t.TempDir(), done: make(chan struct{})}
	d.readyFile = filepath.Join(t.TempDir(), "ready.json")
	runtime := t.TempDir()
	if err := os.Chmod(runtime, 0o700); err != nil {
		t.Fatal(err)
	}
	d.cmd = exec.Command(harness.Binary, append([]string{"dev", "--ready-file", d.readyFile}, args...)...)
	d.cmd.Env = append(os.Environ(), "TMPDIR="+d.temp, "XDG_RUNTIME_DIR="+runtime)
	d.cmd.Stdout = &d.out
	d.cmd.Stderr = &d.out
	if err := d.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		d.err = d.cmd.Wait()
		close(d.done)
	}()
	t.Cleanup(func() {
		_ = d.cmd.Process.Kill() // an error means that it has ended
		<-d.done
		if t.Failed() {
			t.Logf("the output of meridian dev:\n%s", d.out.String())
		}
	})
	if !clitest.Eventually(func() bool { _, err := os.Stat(d.readyFile); return err == nil || !d.running() }) || !d.running() {
		t.Fatalf("dev is not ready: %s", d.out.String())
	}
	return d
}

func (d *devProcess) running() bool {
	select {
	case <-d.done:
		return false
	default:
		return true
	}
}

func (d *devProcess) ready() *target.ReadyFile {
	d.t.Helper()
	f, err := target.ReadRegionsFile(d.readyFile)
	if err != nil {
		d.t.Fatal(err)
	}
	return f
}

// waitForOutput waits until `meridian dev` has printed the given text.
func (d *devProcess) waitForOutput(text string) {
	d.t.Helper()
	if !clitest.Eventually(func() bool { return strings.Contains(d.out.String(), text) }) {
		d.t.Fatalf("dev did not print %q", text)
	}
}

// stop sends SIGTERM and waits for a clean exit.
func (d *devProcess) stop() {
	d.t.Helper()
	if err := d.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		d.t.Fatal(err)
	}
	if !clitest.Eventually(func() bool { return !d.running() }) {
		d.t.Fatal("dev does not stop")
	}
	if d.err != nil {
		d.t.Errorf("dev ended with %v; want no error", d.err)
	}
}

func (d *devProcess) client(region target.ReadyRegion) *client.Client {
	d.t.Helper()
	ca, err := os.ReadFile(region.CAFile)
	if err != nil {
		d.t.Fatal(err)
	}
	c, err := client.New(client.Config{
		Endpoints: region.Endpoints, AccessKeyID: region.AccessKeyID, Secret: crypto.Secret(region.AccessKeySecret), CA: ca,
	})
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(c.Close)
	return c
}
