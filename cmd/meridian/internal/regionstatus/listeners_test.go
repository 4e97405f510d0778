package regionstatus

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
)

// Clients of a load balancer can fail over between paired regions only if the balancer polls /readyz/pair. Status warns
// if a node is configured to run behind a proxy, but no node has been polled for two minutes. It does not warn if some
// node is unreachable, or runs a release that does not report polls, because the balancer may be polling that node.
func TestStatusWarnsIfNoBalancerChecksAPairedRegion(t *testing.T) {
	type report = protocol.ListenerStatus
	unchecked := report{HasProxies: true, PairCheckAge: 2 * time.Minute}
	checked := report{HasProxies: true, PairCheckAge: 2*time.Minute - 1}
	direct := report{PairCheckAge: time.Hour}
	for name, tc := range map[string]struct {
		reports [3]report
		warns   bool
	}{
		"no node is checked":    {[3]report{unchecked, unchecked, unchecked}, true},
		"only one has proxies":  {[3]report{direct, unchecked, direct}, true},
		"one is checked or new": {[3]report{unchecked, unchecked, checked}, false},
		"one is starting":       {[3]report{unchecked, unchecked, {}}, false},
		"no proxies":            {[3]report{direct, direct, direct}, false},
	} {
		all := pairedMembers("leader")
		for i, m := range all {
			m.Status.Listeners = tc.reports[i]
		}
		view := statusFromFollower(all)
		text := screen(view) + view.CheckSummary(false)
		if strings.Contains(text, "/readyz/pair") != tc.warns || strings.Contains(text, "can be lost") == tc.warns {
			t.Errorf("%s: want a warning: %t, got\n%s", name, tc.warns, text)
		}
		if view.State != StateOK || !view.Pair.Ready {
			t.Errorf("%s: the state is %s, and the pair is ready: %t; want no change", name, view.State, view.Pair.Ready)
		}
		all[2].Status = nil
		if statusFromFollower(all).Pair.Unchecked {
			t.Errorf("%s: status warns although a node is unreachable, and may be the one that is checked", name)
		}
	}
}

// A queue of TLS handshakes causes a warning once it has lasted 10 s, whatever its length. Node a has the longer queue,
// but only node c's queue is old enough.
func TestStatusReportsALastingQueueOfHandshakes(t *testing.T) {
	all := pairedMembers("leader")
	all[0].Status.Listeners.Handshakes = protocol.HandshakeQueue{Waiting: 900, Age: 10*time.Second - 1}
	all[2].Status.Listeners.Handshakes = protocol.HandshakeQueue{Waiting: 70, Age: 10 * time.Second}
	view := statusFromFollower(all)
	const want = "c has had a queue of TLS handshakes for 10s, now of 70 connections"
	if view.State != StateOK || len(view.Problems) != 1 || !strings.HasPrefix(view.Problems[0].Text, want) {
		t.Errorf("got the state %s and the problems %v; want %s and %q", view.State, view.Problems, StateOK, want)
	}
}

// In two paired regions, each key or user can be changed only in the region that owns it. A write that is sent to the
// other region is "misdirected". After at least three such writes that span at least a minute, status suggests moving
// the ownership with "meridian handover". The warning ends when there has been no such write for over a minute, or for
// over twice their mean interval if that is longer.
func TestStatusWarnsWhileChangesAreMisdirected(t *testing.T) {
	// The function series builds one node's report on the writes that it has received for objects that the other region
	// owns. Its arguments are their number, and the ages in seconds of the first and the last.
	series := func(count int, first, last time.Duration) protocol.MisdirectedChanges {
		return protocol.MisdirectedChanges{Count: count, FirstAge: first * time.Second, LastAge: last * time.Second}
	}
	type reports = [3]protocol.MisdirectedChanges
	for name, tc := range map[string]struct {
		reports reports
		warns   bool
	}{
		"none":                  {reports{}, false},
		"one command":           {reports{series(500, 59, 0)}, false},
		"two mistakes":          {reports{series(2, 300, 0)}, false},
		"one on each node":      {reports{series(1, 60, 60), series(1, 30, 30), series(1, 0, 0)}, true},
		"a pause of a minute":   {reports{series(100, 200, 60)}, true},
		"healed":                {reports{series(100, 201, 61)}, false},
		"one every ten minutes": {reports{series(3, 1799, 599)}, true},
	} {
		all := pairedMembers("leader")
		for i, m := range all {
			m.Status.Listeners.Misdirected = tc.reports[i]
		}
		view := statusFromFollower(all)
		if text := view.CheckSummary(false); strings.Contains(text, "hand over") != tc.warns || view.State != StateOK {
			t.Errorf("%s: want the state ok, and a warning: %t; got %s", name, tc.warns, text)
		}
	}
}
