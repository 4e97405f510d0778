//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"meridian/cmd/meridian/internal/target"
	"meridian/cmd/meridian/tests/harness"
)

var (
	handoverRequest = regexp.MustCompile(`(?i)x-acs-action: HandOverRegion\r`)
	linkRequest     = regexp.MustCompile(`(?i)x-acs-action: SyncKeys\r`)
)

// A handover transfers the ownership of keys and users from one region of a pair to the other. The variables oldHome
// and newHome are the old and the new owner. The test interrupts two handovers. The first stops before the old owner
// has begun its part, and can be cancelled. In the second, the link between the regions fails after the old owner has
// begun, and the command and all nodes are killed. The regions must finish this handover by themselves, and new changes
// must wait for it.
func TestInterruptedHandoverIsCancelledOrCompleted(t *testing.T) {
	t.Parallel()
	regions := harness.StartRegions(t, 2, 1)
	oldHome := regions.Layout.Regions[0]
	newHome := regions.Layout.Regions[1]
	var requests atomic.Int64
	var isCut, isRepaired atomic.Bool
	// The proxy interrupts both of the test's transfers of ownership (handovers). It stops the first by dropping the
	// second HandOverRegion request. It stops the second by cutting the link between the regions, as soon as the old
	// owner's status shows the phase "giving". The link stays cut until the test sets isRepaired.
	file := writeProxiedRegions(t, regions, func(_ context.Context, m harness.Message) bool {
		switch {
		case handoverRequest.Match(m.Text):
			return requests.Add(1) != 2
		case !linkRequest.Match(m.Text) || isRepaired.Load():
			return true
		case !isCut.Load():
			_, status := harness.TryGet(oldHome.Nodes[0].OpsURL() + "/status")
			isCut.CompareAndSwap(false, strings.Contains(status, `"giving"`))
		}
		return !isCut.Load()
	})
	command := func(line string) *exec.Cmd {
		c := exec.CommandContext(t.Context(), harness.Binary, append(strings.Fields(line), "--regions", file)...)
		c.Env = append(os.Environ(), target.DirVariable+"="+filepath.Dir(file))
		return c
	}
	run := func(line, want string) {
		t.Helper()
		if out, err := command(line).CombinedOutput(); !strings.Contains(string(out), want) {
			t.Fatalf("%s: %v: %s\nwant %q", line, err, out, want)
		}
	}
	// The function start runs a command in the background, and returns once the command has written its first message.
	start := func(line, want string) (*exec.Cmd, io.Reader) {
		t.Helper()
		c := command(line)
		pipe, err := c.StderrPipe()
		if err == nil {
			err = c.Start()
		}
		if err != nil {
			t.Fatal(err)
		}
		stderr := bufio.NewReader(pipe)
		if message, err := stderr.ReadString('\n'); !strings.Contains(message, want) {
			t.Fatalf("%s: %v: %s\nwant %q", line, err, message, want)
		}
		return c, stderr
	}
	key := harness.CreateKey(t, regions.Client(oldHome))
	run("region pair "+file, "either can be lost")
	run("user create app --allow encrypt --key "+key, "ACCESS_KEY_ID")
	handOver := "region handover --yes --reason test --to " + newHome.ID

	// The first handover fails halfway, and is cancelled. The key still belongs to the region that owned it before.
	run(handOver, "or with --cancel")
	run("region handover --cancel", "has cancelled the handover")
	run("key describe "+key, "home in "+oldHome.ID)

	// The second handover gets stuck, because the proxy cuts the link between the regions. It must still be in progress
	// after the command has been killed, and all nodes have been killed and restarted.
	killed, _ := start(handOver, "homes")
	if killed.Process.Kill() != nil || killed.Wait() == nil {
		t.Fatal("the command has ended before it was killed")
	}
	regions.Kill(regions.Layout.Nodes()...)
	regions.Start(regions.Layout.Nodes()...)
	regions.WaitReady(regions.Layout.Nodes()...)
	run("status", "a handover to "+newHome.ID+" is running")
	// Both commands below must wait until the link between the regions is repaired. The command "key create" then
	// succeeds. The command "user allow" fails, because the user now belongs to the other region (newHome), and can be
	// changed only there.
	change, messages := start("key create", "waiting for up to")
	allow, _ := start("user allow app --allow decrypt --key "+key, "waiting for up to")
	isRepaired.Store(true)
	out, err := io.ReadAll(messages)
	if err != nil || change.Wait() != nil {
		t.Fatalf("the change has failed: %v: %s", err, out)
	}
	if allow.Wait() == nil {
		t.Error("root of the old home region has changed a user that has moved")
	}
	run("user allow app --allow decrypt --key "+key+" --region "+newHome.ID, "Region: "+newHome.ID)
	run("key describe "+key+" --region "+newHome.ID, "home in "+newHome.ID)
}
