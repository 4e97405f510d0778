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

// trail is the node's recorder, if it has one.
func (c *Call) trail() (*audit.Recorder, error) {
	if c.service.cfg.Audit == nil {
		return nil, wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name, "this node keeps no audit trail; ask one that does")
	}
	return c.service.cfg.Audit, nil
}

func handleSearchAuditTrail(ctx context.Context, c *Call) error {
	r, err := c.trail()
	if err != nil {
		return err
	}
	q := audit.Query{Node: c.value("NodeId"), Kind: auditlog.Kind(c.value("File")), BestEffort: isTrue(c.value("BestEffort"))}
	if err := c.searchBounds(&q); err != nil {
		return err
	}
	if err := c.searchFilter(r, &q.Filter); err != nil {
		return err
	}
	key, err := c.searchedKey(ctx, &q.Filter)
	if err != nil {
		return err
	}
	return c.inTurn(ctx, c.service.searches, c.Owner(), func() error {
		page, err := r.Search(ctx, q)
		if errors.Is(err, audit.ErrNoMember) {
			return wire.NewError(protocol.CodeForbiddenResourceNotFound, "member", quoted(q.Node))
		} else if err == nil {
			c.answerLines(page, key)
			c.answerCaveats(ctx, q.After.Since)
		}
		return err
	})
}

func (c *Call) searchBounds(q *audit.Query) (err error) {
	q.After, err = audit.ParseCursor(c.value("Cursor"))
	if err != nil {
		return wire.Invalid("Cursor", "it must be as an answer has given it")
	}
	switch {
	case c.value("Cursor") != "":
	case c.value("Since") == "":
		q.Last = uint64(c.integer("Last"))
	default:
		q.After.Since, err = c.moment("Since")
		if err != nil {
			return err
		}
	}
	q.Filter.Until, err = c.moment("Until")
	return err
}

// moment reads a time; zero if there is none.
func (c *Call) moment(param string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339, c.value(param))
	t = t.UTC()
	if c.value(param) != "" && (err != nil || t.Year() < 1970 || t.Year() > 9999) {
		return t, wire.Invalid(param, "it must be a time from 1970 on, such as 2026-12-25T08:00:00Z")
	}
	return t, nil
}

// searchFilter has digests in place of the values of a context, which go no further.
func (c *Call) searchFilter(r *audit.Recorder, f *audit.Filter) error {
	names, err := AuditActions(c.value("ActionName"))
	if err != nil {
		return wire.Invalid("ActionName", err.Error())
	}
	for i, name := range names {
		names[i] = audit.Member("action", name)
	}
	f.Want(names...)
	f.Outcome, err = AuditOutcome(c.value("Outcome"))
	if err != nil {
		return wire.Invalid("Outcome", err.Error())
	}
	request := strings.ToLower(strings.TrimSpace(c.value("Request")))
	if request != "" && (len(request) != len(uuid.Nil.String()) || uuid.Validate(request) != nil) {
		return wire.Invalid("Request", "it must be one whole request id")
	}
	f.Requests = isTrue(c.value("OnlyRequests"))
	f.Want(audit.Member("request", request))
	f.Want(audit.Member("Digest", strings.ToLower(c.value("ReportDigest"))))
	f.Want(whoMembers(c.service.cfg.Account, splitList(c.value("Who")))...)
	given, err := c.encryptionContext(contextOfBlob)
	if err != nil || given.Empty() {
		return err
	}
	if r.WantContext(f, meant(given.Context)) != nil {
		return wire.Unavailable("it is sealed", time.Second).With(protocol.ErrorDetails{Reason: protocol.ReasonSealed})
	}
	return nil
}

// answerCaveats adds what the state knows about reasons for an empty result. A search also has to work without a
// quorum, and then goes without them.
func (c *Call) answerCaveats(ctx context.Context, since time.Time) {
	var unknown []string
	var restored time.Time
	_ = c.service.cfg.Backend.ReadWith(ctx, cluster.ReadOptions{AtOnce: true}, func(v *store.View) error {
		region, _ := v.Region()
		if region.Restored.After(since) {
			restored = region.Restored
		}
		unknown = slices.DeleteFunc(splitList(c.value("Who")), func(who string) bool { return c.mayBeCaller(v, who) })
		return nil
	})
	c.answerTexts("UnknownCallers", "Who", unknown)
	c.Answer.Time("RestoreDate", restored)
}

// mayBeCaller reports whether a name, ARN or access key id belongs to a caller that the region has now.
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

// searchedKey wants the lines with a key's id. A Decrypt has no alias, and an alias may have named another key.
func (c *Call) searchedKey(ctx context.Context, f *audit.Filter) (id string, err error) {
	name := c.keyName(paramKeyID)
	switch {
	case name.text == "":
	case name.kind == nameID:
		id = name.id.String()
	case name.kind == nameAlias && isAliasName(name.alias):
		err = c.read(ctx, func(v *store.View) error {
			key, err := v.Alias(name.alias)
			id = key.String()
			if errors.Is(err, store.ErrAliasNotFound) {
				id = ""
				err = nil
			}
			return err
		})
	case name.kind == nameElsewhere:
		err = c.errWrongRegion(paramKeyID, name.region)
	default:
		err = wire.Invalid(paramKeyID, "it must be a key id, an alias, or the ARN of one in this account")
	}
	f.Want(audit.Member("key", id), audit.Member("alias", name.alias))
	return id, err
}

func (c *Call) answerLines(p *audit.Page, key string) {
	a := c.Answer
	c.answerTexts("Lines", "Line", p.Lines)
	a.Bool("More", p.More)
	a.Text("Cursor", p.Start.String())
	a.Text("NextCursor", p.Next.String())
	a.Text(paramKeyID, key)
	c.answerNodes("SilentNodes", p.Silent)
	c.answerTexts("SampledCallers", "Who", p.Sampled)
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
	r, err := c.trail()
	if err != nil {
		return err
	}
	return c.inTurn(ctx, c.service.searches, c.Owner(), func() error {
		all, silent := r.Checkpoints(ctx)
		c.Answer.List("Checkpoints", "Checkpoint")
		for _, one := range all {
			c.Answer.ItemText(one.Note)
		}
		c.Answer.EndList()
		c.answerNodes("SilentNodes", silent)
		return nil
	})
}

// handleRecordReport has nothing to do but to be a write: its lines have the digest.
func handleRecordReport(ctx context.Context, c *Call) error {
	if digest := c.value("Digest"); len(digest) != digestChars || strings.Trim(digest, "0123456789abcdef") != "" {
		return wire.Invalid("Digest", "it must be "+decimal(digestChars)+" hex digits in lower case")
	}
	if _, err := c.trail(); err != nil {
		return err
	}
	_, err := c.propose(ctx, &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}}, subject{})
	return err
}
