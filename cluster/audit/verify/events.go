package verify

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"meridian/cluster/audit/auditlog"
)

// readEvent takes what a line says of the trail itself, or of a report. One that does not decode was not written by a node, which
// its hash tells.
func (r *reading) readEvent(l auditlog.Line) {
	var e struct {
		Cause, Why, Error    string
		After, Seen, Refused uint64
		Since                time.Time
	}
	switch at := (span{l.Number, l.Number}); {
	case l.Body.Is(auditlog.EventLost) && l.Body.Decode(&e) == nil:
		loss := Loss{e.Cause, e.After, e.Seen, e.Since, l.Time}
		r.lost = append(r.lost, loss)
		r.note(Lost, at, "%s", loss.text())
	case l.Body.Is(auditlog.EventResumed) && l.Body.Decode(&e) == nil:
		r.note(Resumed, at, "the disk took no lines from %s to %s, and %d were refused: %s", stamp(e.Since), stamp(l.Time), e.Refused, e.Error)
	case l.Body.Is(auditlog.EventBegan) && l.Stream.Kind == auditlog.Changes && l.Body.Decode(&e) == nil && e.Why != auditlog.BeganNew:
		r.note(Began, at, "the node began this chain at %s, for its last one lacked lines that it had signed (%s)", stamp(l.Time), e.Why)
	case len(r.Reports) > 0 && l.Stream.Kind == auditlog.Changes:
		if record, ok := RecordIn(l); ok && slices.Contains(r.Reports, record.Digest) {
			r.records = append(r.records, record)
		}
	}
}

func (l Loss) text() string {
	if l.Cause != auditlog.LostPower {
		return fmt.Sprintf("the write behind line %d was not whole at the start at %s; nothing of it had been answered", l.After, stamp(l.Until))
	}
	text := fmt.Sprintf("the host lost power: what was written behind line %d, between %s and %s, may be lost", l.After, stamp(l.Since), stamp(l.Until))
	if l.Seen > l.After {
		text += fmt.Sprintf("; what were %s surely is", span{l.After + 1, l.Seen})
	}
	return text
}

// RecordIn returns the record of a report, if a line is one.
func RecordIn(l auditlog.Line) (_ Record, ok bool) {
	var e struct {
		Action, Who, Outcome string
		Params               struct{ Digest string }
	}
	const action = "RecordReport"
	ok = l.Body.Is("ended") && bytes.Contains(l.Body, []byte(action)) && l.Body.Decode(&e) == nil && e.Action == action && e.Outcome == "OK"
	return Record{Digest: e.Params.Digest, Line: auditlog.ID(l.Stream, l.Number), Time: l.Time, Who: e.Who, number: l.Number}, ok
}
