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

	"meridian/cluster/clustertest/leftover"
	"meridian/cmd/meridian/internal/command"
	"meridian/cmd/meridian/tests/harness"
)

func TestVerbsDumpNoCore(t *testing.T) {
	c := exec.CommandContext(t.Context(), "sh", "-c", `ulimit -Sc "$(ulimit -Hc)" && exec "$0" config check --config /dev/stdin`, harness.Binary)
	if os.Getuid() == 0 { // with a group by which its files differ from root's
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: 65534}}
	}
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Wait() }) // killed by then
	// More than a pipe holds: afterwards the verb is at work.
	if _, err := in.Write(make([]byte, 2<<20)); err != nil {
		t.Fatal(err)
	}
	path := fmt.Sprintf("/proc/%d/limits", c.Process.Pid)
	if limits, err := os.ReadFile(path); err != nil || !regexp.MustCompile(`core file size +0 `).Match(limits) {
		t.Errorf("it may dump core: %v\n%s", err, limits)
	}
	// The files of an undumpable process are root's.
	var file syscall.Stat_t
	if err := syscall.Stat(path, &file); err != nil || file.Uid != 0 || file.Gid != 0 {
		t.Errorf("its memory is open to %d:%d, %v; want Uid = 0, Gid = 0 and no error", file.Uid, file.Gid, err)
	}
}

// Of a plaintext nothing is left but its Base64 in the buffer of each connection that carried it.
func TestVerbsWipePlaintext(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	ready, dir := startDev(t, "--regions", "2").ready(), t.TempDir()
	for i := range ready.Regions {
		ready.Regions[i].Endpoints = nil // TLS has more buffers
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
		if raw, text := bytes.Count(memory, plain), bytes.Count(memory, base64.RawStdEncoding.AppendEncode(nil, plain)); raw > 0 || text > connections {
			t.Errorf("%s leaves %d copies, and %d of the Base64; want raw = 0 and text <= %d",
				line, raw, text, connections)
		}
	}
}

// memoryAfter runs a verb in this process.
func memoryAfter(t *testing.T, args []string) []byte {
	root := command.NewRoot()
	root.SetArgs(args)
	root.SetOut(io.Discard)
	runtime.GC() // less to search
	return leftover.HeapAfter(t, func() {
		if err := root.ExecuteContext(t.Context()); err != nil {
			t.Fatalf("%s: %v", args, err)
		}
	})
}

// writeUnescaped writes a plaintext whose Base64 is the same in a form, and keeps no copy.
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
