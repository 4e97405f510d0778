package devregion

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/cmd/meridian/internal/config"
)

func TestPrepareWritesAValidConfigurationForEachNode(t *testing.T) {
	l, err := Prepare(Options{Dir: filepath.Join(t.TempDir(), "new", "dir"), Regions: 2, Nodes: 3})
	if err != nil {
		t.Fatal(err)
	}
	if len(l.Nodes()) != 6 {
		t.Fatalf("%d nodes; want a layout of 6", len(l.Nodes()))
	}
	addresses := map[string]bool{}
	for _, r := range l.Regions {
		for _, n := range r.Nodes {
			c, err := config.Load(config.Options{File: n.ConfigFile})
			if err != nil {
				t.Fatalf("configuration of %s: %v", n.ID, err)
			}
			if got := c.Config.Node.Data; got != n.DataDir {
				t.Errorf("%s: the data directory is %s, want %s", n.ID, got, n.DataDir)
			}
			if got := c.Config.Region.ID; got != r.ID {
				t.Errorf("%s: the region is %s, want %s", n.ID, got, r.ID)
			}
			if got := len(c.Config.Bootstrap.Voters); got != 3 {
				t.Errorf("%s: got %d voters, want 3", n.ID, got)
			}
			if len(c.Config.Peers) != 1 || c.Config.Peers[0].Region == r.ID {
				t.Errorf("%s: got the peers %+v, want only the other region", n.ID, c.Config.Peers)
			}
			for _, a := range []string{n.API, n.Cluster, n.Ops, n.HTTP} {
				if addresses[a] {
					t.Errorf("address %s is used twice", a)
				}
				addresses[a] = true
			}
			for _, outside := range []string{n.ConfigFile, n.LogFile, r.CAFile, c.Config.Seal.Path, c.Config.Listen.API.TLS.Key} {
				if strings.HasPrefix(outside, n.DataDir+string(filepath.Separator)) {
					t.Errorf("%s is inside the data directory", outside)
				}
			}
		}
	}
}

func TestOnlyTheOwnerCanAccessThePreparedFiles(t *testing.T) {
	l, err := Prepare(Options{Dir: filepath.Join(t.TempDir(), "d"), Regions: 1, Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir(l.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		if perm := info.Mode().Perm(); perm&0o077 != 0 {
			t.Errorf("%s has mode %04o, want no access for the group or others", path, perm)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestPrepareReusesAnExistingDirectory(t *testing.T) {
	dir := t.TempDir()
	first, err := Prepare(Options{Dir: dir, Regions: 1, Nodes: 3})
	if err != nil {
		t.Fatal(err)
	}
	kept := map[string]string{}
	for _, name := range []string{"root.key", "ca.pem", "cn-local-1-n2.cluster.crt", "cn-local-1-n2.yaml"} {
		kept[name] = readFile(t, filepath.Join(first.Regions[0].Dir, name))
	}
	if _, err := Prepare(Options{Dir: dir, Regions: 1, Nodes: 3}); !errors.Is(err, ErrInUse) {
		t.Errorf("a directory in use: got %v, want ErrInUse", err)
	}
	first.Close()
	second, err := Prepare(Options{Dir: dir, Regions: 1, Nodes: 3})
	if err != nil {
		t.Fatal(err)
	}
	second.Close()
	if diff := cmp.Diff(first.Regions, second.Regions); diff != "" {
		t.Errorf("regions (-first +second):\n%s", diff)
	}
	for name, text := range kept {
		if readFile(t, filepath.Join(first.Regions[0].Dir, name)) != text {
			t.Errorf("%s has changed", name)
		}
	}
	for _, other := range []Options{{Regions: 2, Nodes: 3}, {Regions: 1, Nodes: 1}, {Regions: 1, Nodes: 3, Port: 9410}} {
		other.Dir = dir
		if _, err := Prepare(other); err == nil {
			t.Errorf("Prepare(%+v) reused a directory with 1 region of 3 nodes, want an error", other)
		}
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The test occupies port P, and asks for the four ports from P-1 on. The error must name port P.
func TestChoosePortsNamesThePortThatIsInUse(t *testing.T) {
	named := func(err error, port int) bool {
		return err != nil && strings.Contains(err.Error(), fmt.Sprintf("port %d is in use", port))
	}
	for tries := 1; ; tries++ {
		taken, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer taken.Close()
		port := taken.Addr().(*net.TCPAddr).Port
		_, _, err = ChoosePorts(port-1, 4)
		if named(err, port) {
			break
		}
		if !named(err, port-1) || tries == 100 { // retry only if another program happens to use the port below
			t.Fatalf("error is %v, want one that names port %d", err, port)
		}
	}
	if _, _, err := ChoosePorts(65534, 4); err == nil {
		t.Error("ports beyond 65535 were chosen")
	}
}

// A chosen port is reserved by binding the UDP port of the same number, so a second UDP bind must fail.
func TestChosenPortsAreDistinctAndReserved(t *testing.T) {
	ports, reserved, err := ChoosePorts(0, 24)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range ports {
		if held, err := net.ListenPacket("udp", loopback(p)); err == nil {
			held.Close()
			t.Errorf("port %d can be chosen again", p)
		}
	}
	reserved.Close()
	seen := map[int]bool{}
	for _, p := range ports {
		if seen[p] {
			t.Errorf("port %d was chosen twice", p)
		}
		if p < lowestFreePort || p >= highestFreePort {
			t.Errorf("got port %d, want one from %d to %d", p, lowestFreePort, highestFreePort-1)
		}
		seen[p] = true
	}
}
