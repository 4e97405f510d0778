//go:build measure

package measure

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/tests/harness"
)

var (
	smallRegionKeys = flag.Int("administration.small", 100_000, "smaller number of keys in BenchmarkAdministration")
	largeRegionKeys = flag.Int("administration.large", 1_000_000, "larger number of keys in BenchmarkAdministration")
)

// BenchmarkAdministration fills a one-node region through the API. At two sizes, it measures the server's CPU for an
// operator's tasks, in this build and in the build of -other.binary, which gets a copy of the stopped node. It prints
// each figure as soon as it is known, and continues after a missed limit. Each size must be at least 50,000 keys,
// because a smaller backup may fit into the sockets' buffers, and then swells nothing.
//
//	go test -tags measure -run '^$' -bench Administration -benchtime 1x -timeout 0 ./cmd/meridian/tests/measure \
//		-other.binary OLD_BINARY
func BenchmarkAdministration(b *testing.B) {
	r := newLoadedRegion(b)
	var costs []lookupCosts
	for _, keys := range []int{*smallRegionKeys, *largeRegionKeys} {
		r.fill(keys)
		if *otherBinary != "" {
			r.withOtherBuild(func() { r.measureTasks() })
		}
		costs = append(costs, r.measureTasks())
	}
	b.ReportMetric(0, "ns/op")
	for name, ratio := range map[string]float64{
		"attach-large/small": costs[1].attach.Seconds() / costs[0].attach.Seconds(),
		"search-large/small": costs[1].search.Seconds() / costs[0].search.Seconds(),
	} {
		r.printf("%s: %.2f", name, ratio)
		b.ReportMetric(ratio, name)
		if ratio > 2 {
			b.Errorf("%s is %.2f; want at most 2", name, ratio)
		}
	}
}

// lookupCosts is the server's CPU for the tasks that concern one key.
type lookupCosts struct{ attach, search time.Duration }

// measureTasks starts the node, measures all tasks, and leaves the node stopped.
func (r *loadedRegion) measureTasks() (costs lookupCosts) {
	r.start(noBackgroundWork...)
	waitUntilIdleWithin(r.Regions, 10*time.Minute)
	costs.attach = r.measureCPU("policy attach of one key", func() time.Duration { return r.attach(oneKeyPolicy) })
	r.printf("policy attach of *: %v of CPU", r.attach(allKeysPolicy))
	console := &viewedRegion{regions: r.Regions, keys: r.ids}
	console.startConsole(r.b)
	costs.search = r.measureCPU("search for one id", func() time.Duration { return r.search(console) })
	r.stop("stop")
	r.measureSwollenSnapshot()
	return costs
}

// measureCPU repeats a task for -rounds rounds, or until it has cost three seconds. It returns the lowest cost, because
// the node's background work can exceed that of a small task.
func (r *loadedRegion) measureCPU(name string, task func() time.Duration) time.Duration {
	var costs []time.Duration
	var total time.Duration
	for len(costs) < *roundCount && total < 3*time.Second {
		cost := task()
		costs = append(costs, cost)
		total += cost
	}
	slices.Sort(costs)
	r.printf("%s: %v of CPU (lowest of %d, median %v)", name, costs[0], len(costs), costs[len(costs)/2])
	return costs[0]
}

// attach returns the server's CPU for `policy attach`, and detaches the policy again. If the command fails, as that of
// 0.8.0 does in a large region, it returns the CPU of the command's check without a deadline.
func (r *loadedRegion) attach(policy string) time.Duration {
	params := map[string]string{"UserName": loadedUser, "PolicyName": policy, "PolicyType": "Custom"}
	command := r.operator("policy", "attach", policy, loadedUser)
	before := r.cpu()
	output, err := command.CombinedOutput()
	used := r.cpu() - before
	if err == nil {
		r.callRAM(protocol.ActionDetachPolicyFromUser, params)
		return used
	}
	r.taskFailed("policy attach %s: %v: %s", policy, err, bytes.TrimSpace(output))
	waitUntilIdle(r.Regions)
	params["Change"] = "Attach"
	params["WithUses"] = "true"
	before = r.cpu()
	harness.MustMeridian[struct{}](r.b, r.root, protocol.ActionCheckPolicy, params)
	r.printf("the next figure is that of CheckPolicy alone")
	return r.cpu() - before
}

// search returns the server's CPU for the console's search for a key id. A write first keeps the node from reusing an
// earlier result.
func (r *loadedRegion) search(console *viewedRegion) time.Duration {
	r.write()
	before := r.cpu()
	response, err := console.browser.Get(console.home + "keys?alias=" + r.ids[0])
	r.must(err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	r.must(err)
	if !strings.Contains(string(page), tenantAlias(0)) {
		r.taskFailed("the console has not found %s", r.ids[0])
		waitUntilIdle(r.Regions)
	}
	return r.cpu() - before
}

// taskFailed prints a failure, which fails the benchmark unless it is the other build's.
func (r *loadedRegion) taskFailed(format string, args ...any) {
	r.printf("FAILED: "+format, args...)
	if !r.isOtherBuild() {
		r.b.Errorf(format, args...)
	}
}

// operator prepares a command of the running build.
func (r *loadedRegion) operator(args ...string) *exec.Cmd {
	return exec.CommandContext(r.b.Context(), r.Launcher.Binary, append(args, "--regions", r.RegionsFile())...)
}

func (r *loadedRegion) callRAM(action string, params map[string]string) {
	_, err := r.root.CallVersion(r.b.Context(), client.RAMVersion, action, params, nil)
	r.must(err)
}

// start starts the node with further settings, and prints its cost until the first Decrypt.
func (r *loadedRegion) start(settings ...string) (compacted bool) {
	compactions := r.countLogged("compacted the state file")
	common := r.Launcher.Args
	for _, s := range settings {
		r.Launcher.Args = append(slices.Clip(r.Launcher.Args), "--set", s)
	}
	began := time.Now()
	r.tenants.start(r.node)
	r.Launcher.Args = common
	harness.Must[struct{}](r.b, r.root, protocol.ActionDecrypt, map[string]string{"CiphertextBlob": r.ciphertext})
	used := r.cpu()
	took := time.Since(began)
	compacted = r.countLogged("compacted the state file") > compactions
	r.printf("start until the first Decrypt: %v of CPU in %v; compacted: %t; state.db %.0f MB",
		used, took, compacted, r.megabytes("state.db"))
	return compacted
}

// stop stops the node after a write, and prints the cost.
func (r *loadedRegion) stop(name string) {
	r.lastIndex = r.write()
	before := r.cpu() + r.cpuOfExitedChildren()
	began := time.Now()
	r.Stop(r.node)
	r.printf("%s: %v of CPU in %v", name, r.cpuOfExitedChildren()-before, time.Since(began))
}

func (r *loadedRegion) cpuOfExitedChildren() time.Duration {
	var usage syscall.Rusage
	r.must(syscall.Getrusage(syscall.RUSAGE_CHILDREN, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func (r *loadedRegion) countLogged(message string) int {
	log, err := os.ReadFile(r.node.LogFile)
	r.must(err)
	return bytes.Count(log, []byte(message))
}

// printf prints a line immediately. The log of a benchmark would appear only at its end, and truncated.
func (r *loadedRegion) printf(format string, args ...any) {
	build := "this"
	if r.isOtherBuild() {
		build = "other"
	}
	elapsed := time.Since(r.began).Seconds()
	fmt.Printf("%5.0f s, %d keys, %s build: %s\n", elapsed, len(r.ids), build, fmt.Sprintf(format, args...))
}
