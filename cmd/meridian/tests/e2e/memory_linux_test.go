//go:build e2e

package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"meridian/cluster/node/clustertest/leftover"
	"meridian/cmd/meridian/internal/command"
	"meridian/cmd/meridian/tests/harness"
)

// A command is started with core dumps allowed, and is kept waiting for its input. By then it must have set its core
// file limit to 0 and made itself non-dumpable, so that a crash writes no secrets to disk.
func TestCommandsDumpNoCore(t *testing.T) {
	const script = `ulimit -Sc "$(ulimit -Hc)" && exec "$0" config check --config /dev/stdin`
	c := exec.CommandContext(t.Context(), "sh", "-c", script, harness.Binary)
	// The test recognizes a non-dumpable process by its files in /proc, which then belong to root:root. The files of a
	// process that runs as root:root always do. So if the test runs as root, it gives the command another group.
	if os.Getuid() == 0 {
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: 65534}}
	}
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Wait() }) // by now, the end of the test's context has killed the command
	// This is more than a pipe holds, so the write returns only after the command has started to read.
	if _, err := in.Write(make([]byte, 2<<20)); err != nil {
		t.Fatal(err)
	}
	path := fmt.Sprintf("/proc/%d/limits", c.Process.Pid)
	if limits, err := os.ReadFile(path); err != nil || !regexp.MustCompile(`core file size +0 `).Match(limits) {
		t.Errorf("the limit on core files is not 0 (%v):\n%s", err, limits)
	}
	// In /proc, the files of a process that cannot be dumped belong to root.
	var file syscall.Stat_t
	if err := syscall.Stat(path, &file); err != nil || file.Uid != 0 || file.Gid != 0 {
		t.Errorf("%s belongs to %d:%d (%v), want root", path, file.Uid, file.Gid, err)
	}
}

// A command that handles a plaintext runs inside the test's process, and the heap is searched afterwards. It must hold
// no raw copy of the plaintext. One copy in Base64 may remain for each HTTP connection, in that connection's buffer.
func TestCommandsWipePlaintext(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	ready := startDev(t, "--regions", "2").ready()
	dir := t.TempDir()
	for i := range ready.Regions {
		ready.Regions[i].Endpoints = nil // use plain HTTP, because TLS would leave copies in more buffers
	}
	if err := ready.Write(filepath.Join(dir, "regions")); err != nil {
		t.Fatal(err)
	}
	args := func(line string) []string {
		return strings.Fields(strings.ReplaceAll(line+" --regions DIR/regions --region cn-local-1", "DIR", dir))
	}
	const encrypt = "encrypt alias/demo --in DIR/plain --out DIR/sealed"
	for line, connections := range map[string]int{
		encrypt: 1,
		"decrypt --in DIR/sealed --out DIR/plain":                     1,
		"datakey alias/demo --plaintext-out DIR/plain":                1,
		"reencrypt alias/demo --in DIR/sealed --to-region cn-local-2": 2,
	} {
		writeUnescaped(t, filepath.Join(dir, "plain"))
		if out, err := exec.Command(harness.Binary, args(encrypt)...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		memory := memoryAfter(t, args(line))
		plain, err := os.ReadFile(filepath.Join(dir, "plain"))
		if err != nil {
			t.Fatal(err)
		}
		raw := bytes.Count(memory, plain)
		encoded := bytes.Count(memory, base64.RawStdEncoding.AppendEncode(nil, plain))
		if raw > 0 || encoded > connections {
			t.Errorf("%s leaves %d copies of the plaintext and %d of its Base64, want none and at most %d",
				line, raw, encoded, connections)
		}
	}
}

// memoryAfter runs a command in this process, and returns the heap's contents afterwards.
func memoryAfter(t *testing.T, args []string) []byte {
	root := command.NewRoot()
	root.SetArgs(args)
	root.SetOut(io.Discard)
	runtime.GC() // so that there is less to search
	return leftover.HeapAfter(t, func() {
		if err := root.ExecuteContext(t.Context()); err != nil {
			t.Fatalf("%s: %v", args, err)
		}
	})
}

// writeUnescaped writes a file with a random plaintext whose Base64 needs no URL escaping. It leaves no copy of the
// plaintext in memory.
func writeUnescaped(t *testing.T, path string) {
	text := make([]byte, 200)
	defer clear(text)
	rand.Read(text)
	for i := range text {
		text[i] = 'a' + text[i]%26
	}
	plain, err := base64.StdEncoding.AppendDecode(nil, text)
	defer clear(plain)
	if err == nil {
		err = os.WriteFile(path, plain, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}
