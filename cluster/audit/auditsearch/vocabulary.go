package auditsearch

import (
	"maps"
	"slices"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/membership/roster"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// MaxPageBytes is the maximum total size of the records in one page of a search.
const MaxPageBytes = 1 << 20

// Events for requests and for the region's own actions.
const (
	EventRequest    = "request"  // a request that proposed no command
	EventBegun      = "begun"    // a command, before it is sent to the leader
	EventEnded      = "ended"    // a request that proposed at least one command
	EventSettled    = "settled"  // the outcome of a request that had ended as unknown
	EventRejections = "refusals" // counts of the requests that sampling left without a record
)

// Outcomes that are not error codes.
const (
	OutcomeOK      = "OK"
	OutcomeUnknown = "unknown"
	// OutcomeNotSent is the outcome of a command that did not reach the Raft log.
	OutcomeNotSent = "NOT_SENT"
	// OutcomeProbeNotFound and OutcomeProbeDenied replace the error code of a request with protocol.ParamProbe.
	OutcomeProbeNotFound = "PROBE_NOT_FOUND"
	OutcomeProbeDenied   = "PROBE_DENIED"
	// OutcomeRejected occurs only in filters. It matches every outcome except OK, unknown and OutcomeProbeNotFound,
	// and every batch with rejected rows.
	OutcomeRejected = "refused"
)

// Reasons why a search could not read a range of records.
const (
	GapRemoved    = "removed"   // older than the oldest record that is kept
	GapCorrupt    = "damaged"   // corrupt, or missing between other records
	GapGone       = "gone"      // no member has the chain
	GapRolledBack = "went back" // the cursor is ahead of the chain, which will reuse these numbers
)

// CommandBody describes the possible bodies of a Raft command. The name of a body's message is its audit action.
var CommandBody = new(storepb.Command).ProtoReflect().Descriptor().Oneofs().ByName("body")

// InternalActions returns the action names that can appear in records of the region's own actions: membership changes,
// events and commands.
func InternalActions() []string {
	names := slices.Collect(maps.Values(roster.StepActions))
	names = append(names, protocol.EventRestore, protocol.EventRecover, protocol.EventRollback, protocol.EventSendKeyMaterial)
	for i := range CommandBody.Fields().Len() {
		names = append(names, string(CommandBody.Fields().Get(i).Message().Name()))
	}
	return names
}

// InternalOutcomes returns the outcome names that are not error codes of the API.
func InternalOutcomes() []string {
	return append(slices.Collect(maps.Keys(storepb.Code_value)),
		OutcomeUnknown, OutcomeRejected, OutcomeNotSent, OutcomeProbeNotFound, OutcomeProbeDenied)
}

// EncodeField returns a string field as it appears in records, or "" if value is empty.
func EncodeField(name, value string) string { return string(auditlog.Fields{}.Text(name, value)) }
