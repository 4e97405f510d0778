//go:build faults

// Package keyring checks key holders, the rotation of the keyring and erasure on real server processes.
//
// The keyring holds the KEKs that wrap a region's secrets. A key holder is a key that opens the keyring: a node's own
// key, a recovery key, or a root key that the nodes share. Erasure means that a destroyed key's material can no longer
// be recovered from old files.
//
// The region has three nodes and no shared root key. Clients at every node encrypt, decrypt, create keys and versions,
// import material, and create and use access keys, without retries. No call may fail on a node that was not killed. At
// the end all nodes restart, because a node keeps retired KEKs in memory for a minute. Then every ciphertext must
// decrypt, and every access key must work.
//
// A kill at the wrong step fails the test. The suite controls the timing as follows:
//
//   - It holds a rotation at its first or last step by blocking the external command that decrypts a node's key. For
//     the steps in between, it watches the leader's log and the rotation's progress.
//   - strace kills restores, and nodes that are writing a backup. The latter needs root.
//   - It pauses the leader to make two proposals overlap.
//   - The erasure tests first run their nodes in one process, on a clock that is eleven days behind, so that a key's
//     waiting periods can pass.
//
// With a node's certificate, the suite also sends forged keyrings, and delayed writes that were wrapped with an old KEK.
// A real node rewraps and retries such a write. That happens here only by chance, so cluster/node/internal/simulation
// tests it.
package keyring

import (
	"flag"
	"os"
	"testing"

	"meridian/cmd/meridian/tests/harness"
)

var prebuilt = flag.String("keyring.binary", "", "a prebuilt server to test")

func TestMain(m *testing.M) {
	flag.Parse()
	harness.Binary = *prebuilt
	os.Exit(harness.Main(m))
}
