//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// tooMuch is more than any disk has free: a node that is to keep it has no room.
const tooMuch = "disk.min_free=1000000TiB"

// status runs `meridian status` as somebody who knows addresses of listen.ops
// alone.
func status(r *harness.Regions, args ...string) (out string, code int) {
	r.T.Helper()
	ctx, cancel := context.WithTimeout(r.T.Context(), clitest.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, harness.Binary, append([]string{"status"}, args...)...)
	cmd.Env = []string{"HOME=" + r.T.TempDir(), "XDG_RUNTIME_DIR=" + r.T.TempDir(), "MERIDIAN_DIR=" + r.T.TempDir()}
	text, err := cmd.Output()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) || ctx.Err() != nil {
		r.T.Fatalf("status %q: %v after %v at most", args, err, clitest.Timeout)
	}
	return string(text), cmd.ProcessState.ExitCode()
}

// checked waits until --check, asked through one node, ends with a code and has
// some texts on its line.
func checked(r *harness.Regions, through *devregion.Node, want int, parts ...string) {
	r.T.Helper()
	out := statusIs(r, want, parts, "--check", "--ops", through.OpsURL())
	if strings.Count(out, "\n") != 1 || !strings.HasSuffix(out, "\n") {
		r.T.Errorf("--check prints other than one line: %q", out)
	}
}

// shown is the same for the screen.
func shown(r *harness.Regions, through *devregion.Node, want int, parts ...string) {
	r.T.Helper()
	statusIs(r, want, parts, "--ops", through.OpsURL())
}

// statusIs waits until status ends with a code and prints some texts: on a busy
// machine a region may pass through other states first.
func statusIs(r *harness.Regions, want int, parts []string, args ...string) (out string) {
	r.T.Helper()
	var code int
	if !clitest.Eventually(func() bool {
		out, code = status(r, args...)
		return code == want && !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(out, part) })
	}) {
		r.T.Fatalf("status %q ends with %d, want %d and %q:\n%s", args, code, want, parts, out)
	}
	return out
}

// refused says whether a node answered 503.
func refused(err error) bool {
	var answer *client.Error
	return errors.As(err, &answer) && answer.Status == 503
}

func TestStatusOfNodesThatAreLost(t *testing.T) {
	t.Parallel()
	r := harness.StartRegions(t, 1, 3)
	region := r.Layout.Regions[0]
	leader := r.Leader(region)
	rest := harness.Others(region, leader)
	checked(r, leader, 0, "ok "+region.ID+": reads and crypto ok, writes ok, 1 more node may fail\n")
	shown(r, rest[0], 0, "3 voters   reads and crypto ok   writes ok   1 more node may fail\n", "unsealed on 3 of 3")

	// One that hangs takes connections and answers nothing.
	r.Running[rest[1]].Signal(syscall.SIGSTOP)
	checked(r, leader, 1, "reduced ", "on 2 of 3 nodes, writes ok, no more nodes may fail. "+rest[1].ID+" is not responding")
	if out, code := status(r, "--check", "--ops", rest[1].OpsURL()); code != 5 || !strings.Contains(out, "refused (unknown): none of the queried nodes responded") {
		t.Errorf("only a node that hangs is asked: %d %s", code, out)
	}
	r.Running[rest[1]].Signal(syscall.SIGCONT)
	checked(r, leader, 0)

	r.Kill(leader)
	checked(r, rest[0], 1, "no more nodes may fail. "+leader.ID+" is not responding (connection refused)")
	statusIs(r, 1, []string{"no more nodes may fail. " + leader.ID + " is not responding"},
		"--check", "--regions", r.RegionsFile())
	shown(r, rest[0], 0, "reads and crypto ok on 2 of 3 nodes   writes ok   no more nodes may fail\n")

	r.Kill(rest[1])
	checked(r, rest[0], 5, "refused ", "writes REJECTED", "no quorum: 1 of 3 voters responding (need 2)")
	shown(r, rest[0], 5, "reads or crypto REJECTED   writes REJECTED\n")
	if _, err := r.Client(region, rest[0]).Call(t.Context(), "ListKeys", nil, nil); !refused(err) {
		t.Errorf("a node without a majority answers: %v", err)
	}
}

func TestStatusOfDisksWithoutRoom(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and shorter tests reach the same concurrent code")
	}
	t.Parallel()
	r := harness.StartRegions(t, 1, 3)
	region := r.Layout.Regions[0]
	leader := r.Leader(region)
	c := r.Client(region)
	key := harness.CreateKey(t, c)
	fill := func(n *devregion.Node) {
		r.Stop(n)
		r.Launcher.Args = []string{"--set", tooMuch}
		r.Start(n)
		r.WaitReady(n)
	}
	rest := harness.Others(region, leader)
	fill(rest[0])
	checked(r, leader, 1, "reads and crypto ok, writes ok, no more nodes may fail before writes stop, 1 before reads do. "+rest[0].ID+" has a nearly full disk")
	if !clitest.Eventually(func() bool { _, err := c.Call(t.Context(), "CreateKey", nil, nil); return err == nil }) {
		t.Error("no key is made where a majority has room")
	}

	fill(rest[1])
	checked(r, leader, 5, "reads and crypto ok, writes REJECTED, 1 more node may fail before reads stop. writes are rejected: ")
	if _, err := c.Call(t.Context(), "CreateKey", nil, nil); !refused(err) {
		t.Errorf("a key is made where no majority has room: %v", err)
	}
	harness.Must[harness.CryptResponse](t, c, "Encrypt", map[string]string{"KeyId": key, "Plaintext": "aGVsbG8="})
}

func TestStatusOfSealedNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and shorter tests reach the same concurrent code")
	}
	t.Parallel()
	r := harness.StartRegions(t, 1, 3)
	region := r.Layout.Regions[0]
	leader := r.Leader(region)
	key := harness.CreateKey(t, r.Client(region))
	rootKey := filepath.Join(region.Dir, "root.key")
	if err := os.Rename(rootKey, rootKey+".away"); err != nil {
		t.Fatal(err)
	}
	rest := harness.Others(region, leader)
	r.Stop(rest[0])
	r.Start(rest[0])
	checked(r, leader, 1, rest[0].ID+" is sealed: ")

	r.Stop(rest[1], leader)
	r.Start(rest[1], leader)
	shown(r, leader, 5, "reads or crypto REJECTED   writes ok except for new keys", "unsealed on 0 of 3")
	if _, err := r.Client(region).Call(t.Context(), "Encrypt", map[string]string{"KeyId": key, "Plaintext": "aGVsbG8="}, nil); !refused(err) {
		t.Error("a sealed region encrypts")
	}

	// The API alone tells so, too, where its regions are named.
	out, code := status(r, "--output", "json", "--regions", r.RegionsFile())
	var view struct {
		Regions []struct {
			Source, Reads string
			Healthy       bool
			Nodes         []struct{ Refuses string }
		}
	}
	if err := json.Unmarshal([]byte(out), &view); err != nil {
		t.Fatal(err)
	}
	if got := view.Regions[0]; code != 5 || got.Source != "api" || got.Healthy || got.Reads != "none" || got.Nodes[0].Refuses != "sealed" {
		t.Errorf("through the API, with code %d: %s", code, out)
	}
}

// TestStatusOfARegionThatCannotBeMade starts a new region without its root key.
func TestStatusOfARegionThatCannotBeMade(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and shorter tests reach the same concurrent code")
	}
	t.Parallel()
	r := harness.PrepareRegions(t, 1, 1)
	node := r.Layout.Nodes()[0]
	rootKey := filepath.Join(r.Layout.Regions[0].Dir, "root.key")
	if err := os.Rename(rootKey, rootKey+".away"); err != nil {
		t.Fatal(err)
	}
	r.Start(node)
	why := "cannot create the region: wrapping the keyring under the root key: root key file " + rootKey + ": does not exist"
	shown(r, node, 5, "writes REJECTED", node.ID+" is forming: "+why)
	if code, text := r.Get(node, "/readyz"); code != 503 || !strings.Contains(text, why) {
		t.Errorf("/readyz answers %d %s; want code 503 and text to contain %q", code, text, why)
	}
	if out, code := status(r, "--regions", r.RegionsFile()); code != 5 || !strings.Contains(out, why) {
		t.Errorf(`through the API, with code %d: %s; want code 5 and out to contain %q`, code, out, why)
	}
	if err := os.Rename(rootKey+".away", rootKey); err != nil {
		t.Fatal(err)
	}
	checked(r, node, 0)
}
