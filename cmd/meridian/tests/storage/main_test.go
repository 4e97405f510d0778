//go:build faults

// Package storage tests a region whose disks or network paths fail. The nodes are real processes with default settings,
// and each has its own network namespace and volume.
//
// Each subtest of TestSweep, called a cell, applies one fault to the leader, both followers or all nodes. It then kills
// the leader, restarts that node, and ends the fault. faults_test.go lists the faults and the guarantees under each.
// Every cell also checks that:
//
//   - A node that reports ready can decrypt. Otherwise /readyz fails within five seconds, and calls get a quick 503.
//   - /healthz, /status and /metrics respond promptly.
//   - "meridian status" agrees with real calls, and the region survives as many node failures as it claims to.
//   - An acknowledged DisableKey is in force on every node, and no acknowledged write is lost.
//   - The region heals without a command.
//
// The cells do not check /readyz/pair, which always fails in a region without a partner. pair_test.go checks it.
//
// The suite needs root, Linux 5.19, loop devices, nft and haproxy, and takes about ten minutes. A failed cell names a
// directory with its nodes' logs and the result of each call. This runs one cell, with a stall of 30 seconds instead of
// two minutes:
//
//	go test -tags faults ./cmd/meridian/tests/storage -run TestSweep/stalled/all -v -storage.stall 30s
package storage

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
)

var (
	stall = flag.Duration("storage.stall", 2*time.Minute, "how long syncs stall before the leader is killed; at least 30s")
	keep  = flag.String("storage.keep", filepath.Join(os.TempDir(), "meridian-storage"), "directory for the logs of failed tests")
)

// namespaced is set in the environment once the suite has its own network and mount namespaces.
const namespaced = "STORAGE_NAMESPACED"

func TestMain(m *testing.M) {
	flag.StringVar(&harness.Binary, "storage.binary", "", "the meridian binary; empty: built here")
	flag.Parse()
	if os.Getenv(namespaced) == "" {
		fmt.Fprintln(os.Stderr, "entering new namespaces:", enterNamespaces())
		os.Exit(1)
	}
	os.Exit(harness.Main(m))
}

// enterNamespaces starts this program again in new namespaces, with a bridge for the hosts and no route to the outside.
// It returns only if that fails.
func enterNamespaces() error {
	const script = `
		ip link set lo up
		ip link add switch address 02:00:00:00:00:01 type bridge
		ip address add 10.0.0.1/8 dev switch
		ip link set switch up
		exec "$0" "$@"`
	unshare, err := exec.LookPath("unshare")
	if err != nil {
		return err
	}
	args := append([]string{"unshare", "--net", "--mount", "sh", "-ec", script}, os.Args...)
	return syscall.Exec(unshare, args, append(os.Environ(), namespaced+"=1", "NO_PROXY=*"))
}

// run runs a command, which must succeed, and returns its output.
func run(t *testing.T, command ...string) string {
	t.Helper()
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", command, err, out)
	}
	return string(out)
}

// eventually repeats a check until it succeeds, and returns its last error after 90 seconds.
func eventually(check func() error) error {
	return harness.Poll(90*time.Second, 250*time.Millisecond, check)
}
