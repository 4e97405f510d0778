//go:build faults

package faults

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"meridian/cluster/audit/auditlog"
	verifier "meridian/cluster/audit/verify"
)

// gap is a period in which a node's audit log may lack records of the given kind, or of any kind if that field is
// empty.
type gap struct {
	member      string
	kind        auditlog.Kind
	from, until time.Time
}

// wentBack records that a node's data directory was replaced with a copy from the given time.
func (r *run) wentBack(n *host, to time.Time) {
	r.gaps = append(r.gaps, gap{member: n.member, from: to, until: time.Now()})
}

// checkAuditLogs waits until the audit logs are complete, kills the servers, and compares the logs with the requests of
// the clients and the operator.
func (r *run) checkAuditLogs(ops []op) *verifier.Result {
	r.Helper()
	r.retry(func() error {
		t, err := r.region.readAuditLogs(auditlog.Changes)
		if err != nil {
			return err
		}
		return cmp.Or(t.allEnded(), r.checkLinksToEarlierChains(t))
	})
	r.region.kill(filterNodes(r.region.hosts(), (*host).runs)...)
	t, err := r.region.readAuditLogs(auditlog.Kinds[:]...)
	r.must(err)
	verdict, err := verifier.Dirs(r.Context(), r.region.auditDirs(), verifier.Options{})
	r.must(err)
	r.checkVerifierResult(t, verdict)
	r.checkMemberEvents(t)
	r.checkRequestsRecorded(t, ops, slices.Concat(r.gaps, r.gapsIn(verdict)))
	return verdict
}

// allEnded checks the audit records of writes. A write that has a "begun" record must have at most one "ended" record,
// and exactly one if its node is running.
func (t *auditLogs) allEnded() error {
	running := map[string]bool{}
	for _, c := range t.current {
		running[c.folder] = true
	}
	for id, lines := range t.requests {
		if ended := len(only("ended", lines)); lines[0].Event == "begun" && (ended > 1 || ended == 0 && running[lines[0].chain.folder]) {
			return fmt.Errorf("%s %s has begun in %s, and ended %d times", lines[0].Action, id, lines[0].chain.name, ended)
		}
	}
	return nil
}

// checkLinksToEarlierChains checks that no node's audit log (a hash chain) could be removed unnoticed. Each chain that
// is now being written must refer to every chain that ended before it began, by quoting the last signed checkpoint of
// the ended chain's records of changes. The nodes store copies of each other's checkpoints, and the check finds the
// last ones there. If both chains are on the same host, the quote must be in a record with the event "follows".
func (r *run) checkLinksToEarlierChains(t *auditLogs) error {
	written := map[string]bool{}
	for _, c := range t.current {
		written[c.name] = true
	}
	members := filterNodes(r.region.nodes, func(n *host) bool { return t.current[n] != nil })
	for _, holder := range members {
		for _, last := range t.current[holder].held {
			if written[last.Stream.Chain] || last.Stream.Kind != auditlog.Changes || last.RemovalReason != "" {
				continue
			}
			for _, n := range members {
				c := t.current[n]
				own := slices.ContainsFunc(t.chains, func(o *chain) bool { return o.name == last.Stream.Chain && o.folder == c.folder })
				if auditlog.ChainStart(c.name).After(last.Time) && !c.names(last, own) {
					return fmt.Errorf("%s does not refer to %s, which %s holds (same host: %v)", c.name,
						auditlog.RecordID(last.Stream, last.LastRecord), holder.member, own)
				}
			}
		}
	}
	return nil
}

// names reports whether a record of this audit log quotes the given checkpoint of another audit log. Quoting an earlier
// checkpoint counts too, if only checkpoint records lie between the two. If the second argument is true, the quote must
// be in a record whose event is "follows".
func (c *chain) names(last auditlog.Checkpoint, follows bool) bool {
	for note, event := range c.notes {
		if !strings.HasPrefix(note, last.Stream.String()) || follows && event != auditlog.EventFollows {
			continue
		}
		if named, err := auditlog.ParseCheckpoint(note); err == nil && named.LastSubstantive >= last.LastSubstantive {
			return true
		}
	}
	return false
}

// checkVerifierResult checks that the audit logs verify, and contain every signed record. A rolled-back node may lack
// records, but the verifier must then report that.
func (r *run) checkVerifierResult(t *auditLogs, verdict *verifier.Result) {
	r.Helper()
	wentBack := func(stream string) bool {
		s, _ := auditlog.ParseStream(stream)
		return slices.ContainsFunc(r.gaps, func(g gap) bool { return g.member == auditlog.NodeOf(s.Chain) })
	}
	for _, f := range verdict.Findings {
		if (f.Fault || f.Kind == verifier.Began) && !wentBack(f.Stream) {
			r.Errorf("verifying the audit log found %s; "+
				"want no fault and no new chain, except on a node whose disk was rolled back", f)
		}
	}
	lacking := map[string]bool{}
	for _, c := range t.chains {
		for _, signed := range c.held {
			if !t.hashes[signed.Hash] && signed.RemovalReason == "" && !removedBy(verdict, signed) {
				lacking[signed.Stream.String()] = true
			}
		}
	}
	for _, stream := range slices.Sorted(maps.Keys(lacking)) {
		output := slices.ContainsFunc(verdict.Findings, func(f verifier.Finding) bool {
			return f.Stream == stream && slices.Contains([]verifier.Kind{verifier.Missing, verifier.Rehashed,
				verifier.Later, verifier.Absent}, f.Kind)
		})
		if !wentBack(stream) || !output {
			r.Errorf("%s lacks signed records; the verifier found %v", stream, verdict.Findings)
		}
	}
}

func removedBy(verdict *verifier.Result, c auditlog.Checkpoint) bool {
	return slices.ContainsFunc(verdict.Streams, func(s verifier.StreamResult) bool {
		return s.Name == c.Stream.String() && s.Removed != nil && s.Removed.Last >= c.LastRecord
	})
}

// gapsIn returns the periods whose audit records the verifier reports as removed, or as lost in a power failure. It
// leaves out such losses on the node with audit.sync=always, because that node must not lose records.
func (r *run) gapsIn(verdict *verifier.Result) (gaps []gap) {
	for _, s := range verdict.Streams {
		stream, _ := auditlog.ParseStream(s.Name)
		member := auditlog.NodeOf(stream.Chain)
		if s.Removed != nil {
			gaps = append(gaps, gap{member, stream.Kind, time.Time{}, s.Removed.Until.Add(time.Microsecond)})
		}
		for _, l := range s.Lost {
			if l.Cause == auditlog.LostPower && member != r.syncsAlways {
				gaps = append(gaps, gap{member, stream.Kind, l.Since, l.Until})
			}
		}
	}
	return gaps
}

// memberEvent is a membership change that must appear in the audit log.
type memberEvent struct{ action, member string }

func (r *run) expectAuditRecord(action string, n *host) {
	r.memberEvents = append(r.memberEvents, memberEvent{action, n.member})
}

func (r *run) checkMemberEvents(t *auditLogs) {
	r.Helper()
	written := map[memberEvent]bool{}
	for _, lines := range t.requests {
		written[memberEvent{lines[0].Action, lines[0].Params.NodeId}] = true
	}
	for _, d := range r.memberEvents {
		if !written[d] {
			r.Errorf("no audit log records %s of %s", d.action, d.member)
		}
	}
}
