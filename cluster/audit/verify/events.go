package verify

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"meridian/cluster/audit/auditlog"
)

// readEvent adds notes for the log's own events, and collects the records of the reports in Options.Reports. It ignores
// a record that does not decode: no node wrote it, and the hash check reveals that.
func (r *streamVerifier) readEvent(rec auditlog.Record) {
	var e struct {
		Cause, Why, Error    string
		After, Seen, Refused uint64
		Since                time.Time
	}
	at := recordRange{rec.Number, rec.Number}
	isChange := rec.Stream.Kind == auditlog.Changes
	switch {
	case rec.Body.IsEvent(auditlog.EventLost) && rec.Body.Decode(&e) == nil:
		loss := Loss{Cause: e.Cause, After: e.After, Seen: e.Seen, Since: e.Since, Until: rec.Time}
		r.lost = append(r.lost, loss)
		r.addNote(Lost, at, "%s", loss.describe())
	case rec.Body.IsEvent(auditlog.EventResumed) && rec.Body.Decode(&e) == nil:
		r.addNote(Resumed, at, "records could not be written to disk from %s to %s, and %d were rejected: %s",
			formatTime(e.Since), formatTime(rec.Time), e.Refused, e.Error)
	case rec.Body.IsEvent(auditlog.EventBegan) && isChange && rec.Body.Decode(&e) == nil && e.Why != auditlog.BeganNew:
		r.addNote(Began, at, "the node started this chain at %s, because its previous chain was missing records that "+
			"it had signed (%s)",
			formatTime(rec.Time), e.Why)
	case len(r.Reports) > 0 && isChange:
		if record, ok := ParseReportRecord(rec); ok && slices.Contains(r.Reports, record.Digest) {
			r.reportRecords = append(r.reportRecords, record)
		}
	}
}

func (l Loss) describe() string {
	if l.Cause != auditlog.LostPower {
		return fmt.Sprintf(
			"the write after record %d was found incomplete at startup at %s; "+
				"none of its requests had received a response",
			l.After, formatTime(l.Until))
	}
	text := fmt.Sprintf("the host lost power: records written after record %d, between %s and %s, may be lost",
		l.After, formatTime(l.Since), formatTime(l.Until))
	if l.Seen > l.After {
		text += fmt.Sprintf("; definitely lost: the original %s", recordRange{l.After + 1, l.Seen})
	}
	return text
}

// ParseReportRecord extracts the details of a successful RecordReport request. ok is false for any other record.
func ParseReportRecord(rec auditlog.Record) (_ ReportRecord, ok bool) {
	var e struct {
		Action, Who, Outcome string
		Params               struct{ Digest string }
	}
	const action = "RecordReport"
	// The byte search avoids decoding most records.
	ok = rec.Body.IsEvent("ended") && bytes.Contains(rec.Body, []byte(action)) &&
		rec.Body.Decode(&e) == nil && e.Action == action && e.Outcome == "OK"
	return ReportRecord{
		Digest:   e.Params.Digest,
		RecordID: auditlog.RecordID(rec.Stream, rec.Number),
		Time:     rec.Time,
		Who:      e.Who,
		number:   rec.Number,
	}, ok
}
