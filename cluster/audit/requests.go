package audit

import (
	"time"

	"meridian/cluster/audit/auditlog"
)

// Describe takes from a record what its line needs of the request, which may be wiped then.
func (r *Recorder) Describe(record *Record) {
	if r == nil {
		return
	}
	event := EventRequest
	if record.Begun() {
		event = EventEnded
	}
	record.describe(event, r.digestKey())
}

// Conclude returns when the line of a record that was described is written. After an error the answer must not leave.
func (r *Recorder) Conclude(record *Record, outcome string, took time.Duration) error {
	switch {
	case r == nil:
		return nil
	case record.Begun():
		if record.Unknown {
			r.doubt(record)
		}
		return r.trail.Owe(auditlog.Changes, record.conclude(outcome, took))
	case record.Lasting && outcome == OutcomeOK:
		return r.trail.Write(auditlog.Changes, record.conclude(outcome, took))
	case record.Who == "":
		// A stranger is refused either way, and can't be told more by a line that is missing.
		if !r.samples.admit("", r.now()) || r.trail.Write(auditlog.Uses, record.conclude(outcome, took)) != nil {
			r.samples.count("", outcome)
		}
		return nil
	case record.Minor && !r.samples.admit(record.Who, r.now()):
		r.samples.count(record.Who, outcome)
		return nil
	}
	return r.trail.Write(auditlog.Uses, record.conclude(outcome, took))
}
