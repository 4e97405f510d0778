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

// checkRequestsRecorded looks up each of the clients' requests in the audit logs. A write that got no response has no
// known request id, so it is found by its unique Reason parameter.
func (r *run) checkRequestsRecorded(t *auditLogs, ops []op, gaps []gap) {
	r.Helper()
	byReason := map[string][]entry{}
	counters := map[string]int64{}
	for _, lines := range t.requests {
		byReason[lines[0].Reason] = lines
	}
	for _, o := range ops {
		if o.Action == "DescribeKey" && o.Outcome == done {
			counters[o.Object] = max(counters[o.Object], o.Value)
		}
	}
	// After a burst of rejected requests from a user, a node records only a sample of them. Only then may a
	// rejection lack its record.
	sampling := t.countFailures() >= audit.SampleBurst
	var found, missing, recovered, wrong int
	for _, o := range ops {
		lines := t.requests[o.Request]
		var err error
		counters := counters
		if own, isSplit := r.splitCounters[o.Node]; isSplit {
			counters = own
		}
		switch {
		case o.Request != "" && len(lines) == 0 && o.mayLackRecord():
			continue
		case o.Request != "" && len(lines) == 0 && o.User && o.Outcome == refused && sampling:
			continue
		case o.Request != "":
			err = cmp.Or(o.checkRecords(lines), o.agreesWith(counters, lines))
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
		case o.Request != "" && o.matchesRecoveredRecord(lines) && r.inGap(&o, gaps):
			missing++
		default:
			wrong++
			if wrong <= 20 {
				r.Errorf("%s %s of %s at %s at %v, %s %s %s: %v", o.Action, o.Request, o.Worker, o.Node,
					time.Duration(o.Start), o.Outcome, o.Code, o.Error, err)
			}
		}
	}
	if found == 0 {
		r.Error("no request was found in the audit logs")
	}
	r.Logf("trails: %d requests found, %d lost or removed, %d writes recovered as done", found, missing, recovered)
	r.missing = r.missing + missing
	r.recovered = recovered
}

// countFailures returns the number of requests that the audit logs show as failed before any write began.
func (t *auditLogs) countFailures() int {
	failures := 0
	for _, lines := range t.requests {
		if lines[0].Event == "request" && lines[0].Outcome != "OK" {
			failures++
		}
	}
	return failures
}

// unrecorded reports whether the request failed because the audit log was not writable. The request's audit record may
// still appear later.
func (o *op) unrecorded() bool {
	return o.Outcome == unavailable && strings.Contains(o.Error, "audit log")
}

// mayLackRecord reports whether a request may have no audit record, such as one rejected before authentication.
func (o *op) mayLackRecord() bool {
	return o.unrecorded() || o.User && o.Outcome == unavailable ||
		slices.Contains([]string{"InvalidAccessKeyId.NotFound", "Forbidden.AccessKey", "SignatureDoesNotMatch"}, o.Code)
}

// checkRecords checks that a request's audit records end with the outcome that the client saw.
func (o *op) checkRecords(lines []entry) error {
	if o.unrecorded() {
		return nil
	}
	begun := len(only("begun", lines))
	if len(lines)-len(only("settled", lines)) != begun+1 || begun == 0 && o.write() && o.Outcome == done {
		return fmt.Errorf("unexpected audit records: %+v", lines)
	}
	last := lines[begun]
	if o.Outcome != done && o.Code == "" || o.Outcome == unknown { // The client saw no definite outcome.
		return nil
	}
	return cmp.Or(checkEqual("action", last.Action, o.Action), checkEqual("outcome", last.Outcome, cmp.Or(o.Code, "OK")),
		checkEqual("recovered", last.Recovered, false))
}

// matchesRecoveredRecord reports whether the audit log recorded a write's outcome only after a restart, and that
// outcome matches the response. It compares only success and failure, because such a record does not use the API's
// error codes.
func (o *op) matchesRecoveredRecord(lines []entry) bool {
	ended := only("ended", lines)
	return len(ended) == 1 && ended[0].Recovered && (ended[0].Outcome == "OK") == (o.Outcome == done)
}

// agreesWith checks that the audit records of a write agree with whether it took effect. It checks only writes whose
// outcome the client never learned. Each such write stores an increasing number in a key's description. So it took
// effect if the highest number read from that key, which the map counters gives, is at least its own.
func (o *op) agreesWith(counters map[string]int64, lines []entry) error {
	if o.Outcome != unknown || o.Action != "UpdateKeyDescription" || o.Value == 0 {
		return nil
	}
	tookEffect := counters[o.Object] >= o.Value
	if tookEffect && len(only("begun", lines)) == 0 {
		return fmt.Errorf("the write took effect, but its start is not recorded: %+v", lines)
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
		// A node has two audit logs: Changes for writes, and Uses for other requests. A write that is rejected before it
		// begins is recorded in Uses.
		kind := g.kind == "" || g.kind == auditlog.Changes && o.write() || g.kind == auditlog.Uses && (!o.write() || o.Outcome != done)
		return g.member == o.Node && kind && !end.Before(g.from) && !start.After(g.until)
	})
}
