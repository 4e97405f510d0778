package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"meridian/cluster"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
	"meridian/store/typo"
)

// digestChars is the length of a SHA-256 in hex.
const digestChars = 2 * sha256.Size

// auditRecorder returns the node's audit recorder, or an API error if the node keeps no audit log.
func auditRecorder(c *actions.Call) (*audit.Recorder, error) {
	if c.Config().Audit == nil {
		return nil, wire.NewError(
			protocol.CodeUnsupportedOperation, c.Action.Name, "this node keeps no audit trail; ask one that does",
		)
	}
	return c.Config().Audit, nil
}

var searchAuditTrailAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionSearchAuditTrail,
	Summary: "Returns the next lines of the audit trails of all members that meet all conditions, " +
		"the oldest first: at most 1 MiB, and maybe none although there are more.",
	Params: []actions.ParamSpec{
		{
			Name:  actions.ParamKeyID,
			Type:  actions.TypeKeyID,
			Alias: true,
			Note:  "key id, alias, or the ARN of one; an alias also stands for the key that it names now",
		},
		{
			Name: "Who",
			Max:  2048,
			Note: "users by name or ARN, root, meridian, or ids of access keys, separated by commas",
		},
		{Name: "ActionName", Max: 2048, Note: "actions or permissions, separated by commas"},
		{Name: "Request", Max: 64, Note: "its id"},
		actions.ContextParam,
		{
			Name: "Outcome",
			Max:  128,
			Note: "OK, unknown, the code of an error, or " + auditsearch.OutcomeRejected + ": any error, also of a row",
		},
		{Name: "ReportDigest", Max: digestChars, Note: "as RecordReport was given it"},
		{
			Name:    "OnlyRequests",
			Type:    actions.TypeBoolean,
			Default: "false",
			Note:    "no checkpoints, nor what else a trail says of itself",
		},
		nodeParam,
		{Name: "File", Enum: []string{string(auditlog.Changes), string(auditlog.Uses)}},
		{Name: "Until", Max: 64, Note: "RFC 3339; lines before it"},
		{Name: "Cursor", Max: auditsearch.MaxCursorBytes, Note: "NextCursor of the answer before"},
		{Name: "Since", Max: 64, Unless: "Cursor", Note: "RFC 3339; where to begin without a Cursor"},
		{
			Name: "Last",
			Type: actions.TypeInteger,
			Min:  1,
			Max:  100,
			Note: "without both, begin so many lines before the end of each file",
		},
		{
			Name:    "BestEffort",
			Type:    actions.TypeBoolean,
			Default: "false",
			Note:    "take from a failing disk what it gives; a cursor may miss lines then",
		},
	},
	ResponseFields: []actions.ResponseField{
		{Path: "Lines.Line[]", Type: "string", Note: "a JSON object, as the file has it"},
		{Path: "More", Type: "boolean", Note: "false: the members that answered have no more for now"},
		{Path: "Cursor", Type: "string", Note: "before the first line"},
		{Path: "NextCursor", Type: "string"},
		{Path: "KeyId", Type: "string", Note: "that was looked for; empty: an alias names none"},
		{Path: "SilentNodes.NodeId[]", Type: "string", Note: "their lines come when they answer"},
		{Path: "SampledCallers.Who[]", Type: "string", Note: "users with requests that were only counted"},
		{Path: "Gaps.Gap[].Stream", Type: "string", Note: "chain and file of lines that are not there"},
		{Path: "Gaps.Gap[].From", Type: "integer"},
		{Path: "Gaps.Gap[].To", Type: "integer", Note: "0: not known"},
		{
			Path: "Gaps.Gap[].Why",
			Type: "string",
			Note: typo.OrList([]string{auditsearch.GapRemoved, auditsearch.GapCorrupt, auditsearch.GapGone, auditsearch.GapRolledBack}),
		},
		{Path: "Gaps.Gap[].Before", Type: "timestamp", Note: "of the next line; empty: not known"},
		{
			Path: "UnknownCallers.Who[]",
			Type: "string",
			Note: "the entries of Who that are no user and no user's access key now",
		},
		{Path: "RestoreDate", Type: "timestamp", Note: "set if the region was restored or recovered after Since"},
		{Path: "Warning", Type: "string", Note: "only if the node could not check UnknownCallers and RestoreDate"},
	},
	Errors: []string{
		protocol.CodeForbiddenResourceNotFound, protocol.CodeInvalidParameterWrongRegion,
		protocol.CodeUnsupportedOperation,
	},
	Handle: handleSearchAuditTrail,
}

func handleSearchAuditTrail(ctx context.Context, c *actions.Call) error {
	r, err := auditRecorder(c)
	if err != nil {
		return err
	}
	q := audit.Query{
		Node:       c.Param("NodeId"),
		Kind:       auditlog.Kind(c.Param("File")),
		BestEffort: actions.IsTrue(c.Param("BestEffort")),
	}
	if err := parseSearchBounds(c, &q); err != nil {
		return err
	}
	if err := parseSearchFilter(c, r, &q.Filter); err != nil {
		return err
	}
	key, err := filterByKey(ctx, c, &q.Filter)
	if err != nil {
		return err
	}
	return c.RunAuditSearch(ctx, func() error {
		page, err := r.Search(ctx, q)
		if errors.Is(err, audit.ErrNotMember) {
			return wire.NewError(protocol.CodeForbiddenResourceNotFound, "member", actions.Quoted(q.Node))
		}
		if err != nil {
			return err
		}
		writeSearchPage(c, page, key)
		writeSearchWarnings(ctx, c, q.After.Since)
		return nil
	})
}

// parseSearchBounds sets where the search starts and ends. Cursor takes precedence over Since, and Since over Last.
func parseSearchBounds(c *actions.Call, q *audit.Query) (err error) {
	q.After, err = auditsearch.ParseCursor(c.Param("Cursor"))
	if err != nil {
		return wire.Invalid("Cursor", "it must be as an answer has given it")
	}
	switch {
	case c.Param("Cursor") != "":
	case c.Param("Since") == "":
		q.Last = uint64(c.IntParam("Last"))
	default:
		q.After.Since, err = timeParam(c, "Since")
		if err != nil {
			return err
		}
	}
	q.Filter.Until, err = timeParam(c, "Until")
	return err
}

// timeParam parses an RFC 3339 parameter. It returns the zero time if the parameter is absent.
func timeParam(c *actions.Call, param string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, c.Param(param))
	t = t.UTC()
	if c.Param(param) != "" && (err != nil || t.Year() < 1970 || t.Year() > 9999) {
		return t, wire.Invalid(param, "it must be a time from 1970 on, such as 2026-12-25T08:00:00Z")
	}
	return t, nil
}

// parseSearchFilter adds the request's conditions to f. The values of an encryption context are replaced by digests, so
// they are not sent to other nodes.
func parseSearchFilter(c *actions.Call, r *audit.Recorder, f *audit.Filter) error {
	names, err := auditsearch.ParseActions(c.Param("ActionName"))
	if err != nil {
		return wire.Invalid("ActionName", err.Error())
	}
	for i, name := range names {
		names[i] = auditsearch.EncodeField("action", name)
	}
	f.RequireAny(names...)
	f.Outcome, err = auditsearch.ParseOutcome(c.Param("Outcome"))
	if err != nil {
		return wire.Invalid("Outcome", err.Error())
	}
	request := strings.ToLower(strings.TrimSpace(c.Param("Request")))
	if request != "" && (len(request) != len(uuid.Nil.String()) || uuid.Validate(request) != nil) {
		return wire.Invalid("Request", "it must be one whole request id")
	}
	f.Requests = actions.IsTrue(c.Param("OnlyRequests"))
	f.RequireAny(auditsearch.EncodeField("request", request))
	f.RequireAny(auditsearch.EncodeField("Digest", strings.ToLower(c.Param("ReportDigest"))))
	f.RequireAny(callerFields(c.Config().Account, auditsearch.SplitList(c.Param("Who")))...)
	parsed, err := c.ParseEncryptionContext(actions.ContextPrefix)
	if err != nil || parsed.Empty() {
		return err
	}
	if r.RequireContext(f, actions.ContextForPolicy(parsed.Context)) != nil {
		return wire.Unavailable("it is sealed", time.Second).With(protocol.ErrorDetails{Reason: protocol.ReasonSealed})
	}
	return nil
}

const warningNotChecked = "This node could not read the region's state, so it did not check whether the callers " +
	"exist or whether the region was restored."

// writeSearchWarnings writes possible reasons for an empty result: callers that do not exist, and a restore of the
// region after since. A search must also work without a quorum, so a failure to read the state does not fail it. The
// response then has the field Warning, which says that these reasons were not checked.
func writeSearchWarnings(ctx context.Context, c *actions.Call, since time.Time) {
	var unknown []string
	var restored time.Time
	err := c.Config().Backend.ReadWith(ctx, cluster.ReadOptions{AtOnce: true}, func(v *store.View) error {
		region, _ := v.Region()
		if region.Restored.After(since) {
			restored = region.Restored
		}
		unknown = nil
		for _, who := range auditsearch.SplitList(c.Param("Who")) {
			exists, err := isCaller(c, v, who)
			if err != nil {
				return err
			}
			if !exists {
				unknown = append(unknown, who)
			}
		}
		return nil
	})
	c.WriteStrings("UnknownCallers", "Who", unknown)
	c.Response.Time("RestoreDate", restored)
	if err != nil {
		c.Response.Text("Warning", warningNotChecked)
	}
}

// isCaller reports whether a name, ARN or access key ID belongs to a current caller of the region.
func isCaller(c *actions.Call, v *store.View, who string) (bool, error) {
	account := c.Config().Account
	if slices.Contains([]string{"root", cluster.Principal, policy.RootARN(account), c.Identity.AccessKeyID}, who) {
		return true, nil
	}
	name := strings.TrimPrefix(strings.TrimPrefix(who, policy.UserARN(account, "")), "user/")
	user, errUser := v.User(name)
	owner, _, errOwner := v.Owner(who)
	return user != nil || owner != nil, cmp.Or(errUser, errOwner)
}

// filterByKey restricts f to the key that KeyId names, and returns that key's ID. For an alias, f matches both the
// alias and its current key, because Decrypt records no alias and the alias may have named another key earlier.
func filterByKey(ctx context.Context, c *actions.Call, f *audit.Filter) (id string, err error) {
	name := c.KeyRefParam(actions.ParamKeyID)
	switch {
	case name.Text == "":
	case name.Kind == actions.RefID:
		id = name.ID.String()
	case name.Kind == actions.RefAlias && actions.IsAliasName(name.Alias):
		err = c.Read(ctx, func(v *store.View) error {
			key, err := v.Alias(name.Alias)
			id = key.String()
			if errors.Is(err, store.ErrAliasNotFound) {
				id = ""
				err = nil
			}
			return err
		})
	case name.Kind == actions.RefOtherRegion:
		err = c.ErrWrongRegion(actions.ParamKeyID, name.Region)
	default:
		err = wire.Invalid(actions.ParamKeyID, "it must be a key id, an alias, or the ARN of one in this account")
	}
	f.RequireAny(auditsearch.EncodeField("key", id), auditsearch.EncodeField("alias", name.Alias))
	return id, err
}

func writeSearchPage(c *actions.Call, p *audit.SearchPage, key string) {
	resp := c.Response
	c.WriteStrings("Lines", "Line", p.Records)
	resp.Bool("More", p.More)
	resp.Text("Cursor", p.Start.String())
	resp.Text("NextCursor", p.Next.String())
	resp.Text(actions.ParamKeyID, key)
	c.WriteNodeIDs("SilentNodes", p.Unreachable)
	c.WriteStrings("SampledCallers", "Who", p.Sampled)
	resp.List("Gaps", "Gap")
	for _, g := range p.Gaps {
		resp.Item()
		resp.Text("Stream", g.Stream.String())
		resp.Number("From", int64(g.From))
		resp.Number("To", int64(g.To))
		resp.Text("Why", g.Why)
		resp.Time("Before", g.Before)
		resp.EndItem()
	}
	resp.EndList()
}

var getAuditCheckpointsAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionGetAuditCheckpoints,
	Summary: "Has each member sign its audit trail as it is now, and returns the checkpoints.",
	ResponseFields: []actions.ResponseField{
		{Path: "Checkpoints.Checkpoint[]", Type: "string", Note: "a signed note"},
		{Path: "SilentNodes.NodeId[]", Type: "string", Note: "theirs are the last that the others hold"},
	},
	Errors: []string{protocol.CodeUnsupportedOperation},
	Handle: handleGetAuditCheckpoints,
}

func handleGetAuditCheckpoints(ctx context.Context, c *actions.Call) error {
	r, err := auditRecorder(c)
	if err != nil {
		return err
	}
	return c.RunAuditSearch(ctx, func() error {
		all, unreachable := r.Checkpoints(ctx)
		c.Response.List("Checkpoints", "Checkpoint")
		for _, one := range all {
			c.Response.ItemText(one.Note)
		}
		c.Response.EndList()
		c.WriteNodeIDs("SilentNodes", unreachable)
		return nil
	})
}

var recordReportAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionRecordReport,
	Summary: "Puts the digest of a report into the changes of this node's audit trail.",
	Params:  []actions.ParamSpec{{Name: "Digest", Required: true, Max: digestChars, Note: "SHA-256 in lower-case hex"}},
	Errors:  []string{protocol.CodeUnsupportedOperation},
	Handle:  handleRecordReport,
}

// handleRecordReport proposes a command that changes nothing. Its purpose is to be a write, whose audit records contain
// the digest.
func handleRecordReport(ctx context.Context, c *actions.Call) error {
	if digest := c.Param("Digest"); len(digest) != digestChars || strings.Trim(digest, "0123456789abcdef") != "" {
		return wire.Invalid("Digest", "it must be "+actions.Decimal(digestChars)+" hex digits in lower case")
	}
	if _, err := auditRecorder(c); err != nil {
		return err
	}
	command := &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}}
	_, err := c.Propose(ctx, command, actions.WriteSubject{})
	return err
}

// callerFields returns the audit record fields that identify any of the callers. A user whose name is root or meridian
// must be given as user/root or user/meridian.
func callerFields(account string, callers []string) (fields []string) {
	for _, who := range callers {
		switch who {
		case "root":
			fields = append(fields, auditsearch.EncodeField("who", policy.RootARN(account)))
		case cluster.Principal:
			fields = append(fields, auditsearch.EncodeField("who", who))
		default:
			user := policy.UserARN(account, strings.TrimPrefix(who, "user/"))
			fields = append(
				fields, auditsearch.EncodeField("who", who), auditsearch.EncodeField("who", user), auditsearch.EncodeField("access_key", who),
			)
		}
	}
	return fields
}
