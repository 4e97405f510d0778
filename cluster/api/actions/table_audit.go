package actions

import (
	"crypto/sha256"

	"meridian/cluster/api/protocol"
	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/store/typo"
)

// digestChars is the length of a SHA-256 in hex.
const digestChars = 2 * sha256.Size

// auditActions is the table of the actions on the audit trail.
var auditActions = []Action{
	{
		Name: protocol.ActionSearchAuditTrail, Handle: handleSearchAuditTrail,
		Summary: "Returns the next lines of the audit trails of all members that meet all conditions, the oldest first: at most 1 MiB, and maybe none although there are more.",
		Params: []ParamSpec{
			{Name: paramKeyID, Type: TypeKeyID, Alias: true, Note: "key id, alias, or the ARN of one; an alias also stands for the key that it names now"},
			{Name: "Who", Max: 2048, Note: "users by name or ARN, root, meridian, or ids of access keys, separated by commas"},
			{Name: "ActionName", Max: 2048, Note: "actions or permissions, separated by commas"},
			{Name: "Request", Max: 64, Note: "its id"},
			contextParam,
			{Name: "Outcome", Max: 128, Note: "OK, unknown, the code of an error, or " + audit.OutcomeRefused + ": any error, also of a row"},
			{Name: "ReportDigest", Max: digestChars, Note: "as RecordReport was given it"},
			{Name: "OnlyRequests", Type: TypeBoolean, Default: "false", Note: "no checkpoints, nor what else a trail says of itself"},
			nodeParam,
			{Name: "File", Enum: []string{string(auditlog.Changes), string(auditlog.Uses)}},
			{Name: "Until", Max: 64, Note: "RFC 3339; lines before it"},
			{Name: "Cursor", Max: audit.MaxCursorBytes, Note: "NextCursor of the answer before"},
			{Name: "Since", Max: 64, Unless: "Cursor", Note: "RFC 3339; where to begin without a Cursor"},
			{Name: "Last", Type: TypeInteger, Min: 1, Max: 100, Note: "without both, begin so many lines before the end of each file"},
			{Name: "BestEffort", Type: TypeBoolean, Default: "false", Note: "take from a failing disk what it gives; a cursor may miss lines then"},
		},
		ResponseFields: []ResponseField{
			{"Lines.Line[]", "string", "a JSON object, as the file has it"},
			{"More", "boolean", "false: the members that answered have no more for now"},
			{"Cursor", "string", "before the first line"},
			{"NextCursor", "string", ""},
			{"KeyId", "string", "that was looked for; empty: an alias names none"},
			{"SilentNodes.NodeId[]", "string", "their lines come when they answer"},
			{"SampledCallers.Who[]", "string", "users with requests that were only counted"},
			{"Gaps.Gap[].Stream", "string", "chain and file of lines that are not there"},
			{"Gaps.Gap[].From", "integer", ""},
			{"Gaps.Gap[].To", "integer", "0: not known"},
			{"Gaps.Gap[].Why", "string", typo.OrList([]string{audit.GapRemoved, audit.GapDamaged, audit.GapGone, audit.GapWentBack})},
			{"Gaps.Gap[].Before", "timestamp", "of the next line; empty: not known"},
			{"UnknownCallers.Who[]", "string", "the entries of Who that are no user and no user's access key now"},
			{"RestoreDate", "timestamp", "set if the region was restored or recovered after Since"},
		},
		Errors: []string{protocol.CodeForbiddenResourceNotFound, protocol.CodeInvalidParameterWrongRegion, protocol.CodeUnsupportedOperation},
	},
	{
		Name: protocol.ActionGetAuditCheckpoints, Handle: handleGetAuditCheckpoints,
		Summary: "Has each member sign its audit trail as it is now, and returns the checkpoints.",
		ResponseFields: []ResponseField{
			{"Checkpoints.Checkpoint[]", "string", "a signed note"},
			{"SilentNodes.NodeId[]", "string", "theirs are the last that the others hold"},
		},
		Errors: []string{protocol.CodeUnsupportedOperation},
	},
	{
		Name: protocol.ActionRecordReport, Handle: handleRecordReport,
		Summary: "Puts the digest of a report into the changes of this node's audit trail.",
		Params:  []ParamSpec{{Name: "Digest", Required: true, Max: digestChars, Note: "SHA-256 in lower-case hex"}},
		Errors:  []string{protocol.CodeUnsupportedOperation},
	},
}
