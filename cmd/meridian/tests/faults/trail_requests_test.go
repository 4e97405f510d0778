//go:build faults

package faults

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
)

// judgeRequests looks for each request of the history in the trails. A write without an answer is known there by its reason.
func (r *run) judgeRequests(t *trails, ops []op, gaps []gap) {
	r.Helper()
	byReason, counters := map[string][]entry{}, map[string]int64{}
	for _, lines := range t.requests {
		byReason[lines[0].Reason] = lines
	}
	for _, o := range ops {
		if o.Action == "DescribeKey" && o.Outcome == done {
			counters[o.Object] = max(counters[o.Object], o.Value)
		}
	}
	// A node samples a user's rejected requests, but only after it has recorded a burst of them.
	sampling := t.countFailures() >= audit.SampleBurst
	var found, missing, recovered, wrong int
	for _, o := range ops {
		lines, err := t.requests[o.Request], error(nil)
		counters := counters
		if own, isSplit := r.splitCounters[o.Node]; isSplit {
			counters = own
		}
		switch {
		case o.Request != "" && len(lines) == 0 && o.mayLackLine():
			continue
		case o.Request != "" && len(lines) == 0 && o.User && o.Outcome == refused && sampling:
			continue
		case o.Request != "":
			err = cmp.Or(o.toldBy(lines), o.agreesWith(counters, lines))
		case o.Outcome == unknown:
			lines = byReason[o.Reason]
			err = o.agreesWith(counters, lines)
			if slices.ContainsFunc(lines, func(e entry) bool { return e.Recovered && e.Outcome == "OK" }) {
				recovered++
			}
		default:
			continue
		}
		switch {
		case err == nil:
			found += min(len(lines), 1)
		case len(only("ended", lines))+len(only("request", lines)) == 0 && r.inGap(&o, gaps):
			missing++
		case o.Request != "" && o.recoveredAsTold(lines) && r.inGap(&o, gaps):
			missing++
		default:
			if wrong++; wrong <= 20 {
				r.Errorf("%s %s of %s at %s at %v, %s %s %s: %v", o.Action, o.Request, o.Worker, o.Node, time.Duration(o.Start), o.Outcome, o.Code, o.Error, err)
			}
		}
	}
	if found == 0 {
		r.Error("no request was found in the trails")
	}
	r.Logf("trails: %d requests found, %d lost or removed, %d writes recovered as done", found, missing, recovered)
	r.missing, r.recovered = r.missing+missing, recovered
}

// countFailures returns the number of recorded requests that failed without a write.
func (t *trails) countFailures() int {
	failures := 0
	for _, lines := range t.requests {
		if lines[0].Event == "request" && lines[0].Outcome != "OK" {
			failures++
		}
	}
	return failures
}

// unrecorded reports whether the answer was that the trail can't be written. The line of the request may be written later.
func (o *op) unrecorded() bool {
	// Release 2e24710, which the upgrade test runs, says "audit trail".
	return o.Outcome == unavailable && (strings.Contains(o.Error, "audit log") || strings.Contains(o.Error, "audit trail"))
}

// mayLackLine is true of those too that may have been refused before their caller was known.
func (o *op) mayLackLine() bool {
	return o.unrecorded() || o.User && o.Outcome == unavailable ||
		slices.Contains([]string{"InvalidAccessKeyId.NotFound", "Forbidden.AccessKey", "SignatureDoesNotMatch"}, o.Code)
}

// toldBy wants the lines of a request to end with its answer.
func (o *op) toldBy(lines []entry) error {
	if o.unrecorded() {
		return nil
	}
	begun := len(only("begun", lines))
	if len(lines)-len(only("settled", lines)) != begun+1 || begun == 0 && o.write() && o.Outcome == done {
		return fmt.Errorf("its lines are %+v", lines)
	}
	last := lines[begun]
	if o.Outcome != done && o.Code == "" || o.Outcome == unknown { // only a part has arrived, or it says nothing
		return nil
	}
	return cmp.Or(same("action", last.Action, o.Action), same("outcome", last.Outcome, cmp.Or(o.Code, "OK")), same("recovered", last.Recovered, false))
}

// recoveredAsTold is for an answered write whose outcome was lost. The region's memory has other words for refusals.
func (o *op) recoveredAsTold(lines []entry) bool {
	ended := only("ended", lines)
	return len(ended) == 1 && ended[0].Recovered && (ended[0].Outcome == "OK") == (o.Outcome == done)
}

// agreesWith judges the lines of a write whose outcome its client does not know. Whether that of a counter was done, later reads show.
func (o *op) agreesWith(counters map[string]int64, lines []entry) error {
	if o.Outcome != unknown || o.Action != "UpdateKeyDescription" || o.Value == 0 {
		return nil
	}
	tookEffect := counters[o.Object] >= o.Value
	if tookEffect && len(only("begun", lines)) == 0 {
		return fmt.Errorf("it took effect, and its lines are %+v", lines)
	}
	for _, e := range append(only("ended", lines), only("settled", lines)...) {
		if e.Outcome != "unknown" && (e.Outcome == "OK") != tookEffect {
			return fmt.Errorf("its outcome is %s; it took effect: %v", e.Outcome, tookEffect)
		}
	}
	return nil
}

func (r *run) inGap(o *op, gaps []gap) bool {
	began := r.load.history.began
	start, end := began.Add(time.Duration(o.Start)), began.Add(time.Duration(o.End))
	return slices.ContainsFunc(gaps, func(g gap) bool {
		// A write that is refused before it has begun is a use.
		kind := g.kind == "" || g.kind == auditlog.Changes && o.write() || g.kind == auditlog.Uses && (!o.write() || o.Outcome != done)
		return g.member == o.Node && kind && !end.Before(g.from) && !start.After(g.until)
	})
}
