package devregion

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/membership/transport"
	"meridian/cmd/meridian/internal/config"
)

// Prepare creates root.key for a new region. If that file is deleted once a node has data, a second Prepare must not
// create another.
func TestOnlyANewRegionGetsARootKey(t *testing.T) {
	dir := t.TempDir()
	for _, isNew := range []bool{true, false} {
		l, err := Prepare(Options{Dir: dir, Regions: 1, Nodes: 2})
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		if err := os.Remove(filepath.Join(l.Regions[0].Dir, "root.key")); (err == nil) != isNew {
			t.Errorf("the region is new: %t; removing its root key: %v", isNew, err)
		}
		if err := os.WriteFile(filepath.Join(l.Nodes()[1].DataDir, "raft.db"), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// With the option Hosts, the HTTPS and HTTP listeners of the API accept remote connections, and the certificate covers
// the given host names. The cluster and ops listeners stay on loopback. Preparing the directory again without that
// option moves the API back to loopback.
func TestHostsOptionExposesOnlyTheAPIListeners(t *testing.T) {
	dir := t.TempDir() // each run reuses the files of the one before
	for _, hosts := range [][]string{nil, {"kms"}, {"kms", "192.0.2.1"}, nil} {
		l, err := Prepare(Options{Dir: dir, Regions: 1, Nodes: 1, Hosts: hosts})
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		loaded, err := config.Load(config.Options{File: l.Nodes()[0].ConfigFile})
		if err != nil {
			t.Fatal(err)
		}
		listen := loaded.Config.Listen
		for address, wantOpen := range map[string]bool{
			listen.API.Address: hosts != nil, listen.HTTP.Address: hosts != nil,
			listen.Cluster.Address: false, listen.Ops.Address: false,
		} {
			if open := !strings.HasPrefix(address, "127.0.0.1:"); open != wantOpen {
				t.Errorf("with the hosts %v, a listener has the address %s", hosts, address)
			}
		}
		if !slices.Equal(listen.Names, hosts) {
			t.Errorf("listen.names is %v, want %v", listen.Names, hosts)
		}
		pair, err := transport.LoadPair(listen.API.TLS.Cert, listen.API.TLS.Key)
		if err != nil {
			t.Fatal(err)
		}
		for _, host := range append(hosts, "localhost", "127.0.0.1") {
			if err := pair.Leaf.VerifyHostname(host); err != nil {
				t.Errorf("with the hosts %v: %v", hosts, err)
			}
		}
	}
}
