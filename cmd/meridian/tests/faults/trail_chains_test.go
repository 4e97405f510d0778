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

// gap is a time of which a node's trail need not have the lines, of one kind or of all.
type gap struct {
	member      string
	kind        auditlog.Kind
	from, until time.Time
}

// wentBack notes that a node's folder is as it was at some time.
func (r *run) wentBack(n *node, to time.Time) {
	r.gaps = append(r.gaps, gap{member: n.member, from: to, until: time.Now()})
}

// judgeTrails kills the servers once their trails are at rest, and compares those with what clients and operator have seen.
func (r *run) judgeTrails(ops []op) *verifier.Result {
	r.Helper()
	r.until(func() error {
		t, err := r.region.readTrails(auditlog.Changes)
		if err != nil {
			return err
		}
		return cmp.Or(t.allEnded(), r.formerNamed(t))
	})
	r.region.kill(those(r.region.hosts(), (*node).runs)...)
	t, err := r.region.readTrails(auditlog.Kinds[:]...)
	r.must(err)
	verdict, err := verifier.Dirs(r.Context(), r.region.trailFolders(), verifier.Options{})
	r.must(err)
	r.judgeVerdict(t, verdict)
	r.judgeDeeds(t)
	r.judgeRequests(t, ops, slices.Concat(r.gaps, r.gapsIn(verdict)))
	return verdict
}

// allEnded wants an outcome for each write of a node that runs, and never two.
func (t *trails) allEnded() error {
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

// formerNamed wants each chain to name the last checkpoint that a member holds of the changes of those that have ended before it.
// Of the host's own it says that it follows them.
func (r *run) formerNamed(t *trails) error {
	written := map[string]bool{}
	for _, c := range t.current {
		written[c.name] = true
	}
	members := those(r.region.nodes, func(n *node) bool { return t.current[n] != nil })
	for _, holder := range members {
		for _, last := range t.current[holder].held {
			if written[last.Stream.Chain] || last.Stream.Kind != auditlog.Changes || last.RemovalReason != "" {
				continue
			}
			for _, n := range members {
				c := t.current[n]
				own := slices.ContainsFunc(t.chains, func(o *chain) bool { return o.name == last.Stream.Chain && o.folder == c.folder })
				if auditlog.ChainStart(c.name).After(last.Time) && !c.names(last, own) {
					return fmt.Errorf("%s does not name %s, which %s holds; its own host's: %v", c.name, auditlog.RecordID(last.Stream, last.LastRecord), holder.member, own)
				}
			}
		}
	}
	return nil
}

// names reports whether a line has a checkpoint, or one after which only checkpoints were written.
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

// judgeVerdict wants all that was signed to be there, and no fault. Of a folder that has gone back verify has to say what it lacks.
func (r *run) judgeVerdict(t *trails, verdict *verifier.Result) {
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
		said := slices.ContainsFunc(verdict.Findings, func(f verifier.Finding) bool {
			return f.Stream == stream && slices.Contains([]verifier.Kind{verifier.Missing, verifier.Rehashed, verifier.Later, verifier.Absent}, f.Kind)
		})
		if !wentBack(stream) || !said {
			r.Errorf("%s lacks lines that were signed; verify says %v", stream, verdict.Findings)
		}
	}
}

func removedBy(verdict *verifier.Result, c auditlog.Checkpoint) bool {
	return slices.ContainsFunc(verdict.Streams, func(s verifier.StreamResult) bool {
		return s.Name == c.Stream.String() && s.Removed != nil && s.Removed.Last >= c.LastRecord
	})
}

// gapsIn are what verify reports as removed, or as lost with power. A node that syncs each line has no such excuse.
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

// deed is a step that the region has taken about a member.
type deed struct{ action, member string }

func (r *run) did(action string, n *node) { r.deeds = append(r.deeds, deed{action, n.member}) }

func (r *run) judgeDeeds(t *trails) {
	r.Helper()
	written := map[deed]bool{}
	for _, lines := range t.requests {
		written[deed{lines[0].Action, lines[0].Params.NodeId}] = true
	}
	for _, d := range r.deeds {
		if !written[d] {
			r.Errorf("no trail has %s of %s", d.action, d.member)
		}
	}
}
