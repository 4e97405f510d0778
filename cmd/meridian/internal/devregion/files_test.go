package devregion

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/transport"
	"meridian/cmd/meridian/internal/config"
)

func TestHostsOpenOnlyTheAPI(t *testing.T) {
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
