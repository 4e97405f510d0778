package harness

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/crypto"
	"meridian/store/durable"
	"meridian/store/seal"
	"meridian/store/storetest/must"
)

// providerScript "encrypts" a node key with Base64 and ROT13, and appends every key that it is given to the file
// "keys". Two files control decryption. If "hold" contains a path, decryption hangs for as long as that path exists. If
// "garbage" exists, decryption returns random bytes.
const providerScript = `#!/bin/sh
cd "$(dirname "$0")" || exit
if [ "$1" = encrypt ]; then
  tee -a keys | base64 | tr A-Za-z N-ZA-Mn-za-m
  exit
fi
while [ -e "$(cat hold 2>/dev/null)" ]; do
  : >held
  sleep 0.05
done
if [ -e garbage ]; then
  head -c 32 /dev/urandom
else
  tr A-Za-z N-ZA-Mn-za-m | base64 -d
fi
`

// Provider is a fake of the external command that encrypts and decrypts one node's key file (seal.type=command). A test
// can make it hang or return garbage.
type Provider struct {
	NodeKey string // the path of the node's key
	t       testing.TB
	dir     string
}

func newProvider(t testing.TB, nodeKey string) *Provider {
	p := &Provider{NodeKey: nodeKey, t: t, dir: t.TempDir()}
	must.OK(p.t, os.WriteFile(p.path("provider"), []byte(providerScript), 0o700))
	return p
}

func (p *Provider) path(name string) string { return filepath.Join(p.dir, name) }

func (p *Provider) settings() []string {
	return []string{
		"seal.type=command",
		"seal.node_key=" + p.NodeKey,
		"seal.command.encrypt=[sh, " + p.path("provider") + ", encrypt]",
		"seal.command.decrypt=[sh, " + p.path("provider") + ", decrypt]",
	}
}

// HoldWhile makes decryption hang while a file exists. A node reads each key file back after writing it, so the path
// selects the point at which the node stops.
func (p *Provider) HoldWhile(path string) {
	p.t.Helper()
	must.OK(p.t, os.RemoveAll(p.path("held")))
	must.OK(p.t, durable.WriteFile(p.path("hold"), []byte(path), 0o600)) // a hanging call must never see an empty file
}

// WaitHeld waits until a call has started to hang since HoldWhile.
func (p *Provider) WaitHeld() {
	p.t.Helper()
	isHeld := func() bool {
		_, err := os.Stat(p.path("held"))
		return err == nil
	}
	if !clitest.Eventually(isHeld) {
		p.t.Fatalf("the provider of %s is not called", p.NodeKey)
	}
}

// ReturnGarbage makes decryption return random bytes, also in a call that is hanging.
func (p *Provider) ReturnGarbage() {
	p.t.Helper()
	must.OK(p.t, os.WriteFile(p.path("garbage"), nil, 0o600))
	must.OK(p.t, os.RemoveAll(p.path("hold")))
}

// Repair undoes HoldWhile and ReturnGarbage.
func (p *Provider) Repair() {
	p.t.Helper()
	must.OK(p.t, errors.Join(os.RemoveAll(p.path("hold")), os.RemoveAll(p.path("garbage"))))
}

// Keys returns every key that the provider has been asked to encrypt.
func (p *Provider) Keys() [][]byte {
	p.t.Helper()
	all, err := os.ReadFile(p.path("keys"))
	if !errors.Is(err, fs.ErrNotExist) {
		must.OK(p.t, err)
	}
	return slices.Collect(slices.Chunk(all, crypto.KeyBytes))
}

// CurrentKey returns the key in the node's key file, as a thief who can use the provider would get it.
func (p *Provider) CurrentKey() *seal.NodeKey {
	p.t.Helper()
	key := seal.NewNodeKey(p.NodeKey, unscrambler{p})
	must.OK(p.t, key.Load(p.t.Context()))
	p.t.Cleanup(func() { must.OK(p.t, key.Close()) })
	return key
}

// unscrambler is a seal.Protector that only decrypts.
type unscrambler struct{ p *Provider }

func (unscrambler) Name() string { return "command" }

func (unscrambler) Protect(context.Context, crypto.Secret) ([]byte, error) {
	return nil, errors.ErrUnsupported
}

func (u unscrambler) Unprotect(ctx context.Context, protected []byte) (crypto.Secret, error) {
	c := exec.CommandContext(ctx, "sh", u.p.path("provider"), "decrypt")
	c.Stdin = bytes.NewReader(protected)
	return c.Output()
}
