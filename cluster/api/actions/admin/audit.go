package admin

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"time"
	"uuid"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
	"meridian/store/typo"
	"meridian/store/workload"
)

// digestChars is the length of a SHA-256 in hex.
const digestChars = 2 * sha256.Size

// auditRecorder returns the node's audit recorder, or an API error if the node keeps no audit log.
func auditRecorder(c *actions.Call) (*audit.Recorder, error) {
	if c.Config().Audit == nil {
		return nil, wire.NewError(
			protocol.CodeUnsupportedOperation, c.Action.Name,
			"this node has no audit log; turn on audit.trail, or send the request to a node that has one",
		)
	}
	return c.Config().Audit, nil
}

var searchAuditTrailAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionSearchAuditTrail,
	Summary: "Returns the next audit records that match all filters, from all members, oldest first. A page holds at " +
		"most 1 MiB and may be empty even if more records follow.",
	Params: []actions.ParamSpec{
		{
			Name:  actions.ParamKeyID,
			Type:  actions.TypeKeyID,
			Alias: true,
			Note:  "key id, alias, or the ARN of either; an alias also matches the key that it currently points to",
		},
		{
			Name: "Who",
			Max:  2048,
			Note: "comma-separated user names, user ARNs, access key ids, root or meridian",
		},
		{Name: actions.ParamIssuer, Max: 64, Note: "the name of the issuer of a workload's session"},
		{Name: actions.ParamSubject, Max: workload.MaxSubjectBytes, Note: "the whole subject of a session; * is not allowed"},
		{Name: "Session", Max: workload.MaxNameBytes, Note: "the name of a session"},
		{Name: "ActionName", Max: 2048, Note: "comma-separated actions or permissions"},
		{Name: "Request", Max: 64, Note: "request id"},
		actions.ContextParam,
		{
			Name: "Outcome",
			Max:  128,
			Note: "OK, unknown, an error code, or " + auditsearch.OutcomeRejected + " for any error, including an " +
				"error in a batch row",
		},
		{Name: "ReportDigest", Max: digestChars, Note: "the digest that was passed to RecordReport"},
		{
			Name:    "OnlyRequests",
			Type:    actions.TypeBoolean,
			Default: "false",
			Note:    "omit checkpoints and other records about the audit log itself",
		},
		nodeParam,
		{Name: "File", Enum: []string{string(auditlog.Changes), string(auditlog.Uses)}},
		{Name: "Until", Max: 64, Note: "RFC 3339; return only records before this time"},
		{Name: "Cursor", Max: auditsearch.MaxCursorBytes, Note: "NextCursor from the previous response"},
		{Name: "Since", Max: 64, Unless: "Cursor", Note: "RFC 3339; start time when there is no Cursor"},
		{
			Name: "Last",
			Type: actions.TypeInteger,
			Min:  1,
			Max:  100,
			Note: "without Cursor and Since, start this many records before the end of each file",
		},
		{
			Name:    "BestEffort",
			Type:    actions.TypeBoolean,
			Default: "false",
			Note:    "return the records that can be read from a failing disk; the cursor may then skip records",
		},
	},
	ResponseFields: []actions.ResponseField{
		{Path: "Lines.Line[]", Type: "string", Note: "one audit record, as the JSON object stored in the file"},
		{Path: "More", Type: "boolean", Note: "false if the members that responded have no more records for now"},
		{Path: "Cursor", Type: "string", Note: "position before the first record"},
		{Path: "NextCursor", Type: "string"},
		{Path: "KeyId", Type: "string", Note: "the key that was searched for; empty if the alias points to no key"},
		{Path: "SilentNodes.NodeId[]", Type: "string", Note: "unreachable nodes; their records are returned once they respond"},
		{Path: "SampledCallers.Who[]", Type: "string", Note: "users with requests that were counted but not recorded individually"},
		{Path: "Gaps.Gap[].Stream", Type: "string", Note: "chain and file of the missing records"},
		{Path: "Gaps.Gap[].From", Type: "integer"},
		{Path: "Gaps.Gap[].To", Type: "integer", Note: "0 if unknown"},
		{
			Path: "Gaps.Gap[].Why",
			Type: "string",
			Note: typo.OrList([]string{auditsearch.GapRemoved, auditsearch.GapCorrupt, auditsearch.GapGone, auditsearch.GapRolledBack}),
		},
		{Path: "Gaps.Gap[].Before", Type: "timestamp", Note: "time of the next record; empty if unknown"},
		{
			Path: "UnknownCallers.Who[]",
			Type: "string",
			Note: "entries of Who that match no current user or user's access key",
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
	accessKeys, errKeys := accessKeyFields(ctx, c)
	if err := parseSearchFilter(c, r, &q.Filter, accessKeys); err != nil {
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
		writeSearchWarnings(ctx, c, q.After.Since, errKeys)
		return nil
	})
}

// parseSearchBounds sets where the search starts and ends. Cursor takes precedence over Since, and Since over Last.
func parseSearchBounds(c *actions.Call, q *audit.Query) (err error) {
	q.After, err = auditsearch.ParseCursor(c.Param("Cursor"))
	if err != nil {
		return wire.Invalid("Cursor", "it must be an unmodified cursor from an earlier response")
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
		return t, wire.Invalid(param, "it must be a time in 1970 or later, such as 2026-12-25T08:00:00Z")
	}
	return t, nil
}

// parseSearchFilter adds the request's conditions, except for the key and the times, to f. The values of an encryption
// context are replaced by digests, so they are not sent to other nodes. A sealed node cannot compute those digests, and
// fails.
func parseSearchFilter(c *actions.Call, r *audit.Recorder, f *audit.Filter, accessKeys []string) error {
	names, err := auditsearch.ParseActions(c.Param("ActionName"))
	if err != nil {
		return wire.InvalidQuoting("ActionName", err.Error(), "it names no action")
	}
	for i, name := range names {
		names[i] = auditsearch.EncodeField("action", name)
	}
	f.RequireAny(names...)
	f.Outcome, err = auditsearch.ParseOutcome(c.Param("Outcome"))
	if err != nil {
		return wire.InvalidQuoting("Outcome", err.Error(), "it names no outcome")
	}
	request := strings.ToLower(strings.TrimSpace(c.Param("Request")))
	id, err := uuid.Parse(request)
	if request != "" && (err != nil || id.String() != request) {
		return wire.Invalid("Request", "it must be one complete request id")
	}
	f.Requests = actions.IsTrue(c.Param("OnlyRequests"))
	f.RequireAny(auditsearch.EncodeField("request", request))
	f.RequireAny(auditsearch.EncodeField("Digest", strings.ToLower(c.Param("ReportDigest"))))
	f.RequireAny(append(callerFields(c.Config().Account, auditsearch.SplitList(c.Param("Who"))), accessKeys...)...)
	if strings.Contains(c.Param(actions.ParamSubject), "*") {
		return wire.Invalid(actions.ParamSubject, "a search takes no wildcard: name the whole subject, or search by user")
	}
	// The capitalized fields are the parameters of changes to issuers and trusts.
	f.RequireAny(fieldsWith(c.Param(actions.ParamIssuer), "issuer", actions.ParamIssuer, "IssuerName")...)
	f.RequireAny(fieldsWith(c.Param(actions.ParamSubject), "subject", actions.ParamSubject)...)
	f.RequireAny(auditsearch.EncodeField("session", c.Param("Session")))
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
	"exist or whether the region was restored, and did not look up their access keys."

// writeSearchWarnings writes possible reasons for an empty result: callers that do not exist, and a restore of the
// region after since. A search must also work without a quorum, so a failure to read the state does not fail it. The
// response then has the field Warning, which says that these reasons were not checked. It also has that field if the
// lookup of the callers' access keys has failed with errKeys.
func writeSearchWarnings(ctx context.Context, c *actions.Call, since time.Time, errKeys error) {
	var unknown []string
	var restored time.Time
	err := c.Config().Backend.ReadWith(ctx, node.ReadOptions{AtOnce: true}, func(v *store.View) error {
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
	if err != nil || errKeys != nil {
		c.Response.Text("Warning", warningNotChecked)
	}
}

// isCaller reports whether a name, ARN or access key ID belongs to a current caller of the region. It recognizes a root
// access key only if that key signed this request.
func isCaller(c *actions.Call, v *store.View, who string) (bool, error) {
	account := c.Config().Account
	if slices.Contains([]string{"root", node.Principal, policy.RootARN(account), c.Identity.AccessKeyID}, who) {
		return true, nil
	}
	user, errUser := findUser(c, v, who)
	owner, _, errOwner := v.Owner(who)
	return user != nil || owner != nil || access.IsSessionKeyID(who), cmp.Or(errUser, errOwner)
}

// findUser returns the user with a name or ARN, or nil.
func findUser(c *actions.Call, v *store.View, who string) (*storepb.User, error) {
	return v.User(strings.TrimPrefix(strings.TrimPrefix(who, policy.UserARN(c.Config().Account, "")), "user/"))
}

// accessKeyFields returns the record fields of the access keys of the callers in Who, because a call that failed
// authentication is recorded without its user. After an error, the result is valid but incomplete.
func accessKeyFields(ctx context.Context, c *actions.Call) (fields []string, err error) {
	for _, who := range auditsearch.SplitList(c.Param("Who")) {
		if who == "root" && c.Identity.IsRoot() {
			fields = append(fields, auditsearch.EncodeField("access_key", c.Identity.AccessKeyID))
		}
		if who == "root" || who == node.Principal {
			continue
		}
		errUser := c.Config().Backend.ReadWith(ctx, node.ReadOptions{AtOnce: true}, func(v *store.View) error {
			user, err := findUser(c, v, who)
			for _, k := range user.GetAccessKeys() {
				fields = append(fields, auditsearch.EncodeField("access_key", k.Id))
			}
			return err
		})
		err = cmp.Or(err, errUser)
	}
	slices.Sort(fields)
	return slices.Compact(fields), err
}

// fieldsWith encodes each of the named fields with the same value.
func fieldsWith(value string, names ...string) (fields []string) {
	for _, name := range names {
		fields = append(fields, auditsearch.EncodeField(name, value))
	}
	return fields
}

// filterByKey restricts f to the key that KeyId names, and returns that key's ID. For an alias, f matches both the
// alias and its current key, because Decrypt records no alias and the alias may have named another key earlier. The ID
// is empty if KeyId is absent or the alias does not exist.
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
		err = wire.Invalid(actions.ParamKeyID, "it must be a key id, an alias, or the ARN of either in this account")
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
	Summary: "Asks each member to sign the current state of its audit log, and returns the checkpoints.",
	ResponseFields: []actions.ResponseField{
		{Path: "Checkpoints.Checkpoint[]", Type: "string", Note: "a signed note"},
		{Path: "SilentNodes.NodeId[]", Type: "string", Note: "unreachable nodes; their checkpoints are the latest that " +
			"the other members hold"},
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
	Summary: "Records the digest of a report in this node's audit log of changes.",
	Params:  []actions.ParamSpec{{Name: "Digest", Required: true, Max: digestChars, Note: "SHA-256 in lower-case hex"}},
	Errors:  []string{protocol.CodeUnsupportedOperation},
	Handle:  handleRecordReport,
}

// handleRecordReport proposes a command that changes nothing. Its purpose is to be a write, whose audit records contain
// the digest.
func handleRecordReport(ctx context.Context, c *actions.Call) error {
	if digest := c.Param("Digest"); len(digest) != digestChars || strings.Trim(digest, "0123456789abcdef") != "" {
		return wire.Invalid("Digest", "it must be "+actions.Decimal(digestChars)+" lower-case hex digits")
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
		case node.Principal:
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
