package actions

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// auditRecorder returns the node's audit recorder, or an API error if the node keeps no audit log.
func (c *Call) auditRecorder() (*audit.Recorder, error) {
	if c.service.cfg.Audit == nil {
		return nil, wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name, "this node keeps no audit trail; ask one that does")
	}
	return c.service.cfg.Audit, nil
}

func handleSearchAuditTrail(ctx context.Context, c *Call) error {
	r, err := c.auditRecorder()
	if err != nil {
		return err
	}
	q := audit.Query{Node: c.param("NodeId"), Kind: auditlog.Kind(c.param("File")), BestEffort: isTrue(c.param("BestEffort"))}
	if err := c.parseSearchBounds(&q); err != nil {
		return err
	}
	if err := c.parseSearchFilter(r, &q.Filter); err != nil {
		return err
	}
	key, err := c.filterByKey(ctx, &q.Filter)
	if err != nil {
		return err
	}
	return c.runQueued(ctx, c.service.searches, c.Owner(), func() error {
		page, err := r.Search(ctx, q)
		if errors.Is(err, audit.ErrNoMember) {
			return wire.NewError(protocol.CodeForbiddenResourceNotFound, "member", quoted(q.Node))
		} else if err == nil {
			c.writeSearchPage(page, key)
			c.writeSearchWarnings(ctx, q.After.Since)
		}
		return err
	})
}

// parseSearchBounds sets where the search starts and ends. Cursor takes precedence over Since, and Since over Last.
func (c *Call) parseSearchBounds(q *audit.Query) (err error) {
	q.After, err = audit.ParseCursor(c.param("Cursor"))
	if err != nil {
		return wire.Invalid("Cursor", "it must be as an answer has given it")
	}
	switch {
	case c.param("Cursor") != "":
	case c.param("Since") == "":
		q.Last = uint64(c.intParam("Last"))
	default:
		q.After.Since, err = c.timeParam("Since")
		if err != nil {
			return err
		}
	}
	q.Filter.Until, err = c.timeParam("Until")
	return err
}

// timeParam parses an RFC 3339 parameter. It returns the zero time if the parameter is absent.
func (c *Call) timeParam(param string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, c.param(param))
	t = t.UTC()
	if c.param(param) != "" && (err != nil || t.Year() < 1970 || t.Year() > 9999) {
		return t, wire.Invalid(param, "it must be a time from 1970 on, such as 2026-12-25T08:00:00Z")
	}
	return t, nil
}

// parseSearchFilter adds the request's conditions to f. The values of an encryption context are replaced by digests, so
// they are not sent to other nodes.
func (c *Call) parseSearchFilter(r *audit.Recorder, f *audit.Filter) error {
	names, err := AuditActions(c.param("ActionName"))
	if err != nil {
		return wire.Invalid("ActionName", err.Error())
	}
	for i, name := range names {
		names[i] = audit.Member("action", name)
	}
	f.Want(names...)
	f.Outcome, err = AuditOutcome(c.param("Outcome"))
	if err != nil {
		return wire.Invalid("Outcome", err.Error())
	}
	request := strings.ToLower(strings.TrimSpace(c.param("Request")))
	if request != "" && (len(request) != len(uuid.Nil.String()) || uuid.Validate(request) != nil) {
		return wire.Invalid("Request", "it must be one whole request id")
	}
	f.Requests = isTrue(c.param("OnlyRequests"))
	f.Want(audit.Member("request", request))
	f.Want(audit.Member("Digest", strings.ToLower(c.param("ReportDigest"))))
	f.Want(callerFields(c.service.cfg.Account, splitList(c.param("Who")))...)
	parsed, err := c.parseEncryptionContext(contextOfBlob)
	if err != nil || parsed.Empty() {
		return err
	}
	if r.WantContext(f, contextForPolicy(parsed.Context)) != nil {
		return wire.Unavailable("it is sealed", time.Second).With(protocol.ErrorDetails{Reason: protocol.ReasonSealed})
	}
	return nil
}

// writeSearchWarnings writes possible reasons for an empty result: callers that do not exist, and a restore of the
// region after since. A search must also work without a quorum, and then omits these reasons.
func (c *Call) writeSearchWarnings(ctx context.Context, since time.Time) {
	var unknown []string
	var restored time.Time
	_ = c.service.cfg.Backend.ReadWith(ctx, cluster.ReadOptions{AtOnce: true}, func(v *store.View) error {
		region, _ := v.Region()
		if region.Restored.After(since) {
			restored = region.Restored
		}
		unknown = slices.DeleteFunc(splitList(c.param("Who")), func(who string) bool { return c.mayBeCaller(v, who) })
		return nil
	})
	c.writeStrings("UnknownCallers", "Who", unknown)
	c.Response.Time("RestoreDate", restored)
}

// mayBeCaller reports whether a name, ARN or access key ID belongs to a current caller of the region. It returns true
// if the lookup fails.
func (c *Call) mayBeCaller(v *store.View, who string) bool {
	account := c.service.cfg.Account
	if slices.Contains([]string{"root", cluster.Principal, policy.RootARN(account), c.Identity.AccessKeyID}, who) {
		return true
	}
	name := strings.TrimPrefix(strings.TrimPrefix(who, policy.UserARN(account, "")), "user/")
	user, errUser := v.User(name)
	owner, _, errOwner := v.Owner(who)
	return user != nil || owner != nil || cmp.Or(errUser, errOwner) != nil
}

// filterByKey restricts f to the key that KeyId names, and returns that key's ID. For an alias, f matches both the
// alias and its current key, because Decrypt records no alias and the alias may have named another key earlier.
func (c *Call) filterByKey(ctx context.Context, f *audit.Filter) (id string, err error) {
	name := c.keyRefParam(paramKeyID)
	switch {
	case name.text == "":
	case name.kind == refID:
		id = name.id.String()
	case name.kind == refAlias && isAliasName(name.alias):
		err = c.read(ctx, func(v *store.View) error {
			key, err := v.Alias(name.alias)
			id = key.String()
			if errors.Is(err, store.ErrAliasNotFound) {
				id = ""
				err = nil
			}
			return err
		})
	case name.kind == refOtherRegion:
		err = c.errWrongRegion(paramKeyID, name.region)
	default:
		err = wire.Invalid(paramKeyID, "it must be a key id, an alias, or the ARN of one in this account")
	}
	f.Want(audit.Member("key", id), audit.Member("alias", name.alias))
	return id, err
}

func (c *Call) writeSearchPage(p *audit.Page, key string) {
	a := c.Response
	c.writeStrings("Lines", "Line", p.Lines)
	a.Bool("More", p.More)
	a.Text("Cursor", p.Start.String())
	a.Text("NextCursor", p.Next.String())
	a.Text(paramKeyID, key)
	c.writeNodeIDs("SilentNodes", p.Silent)
	c.writeStrings("SampledCallers", "Who", p.Sampled)
	a.List("Gaps", "Gap")
	for _, g := range p.Gaps {
		a.Item()
		a.Text("Stream", g.Stream.String())
		a.Number("From", int64(g.From))
		a.Number("To", int64(g.To))
		a.Text("Why", g.Why)
		a.Time("Before", g.Before)
		a.EndItem()
	}
	a.EndList()
}

func handleGetAuditCheckpoints(ctx context.Context, c *Call) error {
	r, err := c.auditRecorder()
	if err != nil {
		return err
	}
	return c.runQueued(ctx, c.service.searches, c.Owner(), func() error {
		all, unreachable := r.Checkpoints(ctx)
		c.Response.List("Checkpoints", "Checkpoint")
		for _, one := range all {
			c.Response.ItemText(one.Note)
		}
		c.Response.EndList()
		c.writeNodeIDs("SilentNodes", unreachable)
		return nil
	})
}

// handleRecordReport proposes a command that changes nothing. Its purpose is to be a write, whose audit records contain
// the digest.
func handleRecordReport(ctx context.Context, c *Call) error {
	if digest := c.param("Digest"); len(digest) != digestChars || strings.Trim(digest, "0123456789abcdef") != "" {
		return wire.Invalid("Digest", "it must be "+decimal(digestChars)+" hex digits in lower case")
	}
	if _, err := c.auditRecorder(); err != nil {
		return err
	}
	_, err := c.propose(ctx, &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}}, writeSubject{})
	return err
}
