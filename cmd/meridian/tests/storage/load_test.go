//go:build faults

package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

type period struct{ start, end time.Time }

func since(start time.Time) period { return period{start, time.Now()} }

func (p period) length() time.Duration { return p.end.Sub(p.start) }

func (p period) contains(t time.Time) bool { return !t.Before(p.start) && !t.After(p.end) }

func (p period) String() string {
	return fmt.Sprintf("%s for %.1fs", p.start.UTC().Format("15:04:05.000"), p.length().Seconds())
}

// call is one finished request.
type call struct {
	period
	node *node
	name string // an action, or a path of the ops listener
	err  error
}

func (c call) String() string {
	return fmt.Sprintf("%v, %s on %s: error %v", c.period, c.name, c.node.ID, c.err)
}

func succeeded(c call) bool { return c.err == nil }

func failed(c call) bool { return c.err != nil }

// report is one run of "meridian status".
type report struct {
	period
	status regionStatus
}

var (
	readinessPaths = []string{"/readyz", "/readyz/pair"}
	healthPaths    = []string{"/healthz", "/status", "/metrics"}
)

// load calls every node of a region without retries, and records the results.
type load struct {
	*region
	*harness.Load
	log   *os.File
	began time.Time

	calls    harness.List[call]
	reports  harness.List[report]
	created  harness.List[string]
	disabled harness.List[key]
}

func startLoad(r *region, k key) *load {
	log, err := os.Create(filepath.Join(r.logs, "calls.log"))
	must.OK(r.t, err)
	r.t.Cleanup(func() { must.OK(r.t, log.Close()) })
	l := &load{region: r, Load: harness.NewLoad(r.t), log: log, began: time.Now()}
	for _, n := range r.nodes {
		l.Every(250*time.Millisecond, func() {
			l.record(n, "Decrypt", func() error { return n.decrypt(k) })
		})
		l.Every(time.Second, func() { l.createKey(n) })
		for _, path := range readinessPaths {
			l.Every(500*time.Millisecond, func() { l.probe(n, path) })
		}
		for _, path := range healthPaths {
			l.Every(2*time.Second, func() { l.probe(n, path) })
		}
	}
	l.Every(4*time.Second, l.recordStatus)
	return l
}

func (l *load) record(n *node, name string, request func() error) call {
	start := time.Now()
	err := request()
	c := call{since(start), n, name, err}
	l.calls.Add(c)
	fmt.Fprintln(l.log, c)
	return c
}

func (l *load) probe(n *node, path string) {
	l.record(n, path, func() error {
		_, err := n.get(path)
		return err
	})
}

func (l *load) createKey(n *node) {
	l.record(n, "CreateKey", func() error {
		id, err := n.write()
		if err == nil {
			l.created.Add(id)
		}
		return err
	})
}

func (l *load) recordStatus() {
	start := time.Now()
	s, err := l.status()
	fmt.Fprintf(l.log, "%v, status: %s, error %v\n", since(start), describe(s), err)
	if err == nil {
		l.reports.Add(report{since(start), s})
	}
}

// disableKeys makes each node disable one key per interval. Once a DisableKey has succeeded, no node may use that key.
func (l *load) disableKeys(keys <-chan key, interval time.Duration) {
	for _, n := range l.nodes {
		l.Every(interval, func() {
			k, ok := <-keys
			if !ok {
				return
			}
			c := l.record(n, "DisableKey", func() error { return n.callOnKey("DisableKey", k.id) })
			if failed(c) {
				return
			}
			l.disabled.Add(k)
			for _, reader := range l.nodes {
				l.Go(func() { l.checkNotStale(reader, k) })
			}
		})
		// Keep trying the latest disabled key, because a node may return to service later with a stale state.
		l.Every(time.Second, func() {
			if disabled := l.disabled.All(); len(disabled) > 0 {
				l.checkNotStale(n, disabled[len(disabled)-1])
			}
		})
	}
}

// find returns the calls with this name that ended within a period on any of the nodes, in the order of their ends.
func (l *load) find(name string, p period, nodes ...*node) []call {
	var found []call
	for _, c := range l.calls.All() {
		if c.name == name && p.contains(c.end) && slices.Contains(nodes, c.node) {
			found = append(found, c)
		}
	}
	slices.SortFunc(found, func(a, b call) int { return a.end.Compare(b.end) })
	return found
}

// longestGap returns the longest time within a period in which an action succeeded on no node.
func (l *load) longestGap(action string, p period) time.Duration {
	var gap time.Duration
	last := p.start
	for _, c := range slices.DeleteFunc(l.find(action, p, l.nodes...), failed) {
		gap = max(gap, c.end.Sub(last))
		last = c.end
	}
	return max(gap, p.end.Sub(last)).Round(100 * time.Millisecond)
}

// recovers reports whether an action succeeded in the period from event+steadyAfter to event+recoveryLimit. Earlier
// successes do not count, because they may rely on a read lease from before the event.
func (l *load) recovers(action string, event time.Time) bool {
	p := period{event.Add(steadyAfter), event.Add(recoveryLimit)}
	return slices.ContainsFunc(l.find(action, p, l.nodes...), succeeded)
}
