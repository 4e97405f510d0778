//go:build faults

package storage

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"syscall"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/regionstatus"
	"meridian/cmd/meridian/tests/harness"
)

const (
	noticeLimit   = 5 * time.Second  // how long a node may take to report that it cannot serve
	promptLimit   = 3 * time.Second  // how long a 503, or a response of the ops listener, may take
	gapLimit      = 2 * time.Second  // the longest time without a successful Decrypt, if the fault allows no outage
	recoveryLimit = 30 * time.Second // how long a region may take to replace its leader
	healLimit     = 15 * time.Second // from the end of a fault until every node reads and writes
	steadyAfter   = 10 * time.Second // how long the region gets to settle after a change, before results are judged
)

// wantNone reports the violations of a rule as one error.
func wantNone[T any](l *load, problem string, violations []T) {
	l.t.Helper()
	if len(violations) > 0 {
		l.t.Errorf("%s (%d times), first at %v", problem, len(violations), violations[0])
	}
}

// reachedServer reports whether the node's process was running throughout the call, and accepted the connection.
func (c call) reachedServer() bool {
	return c.node.ranThroughout(c.period) && !errors.Is(c.err, syscall.ECONNREFUSED)
}

func (c call) isQuick503() bool {
	return harness.ErrorResponse(c.err).Status == http.StatusServiceUnavailable && c.length() <= promptLimit
}

// outages returns the periods from the first to the last of a node's consecutive Decrypt calls that failed.
func (l *load) outages(n *node) []period {
	var outages []period
	var failing bool
	for _, c := range l.find("Decrypt", since(l.began), n) {
		if failed(c) && failing {
			outages[len(outages)-1].end = c.start
		} else if failed(c) {
			outages = append(outages, period{c.start, c.start})
		}
		failing = failed(c)
	}
	return outages
}

// checkReadiness checks how a node behaves while it cannot decrypt. It must fail its readiness probe within
// noticeLimit, and from then on respond quickly with 503.
func (l *load) checkReadiness() {
	var unannounced, hung []call
	withoutQuick503 := map[string][]call{}
	for _, n := range l.nodes {
		for _, c := range slices.DeleteFunc(l.find("Decrypt", since(l.began), n), succeeded) {
			if c.reachedServer() && c.length() >= noticeLimit {
				hung = append(hung, c)
			}
			probes := l.find("/readyz", period{c.start.Add(-time.Second), c.end.Add(noticeLimit)}, n)
			if !slices.ContainsFunc(probes, failed) && !l.probeAwaitedRecovery(c, probes) {
				unannounced = append(unannounced, c)
			}
		}
		for _, outage := range l.outages(n) {
			for _, name := range append([]string{"Decrypt"}, readinessPaths...) {
				for _, c := range l.find(name, outage, n) {
					if c.start.Sub(outage.start) > noticeLimit && c.reachedServer() && !c.isQuick503() {
						withoutQuick503[name] = append(withoutQuick503[name], c)
					}
				}
			}
		}
	}
	wantNone(l, "a Decrypt got no response", hung)
	wantNone(l, "a node reported that it was ready, but did not decrypt", unannounced)
	for _, calls := range withoutQuick503 {
		wantNone(l, "a node that cannot serve gave no quick 503", calls)
	}
}

// probeAwaitedRecovery reports whether a readiness probe was right to succeed although a concurrent Decrypt failed.
// Both wait up to a second for a read lease, so the lease can arrive too late for the Decrypt but in time for the
// probe. That is assumed if the probe was still in flight when the Decrypt failed, and the next Decrypt succeeded.
func (l *load) probeAwaitedRecovery(decrypt call, probes []call) bool {
	wasWaiting := func(probe call) bool { return probe.contains(decrypt.end) }
	later := l.find("Decrypt", since(decrypt.end.Add(time.Nanosecond)), decrypt.node)
	return slices.ContainsFunc(probes, wasWaiting) && len(later) > 0 && succeeded(later[0])
}

func (l *load) checkHealthResponds() {
	for _, path := range healthPaths {
		var late []call
		for _, c := range l.find(path, since(l.began), l.nodes...) {
			responded := succeeded(c) || path == "/healthz" && c.isQuick503()
			if c.reachedServer() && (!responded || c.length() > promptLimit) {
				late = append(late, c)
			}
		}
		wantNone(l, "the ops listener did not respond promptly", late)
	}
}

// checkStatus compares each report of "meridian status" in a period with the results of real calls around that report.
// It skips a comparison if some of those calls succeeded and others failed. Also, no report may claim that the region
// can survive the loss of more than maxTolerance further nodes.
func (l *load) checkStatus(p period, maxTolerance int) {
	var compared bool
	wrong := map[string][]string{}
	for _, r := range l.reports.All() {
		around := period{r.start.Add(-steadyAfter), r.end.Add(promptLimit)}
		if !p.contains(around.start) || !p.contains(around.end) {
			continue
		}
		disagree := func(subject string) {
			wrong[subject] = append(wrong[subject], fmt.Sprintf("%v: %s", r.period, describe(r.status)))
		}
		compare := func(subject string, saysOK bool, calls []call) {
			works := slices.ContainsFunc(calls, succeeded)
			if works == slices.ContainsFunc(calls, failed) {
				return
			}
			compared = true
			if saysOK != works {
				disagree(subject)
			}
		}
		var serving []*node
		for _, n := range l.nodes {
			serves := slices.ContainsFunc(r.status.Nodes, func(s regionstatus.Node) bool {
				return s.ID == n.ID && s.NotServing == ""
			})
			compare("Decrypt on "+n.ID, serves, l.find("Decrypt", around, n))
			if serves {
				serving = append(serving, n)
			}
		}
		if r.status.Writes == "taken" {
			// The status report says that the region accepts writes. Compare that with the writes that started around
			// the time of the report, even if they finished much later.
			writes := l.find("CreateKey", period{around.start, p.end}, l.nodes...)
			writes = slices.DeleteFunc(writes, func(c call) bool { return c.start.After(around.end) })
			// A node's client may have started no write in that time, because it was stuck in one from before an
			// election. So also include each node's first write after the report began.
			writes = append(writes, l.firstWrites(period{r.start, p.end})...)
			compare("writes, which fail", true, writes)
		} else {
			compare("writes, which succeed", false, l.find("CreateKey", around, serving...))
		}
		if max(tolerance(r.status).Reads, tolerance(r.status).Writes) > maxTolerance {
			disagree("the failure tolerance")
		}
	}
	for subject, reports := range wrong {
		wantNone(l, "status is wrong about "+subject, reports)
	}
	stayedUp := slices.ContainsFunc(l.nodes, func(n *node) bool { return n.ranThroughout(p) })
	if !compared && stayedUp {
		l.t.Errorf("status gave no report in a steady state from %v", p)
	}
}

// firstWrites returns each node's first write that began and ended within a period.
func (l *load) firstWrites(p period) (first []call) {
	for _, n := range l.nodes {
		writes := l.find("CreateKey", p, n)
		if i := slices.IndexFunc(writes, func(c call) bool { return p.contains(c.start) }); i >= 0 {
			first = append(first, writes[i])
		}
	}
	return first
}

var namesFullDisk = regexp.MustCompile(`(?i)\b(full|space)\b`)

// checkDisables checks that some DisableKey calls succeeded, and that the others were rejected for lack of space.
func (l *load) checkDisables(p period) {
	calls := l.find("DisableKey", p, l.nodes...)
	if !slices.ContainsFunc(calls, succeeded) {
		l.t.Errorf("none of %d DisableKey calls succeeded", len(calls))
	}
	unclear := slices.DeleteFunc(calls, func(c call) bool {
		return succeeded(c) || namesFullDisk.MatchString(harness.ErrorResponse(c.err).Message)
	})
	wantNone(l, "DisableKey failed for another reason than lack of space", unclear)
}

func (l *load) checkNotStale(n *node, disabled key) {
	if n.decrypt(disabled) == nil {
		l.t.Errorf("%s decrypted with %s after DisableKey was acknowledged", n.ID, disabled.id)
	}
}

func (l *load) checkNothingLost() {
	var lost []string
	for _, n := range l.nodes {
		for _, id := range l.created.All() {
			if err := n.callOnKey("DescribeKey", id); err != nil {
				lost = append(lost, fmt.Sprintf("%s, created key %s: %v", n.ID, id, err))
			}
		}
		for _, k := range l.disabled.All() {
			if err := n.decrypt(k); harness.ErrorResponse(err).Code != client.CodeRejectedDisabled {
				lost = append(lost, fmt.Sprintf("%s, disabled key %s: %v", n.ID, k.id, err))
			}
		}
	}
	wantNone(l, "an acknowledged write is missing", lost)
}
