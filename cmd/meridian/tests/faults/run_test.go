//go:build faults

package faults

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	verifier "meridian/cluster/audit/verify"
	"meridian/cmd/meridian/tests/link"
	"meridian/store/storetest/must"
)

// scenario describes a fault, and the checks that apply during it.
type scenario struct {
	name  string
	fault string   // a description of the fault, for the log
	pass  string   // a description of the guarantee, for the log
	set   []string // configuration of the servers
	// If steady is set, every cryptographic request to a healthy node must succeed.
	steady bool
	// If smooth is set, every cryptographic request must succeed for a client that fails over between nodes.
	smooth  bool
	load    sizes // the size of the load; if it is zero, the variable named "usual" applies
	nodes   int   // the number of nodes; 0 means three
	spare   int   // extra hosts that may join the region
	root    bool  // needs root
	tool    string
	apart   bool // runs in network and mount namespaces of its own
	untimed bool // waives the time limits of availability_test.go; set for scenarios that run concurrently
	// The field overlap is the minimum number of requests that must get a response while a fault is active. With fewer,
	// the load was too light to prove anything, and the scenario fails. The value is chosen low enough to be reached
	// even with the flag -faults.short.
	overlap int
	// distances, unless nil, separates the hosts from each other. The clients are near every host.
	distances link.Distances
	prepare   func(r *run) // called before the servers start
	run       func(r *run)
	after     func(r *run, verdict *verifier.Result) // called after the audit logs are checked
}

// run is the state of a running scenario.
type run struct {
	testing.TB
	region *region
	load   *load
	rand   *rand.Rand
	probes map[*host]*probe
	timed  bool // whether the time limits of availability_test.go apply

	namesSilent atomic.Bool // makes the name server of useNames ignore queries

	mu      sync.Mutex
	breaks  []breakage
	numbers map[string]string // the measurements of addResult, by name
	rounds  int

	// The remaining fields are for the check of the audit logs.
	gaps         []gap
	memberEvents []memberEvent
	syncsAlways  string // the member that has audit.sync=always, if any
	// splitCounters has the values of the test's counters on nodes that "meridian recover" has split off into a region
	// of their own. It is indexed by node id and then by key id, because each counter is kept in a key's description.
	splitCounters map[string]map[string]int64

	missing   int // requests whose audit records were lost, at times when the scenario allows such a loss
	recovered int // writes that got no response, but that a node logged as successful after its restart
}

// breakage is the period of one fault. The field nodes lists the affected nodes, and is nil if the fault affected only
// the network between them.
type breakage struct {
	name       string
	nodes      []*host
	start, end int64
}

// result summarizes one scenario.
type result struct {
	Scenario   string            `json:"scenario"`
	Passed     bool              `json:"passed"`
	Seed       uint64            `json:"seed"`
	Short      bool              `json:"short"`
	Seconds    int               `json:"seconds"`
	Rounds     int               `json:"rounds"`
	Requests   int               `json:"requests"`
	Writes     int               `json:"acknowledged_writes"`
	Overlapped int               `json:"overlapped"` // responses during a fault
	Trials     int               `json:"trials"`     // attempts to use a key right after a change to it was acknowledged
	Bounded    int               `json:"counter_reads"`
	Ordered    int               `json:"indexed_answers"`
	Contended  int               `json:"contended_writes"`
	Stale      int               `json:"stale"`
	Elsewhere  int               `json:"failed_elsewhere"` // cryptographic calls that failed on healthy nodes
	Unhandled  int               `json:"failed_roaming"`   // cryptographic calls that failed despite retries on other nodes
	Numbers    map[string]string `json:"numbers,omitempty"`
}

// TestFaults runs each scenario of scenarios_test.go as a subtest. The package comment lists the checks
// that they share.
func TestFaults(t *testing.T) {
	for _, s := range slices.Concat(scenarios, inSites) {
		t.Run(strings.ReplaceAll(s.name, " ", "-"), func(t *testing.T) { s.start(t) })
	}
	var all sync.WaitGroup // t.Parallel would limit the concurrent scenarios to the number of cores.
	for _, s := range sideBySide {
		s.untimed = true
		all.Go(func() { t.Run(strings.ReplaceAll(s.name, " ", "-"), s.start) })
	}
	all.Wait()
}

func (s scenario) start(t *testing.T) {
	if s.root && os.Getuid() != 0 {
		t.Skip("needs root")
	}
	if s.tool != "" && !isInstalled(s.tool) {
		t.Skipf("needs %s", s.tool)
	}
	if s.apart && os.Getenv(namespaced) == "" {
		s.startApart(t)
		return
	}
	began := time.Now()
	dir := t.TempDir()
	r := &run{
		TB: t, rand: rand.New(rand.NewPCG(*seed, 0)), probes: map[*host]*probe{}, numbers: map[string]string{},
		timed:  !s.untimed,
		region: layOut(t, dir, filepath.Join(dir, "data"), cmp.Or(s.nodes, 3), s.spare, s.set...),
	}
	t.Logf("seed %d", *seed)
	t.Logf("fault: %s", s.fault)
	t.Logf("guarantee: %s", s.pass)
	if s.distances != nil {
		r.region.links.spread(t, s.distances)
	}
	if s.prepare != nil {
		s.prepare(r)
	}
	r.region.start(r.region.nodes...)
	r.region.waitReady(r.region.nodes...)
	r.load = newLoad(t, r.region, *seed)
	if s.load == (sizes{}) {
		s.load = usual
	}
	var loadEnded int64
	func() {
		defer r.load.Stop()
		r.load.begin(s.load)
		r.prepareProbes()
		s.run(r)
		r.runLoadFor(300 * time.Millisecond)
		loadEnded = r.load.history.now()
	}()
	if r.timed {
		gap := longestWriteGap(r.load.history.all(), r.breaks, cmp.Or(s.nodes, 3), loadEnded)
		r.atMost("a write with a healthy majority", gap, majorityLimit)
	}
	r.readAll(r.load.history)
	res := r.checkHistory(s, time.Since(began))
	defer r.report(res)
	if verdict := r.checkAuditLogs(r.load.history.all()); s.after != nil {
		s.after(r, verdict)
	}
}

// rounds returns how often a scenario repeats its fault. With the flag -faults.short, that is inShort. Otherwise it is
// inLong multiplied by the flag -faults.share, but at least inShort.
func rounds(inShort, inLong int) int {
	if *short {
		return inShort
	}
	return max(inShort, int(float64(inLong)**share))
}

// withFault calls f, which must inject a fault and repair it. It records that the given nodes were broken during that
// period, so calls to them may fail. If the scenario has time limits, it then waits until all running nodes serve reads
// and writes again.
func (r *run) withFault(name string, nodes []*host, f func()) {
	b := breakage{name: name, nodes: nodes, start: r.load.history.now()}
	r.region.longestWait.Store(0)
	f()
	b.end = r.load.history.now()
	if r.timed {
		r.awaitRecovery(name, time.Duration(r.region.longestWait.Load()))
	}
	r.mu.Lock()
	r.breaks = append(r.breaks, b)
	r.rounds++
	r.mu.Unlock()
	var ids []string
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	r.load.history.note(note{b.start, b.end, name + " " + strings.Join(ids, " ")})
}

// atMost fails the run if a measured time exceeds its limit, unless -faults.safety is set.
func (r *run) atMost(what string, took, limit time.Duration) {
	r.Helper()
	if took > limit && !*safety {
		r.Errorf("%s took %v, want %v at most", what, took, limit)
	}
}

// runLoadFor sleeps while the background load keeps running.
func (r *run) runLoadFor(d time.Duration) { time.Sleep(d) }

// between returns a random duration in the given range.
func (r *run) between(least, most time.Duration) time.Duration {
	return least + time.Duration(r.rand.Int64N(int64(most-least)))
}

// addResult records a named measurement for the scenario's result.
func (r *run) addResult(name, format string, args ...any) {
	r.mu.Lock()
	r.numbers[name] = fmt.Sprintf(format, args...)
	r.mu.Unlock()
}

// readAll reads each of the test's counters on every node. The counters are numbers that the load writes to key
// descriptions. readAll records the reads in the given history, so that the function verify can detect a lost write.
func (r *run) readAll(into *history) {
	r.Helper()
	keys := map[string]bool{}
	for _, o := range r.load.history.all() {
		if o.Action == "UpdateKeyDescription" {
			keys[o.Object] = true
		}
	}
	c, err := newCaller("final", r.region.nodes, into, r.rand)
	r.must(err)
	defer c.close()
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		for _, n := range r.region.nodes {
			if o := r.load.readCounter(context.Background(), c, n, key); o.Outcome != done {
				r.Errorf("after the repair, DescribeKey of counter %s at %s: %s %s %s, want success",
					key, n.ID, o.Outcome, o.Code, o.Error)
			}
		}
	}
}

// checkHistory verifies the recorded requests, and returns the scenario's result.
func (r *run) checkHistory(s scenario, took time.Duration) result {
	r.Helper()
	ops := r.load.history.all()
	v := verify(ops)
	res := result{
		Scenario: s.name, Seed: *seed, Short: *short, Seconds: int(took.Seconds()), Rounds: r.rounds, Requests: len(ops),
		Trials: r.load.trials, Bounded: v.bounded, Ordered: v.ordered, Contended: v.contended,
		Stale: len(v.violations) + len(r.load.stale), Unhandled: r.load.retried, Numbers: r.numbers,
	}
	for _, text := range append(v.violations, r.load.stale...) {
		r.Error(text)
	}
	var elsewhere []string
	for _, o := range ops {
		if o.write() && o.Outcome == done {
			res.Writes++
		}
		at, overlapped := r.brokenDuring(&o)
		if overlapped && (o.Outcome == done || o.Outcome == refused) {
			res.Overlapped++
		}
		if strings.HasPrefix(o.Worker, "crypto-") && o.Outcome != done && !at {
			res.Elsewhere++
			elsewhere = append(elsewhere, fmt.Sprintf("%s at %s, which was not broken, at %v for %v: %s %s %s",
				o.Action, o.Node, time.Duration(o.Start), time.Duration(o.End-o.Start), o.Outcome, o.Code, o.Error))
		}
	}
	if s.steady && !*safety {
		for _, text := range elsewhere[:min(len(elsewhere), 20)] {
			r.Error(text)
		}
	}
	if s.smooth && !*safety {
		for _, text := range r.load.unhandled {
			r.Error(text)
		}
	}
	if *safety {
		s.overlap = min(s.overlap, 1)
	}
	if res.Overlapped < s.overlap {
		r.Errorf("too little load: %d responses overlapped the faults, want at least %d", res.Overlapped, s.overlap)
	}
	return res
}

// brokenDuring reports two things about the time during which a request ran: whether a fault affected the node that got
// the request, and whether any fault was active.
func (r *run) brokenDuring(o *op) (own, overlapped bool) {
	for _, b := range r.breaks {
		if o.Start >= b.end || o.End <= b.start {
			continue
		}
		overlapped = true
		for _, n := range b.nodes {
			own = own || n.ID == o.Node
		}
	}
	return own, overlapped
}

// report prints the result. If the scenario has failed, it also saves the history of requests to a file.
func (r *run) report(res result) {
	res.publish(r)
	if r.Failed() {
		path := filepath.Join(keepDir(r.Name()), "history.jsonl")
		if err := r.load.history.save(path); err != nil {
			r.Error(err)
		}
		r.Logf("the history is in %s; the same seed: -faults.seed %d", path, *seed)
	}
}

// publish prints a result and appends it to the file of results.
func (res result) publish(t testing.TB) {
	res.Passed = !t.Failed()
	line, err := json.Marshal(res)
	if err != nil {
		t.Error(err)
	}
	t.Logf("%s", line)
	if *results == "" {
		return
	}
	f, err := os.OpenFile(*results, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	must.OK(t, err)
	defer f.Close()
	if _, err := fmt.Fprintf(f, "%s\n", line); err != nil {
		t.Error(err)
	}
}
