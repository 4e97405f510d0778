package audit

import (
	"strings"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
)

// Encode copies the request's details into the record's own buffer. After that, the request may be wiped, and details
// that are added later do not appear in the record.
func (r *Recorder) Encode(record *PendingRecord) {
	if r == nil {
		return
	}
	event := auditsearch.EventRequest
	if record.HasCommand() {
		event = auditsearch.EventEnded
	}
	record.encode(event, r.digestKey())
	if len(record.Items) > 0 { // Finish encodes their records
		record.Reason = strings.Clone(record.Reason)
	}
}

// Finish adds the outcome to an encoded record and writes it. If Finish returns an error, the response must not be
// sent.
//
// A request goes to the Changes stream if it has a command, or if it succeeded and IsChange is set. All others go to
// Uses, where unauthenticated and minor requests are sampled and may only be counted. Finish never fails for an
// unauthenticated request. If a command's outcome is unknown, Finish also queues it to be looked up later.
func (r *Recorder) Finish(record *PendingRecord, outcome string, elapsed time.Duration) error {
	switch {
	case r == nil:
		return nil
	case record.HasCommand():
		if record.OutcomeUnknown {
			r.trackInDoubt(record)
		}
		return r.log.WriteOrQueue(auditlog.Changes, record.appendOutcome(outcome, elapsed))
	case len(record.Items) > 0 && outcome == auditsearch.OutcomeOK:
		return r.writeItems(record, elapsed)
	case record.IsChange && outcome == auditsearch.OutcomeOK:
		return r.log.Write(auditlog.Changes, record.appendOutcome(outcome, elapsed))
	case record.Who == "":
		// An unauthenticated request is rejected anyway, so a failure to write its record does not change the response.
		if !r.sampler.allow("", r.now()) || r.log.Write(auditlog.Uses, record.appendOutcome(outcome, elapsed)) != nil {
			r.sampler.count("", outcome, 1)
		}
		return nil
	case record.Minor && !r.sampler.allow(record.Who, r.now()):
		r.sampler.count(record.Who, outcome, 1)
		return nil
	}
	return r.log.Write(auditlog.Uses, record.appendOutcome(outcome, elapsed))
}
