//go:build measure

package measure

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storepb"
)

// This file builds, saves and starts the regions of BenchmarkTenants.

var (
	tenantKeys = flag.Int("tenants.keys", 100_000, "number of keys in BenchmarkTenants")
	tenantDir  = flag.String("tenants.dir", "", "directory in which BenchmarkTenants keeps its states between runs")
)

const (
	tenantUsers = 1000
	// tenantPolicy is the policy of all users. Its %s stands for further actions.
	tenantPolicy = `{"Version":"1","Statement":[{"Effect":"Allow","Resource":"*",
		"Action":["kms:Encrypt","kms:Decrypt"%s]}]}`
)

// tenantSettings are those that docs/operations/sizing.md gives for a million keys, with fewer backups kept.
var tenantSettings = []string{
	"limits.keys=2000000", "limits.aliases=2000000", "limits.key_versions=10000000", "backups.keep=1",
}

// tenantAlias returns the alias of a tenant's key. It scrambles the tenant's number, so that the aliases are not
// created in sorted order.
func tenantAlias(tenant int) string {
	return fmt.Sprintf("alias/tenant-%08x", uint32(tenant)*2654435761)
}

// tenants is two running regions of one node each, with backups and the audit log on.
type tenants struct {
	*harness.Regions
	b             *testing.B
	keys          int
	home, partner *devregion.Region
}

// tenantStates is a directory of saved regions, which take long to build. Each saved state is a subdirectory named
// after its number of keys and its stage, such as "paired". The subdirectory appears only once it is complete.
type tenantStates struct{ dir string }

func (s tenantStates) path(keys int, stage string) string {
	return filepath.Join(s.dir, fmt.Sprint(keys, "-", stage))
}

func (s tenantStates) has(b *testing.B, keys int, stage string) bool {
	_, err := os.Stat(s.path(keys, stage))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.Fatal(err)
	}
	return err == nil
}

// prepare returns two stopped regions. Their data is a copy of the state that was saved under the name in the parameter
// stage. If that name is "", the regions are empty.
func (s tenantStates) prepare(b *testing.B, keys int, stage string, set ...string) *tenants {
	dir, err := os.MkdirTemp(s.dir, "running-")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if b.Failed() {
			b.Logf("the state remains in %s", dir)
			return
		}
		if err := os.RemoveAll(dir); err != nil {
			b.Error(err)
		}
	})
	if stage != "" {
		if err := os.CopyFS(dir, os.DirFS(s.path(keys, stage))); err != nil {
			b.Fatal(err)
		}
	}
	set = append(append(set, "backups.to="+filepath.Join(dir, "backups")), tenantSettings...)
	r := harness.PrepareRegionsIn(b, dir, 2, 1, set...)
	return &tenants{Regions: r, b: b, keys: keys, home: r.Layout.Regions[0], partner: r.Layout.Regions[1]}
}

// run starts both regions, and waits until they are idle.
func (t *tenants) run() *tenants {
	t.start(t.Layout.Nodes()...)
	t.awaitBackups()
	return t
}

// start starts nodes, and waits up to 20 minutes until they are ready, because a node may first compact a large state
// file.
func (t *tenants) start(nodes ...*devregion.Node) {
	t.Start(nodes...)
	ctx, cancel := context.WithTimeout(t.b.Context(), 20*time.Minute)
	defer cancel()
	for _, n := range nodes {
		if err := devregion.WaitReady(ctx, []*devregion.Process{t.Running[n]}); err != nil {
			t.b.Fatal(err)
		}
	}
}

// save stores the data of the stopped regions under the given name, unless a state with that name exists already. It
// first starts and stops the regions, so that each has a current backup.
func (s tenantStates) save(t *tenants, stage string) {
	if s.has(t.b, t.keys, stage) {
		return
	}
	outdated, err := filepath.Glob(filepath.Join(t.Layout.Dir, "backups", "*.backup"))
	for _, file := range outdated {
		err = errors.Join(err, os.Remove(file))
	}
	// With its backups removed, each region takes a new one as soon as it starts.
	t.run().Stop(t.Layout.Nodes()...)
	if err := errors.Join(err, os.Rename(t.Layout.Dir, s.path(t.keys, stage))); err != nil {
		t.b.Fatal(err)
	}
}

// unpaired prepares two regions that are not paired. The first has the keys and the users.
func (s tenantStates) unpaired(b *testing.B, keys int) *tenants {
	if !s.has(b, keys, "unpaired") {
		t := s.prepare(b, keys, "").run()
		t.addUsers(tenantUsers)
		t.addKeys()
		s.save(t, "unpaired")
	}
	return s.prepare(b, keys, "unpaired")
}

// paired prepares two regions like the method unpaired does, but makes them a pair.
func (s tenantStates) paired(b *testing.B, keys int) *tenants {
	if !s.has(b, keys, "paired") {
		t := s.unpaired(b, keys).run()
		pairRegions(t.Regions)
		t.Stop(t.Layout.Nodes()...)
		s.save(t, "paired")
	}
	return s.prepare(b, keys, "paired")
}

// addKeys stops the regions, and gives each tenant a key with two tags and an alias. It writes the state file directly,
// because a million keys take 40 minutes through the API.
func (t *tenants) addKeys() {
	t.Stop(t.Layout.Nodes()...)
	state := filepath.Join(t.home.Nodes[0].DataDir, "state.db")
	fillNamed(t.b, filepath.Join(t.home.Dir, "root.key"), state, t.keys, tenantNames{})
}

type tenantNames struct{}

func (tenantNames) Alias(tenant int) string { return tenantAlias(tenant) }

func (tenantNames) Tags(tenant int) []*storepb.Tag {
	return []*storepb.Tag{{Key: "plan", Value: fmt.Sprint("p", tenant%3)}, {Key: "tenant", Value: fmt.Sprint("t", tenant)}}
}

func (t *tenants) createKey(c *client.Client, tenant int) (id string, _ error) {
	tags := fmt.Sprintf(`[{"TagKey":"tenant","TagValue":"t%d"},{"TagKey":"plan","TagValue":"p%d"}]`, tenant, tenant%3)
	var created harness.KeyResponse
	_, err := c.Call(t.b.Context(), protocol.ActionCreateKey, map[string]string{"Tags": tags}, &created)
	return created.KeyMetadata.KeyId, err
}

// addUsers creates users who share the policy "use", each with an access key.
func (t *tenants) addUsers(count int) {
	c := t.Client(t.home)
	call := func(action string, params map[string]string) error {
		_, err := c.CallVersion(t.b.Context(), client.RAMVersion, action, params, nil)
		return err
	}
	policy := map[string]string{"PolicyName": "use", "PolicyDocument": fmt.Sprintf(tenantPolicy, "")}
	if err := call(protocol.ActionCreatePolicy, policy); err != nil {
		t.b.Fatal(err)
	}
	t.concurrently(count, func(i int) error {
		user := map[string]string{"UserName": fmt.Sprint("u", i)}
		attachment := map[string]string{"UserName": user["UserName"], "PolicyName": "use", "PolicyType": "Custom"}
		return errors.Join(
			call(protocol.ActionCreateUser, user),
			call(protocol.ActionAttachPolicyToUser, attachment),
			call(protocol.ActionCreateAccessKey, user),
		)
	})
}

// concurrently makes count calls with 100 callers.
func (t *tenants) concurrently(count int, call func(i int) error) {
	callers, ctx := errgroup.WithContext(t.b.Context())
	callers.SetLimit(100)
	for i := 0; i < count && ctx.Err() == nil; i++ {
		callers.Go(func() error { return call(i) })
	}
	if err := callers.Wait(); err != nil {
		t.b.Fatal(err)
	}
}

// nodeStatus returns the status of a region's node.
func (t *tenants) nodeStatus(region *devregion.Region) protocol.NodeStatus {
	_, body := t.Get(region.Nodes[0], "/status")
	var response struct {
		Status protocol.NodeStatus `json:"status"`
	}
	if err := json.Unmarshal([]byte(body), &response); err != nil {
		t.b.Fatal(err)
	}
	return response.Status
}

// awaitBackups waits until each region's newest backup has all key versions, and the regions are idle.
func (t *tenants) awaitBackups() {
	deadline := time.Now().Add(time.Hour)
	for _, region := range t.Layout.Regions {
		for {
			waitUntilIdleWithin(t.Regions, time.Until(deadline))
			s := t.nodeStatus(region).Backups
			if s.Error != "" || time.Now().After(deadline) {
				t.b.Fatalf("the backups of %s have the status %+v; want a complete backup", region.ID, s)
			}
			if s.Newest.File != "" && s.Unbacked == 0 && s.Busy.IsZero() {
				break
			}
		}
	}
}

// commandCost is the time, CPU and memory that a command used.
type commandCost struct {
	took        time.Duration
	cpu         time.Duration // of the command and all nodes
	nodeMemory  int64         // the highest anonymous memory of any node, in bytes
	ownMemory   int64         // the command's highest resident size, in bytes
	outputLines int
}

// command runs the binary against a region. It fails the benchmark unless the command succeeds.
func (t *tenants) command(region *devregion.Region, stdin string, args ...string) commandCost {
	c := exec.Command(harness.Binary, append(args, "--regions", t.RegionsFile(), "--region", region.ID)...)
	var lines lineCounter
	var stderr bytes.Buffer
	c.Stdin = strings.NewReader(stdin)
	c.Stdout = &lines
	c.Stderr = &stderr
	before := t.cpu()
	began := time.Now()
	if err := c.Start(); err != nil {
		t.b.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- c.Wait() }()
	var cost commandCost
	for {
		cost.ownMemory = max(cost.ownMemory, memoryOf(c.Process.Pid, "VmHWM"))
		cost.nodeMemory = max(cost.nodeMemory, t.nodeMemory())
		select {
		case <-time.After(20 * time.Millisecond):
		case err := <-done:
			if err != nil {
				t.b.Fatalf("%v: %v: %s", args, err, &stderr)
			}
			cost.took = time.Since(began)
			cost.cpu = t.cpu() - before + c.ProcessState.UserTime() + c.ProcessState.SystemTime()
			cost.outputLines = int(lines)
			return cost
		}
	}
}

// cpu returns the CPU time that the running nodes have used.
func (t *tenants) cpu() (used time.Duration) {
	for _, p := range t.Running {
		used += cpuOf(t.b, p.PID())
	}
	return used
}

// nodeMemory returns the highest anonymous memory of any running node, in bytes.
func (t *tenants) nodeMemory() (highest int64) {
	for _, p := range t.Running {
		highest = max(highest, anonymousMemory(p.PID()))
	}
	return highest
}

type lineCounter int

func (c *lineCounter) Write(p []byte) (int, error) {
	*c += lineCounter(bytes.Count(p, []byte("\n")))
	return len(p), nil
}

// encrypt encrypts a small secret with a tenant's key and context.
func (t *tenants) encrypt(c *client.Client, tenant int) error {
	_, err := c.Call(t.b.Context(), protocol.ActionEncrypt, map[string]string{
		"KeyId":             tenantAlias(tenant),
		"Plaintext":         "aGVsbG8=",
		"EncryptionContext": fmt.Sprintf(`{"tenant":"t%d"}`, tenant),
	}, nil)
	return err
}

// requireKeys fails the benchmark unless a region has every tenant's key.
func (t *tenants) requireKeys(region *devregion.Region) {
	listed := harness.Must[struct{ TotalCount int }](t.b, t.Client(region), protocol.ActionListKeys, nil)
	if listed.TotalCount != t.keys {
		t.b.Fatalf("%s has %d keys; want %d", region.ID, listed.TotalCount, t.keys)
	}
}
