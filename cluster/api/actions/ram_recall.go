package actions

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
	"meridian/store/storepb"
)

// recall asks all nodes, and returns the answers by node and those that gave none.
func (c *Call) recall(ctx context.Context, q access.Question) (answers map[string]access.Answer, silent []string) {
	question, _ := json.Marshal(q) // texts can't fail
	answers = map[string]access.Answer{}
	for _, r := range c.service.cfg.Backend.Recall(ctx, access.Topic, question) {
		var a access.Answer
		if r.Err != nil || json.Unmarshal(r.Answer, &a) != nil {
			silent = append(silent, r.Node)
		} else {
			answers[r.Node] = a
		}
	}
	return answers, silent
}

func handleGetAccessKeyLastUsed(ctx context.Context, c *Call) error {
	var k *storepb.AccessKey
	err := onUser(func(c *Call, _ *store.View, u *storepb.User) (err error) {
		k, err = c.findAccessKey(u)
		return err
	})(ctx, c)
	if err != nil {
		return err
	}
	answers, silent := c.recall(ctx, access.Question{AccessKeyID: k.Id})
	var last, since time.Time
	for _, a := range answers {
		last, since = later(last, a.LastUsed), later(since, a.Since)
	}
	c.Answer.Object("AccessKeyLastUsed")
	c.Answer.Time("LastUsedDate", last)
	c.Answer.Time("KnownSince", later(since, time.UnixMilli(k.CreatedMs)))
	c.Answer.End()
	c.answerNodes("SilentNodes", silent)
	return nil
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func handleExplainRefusal(ctx context.Context, c *Call) error {
	id := strings.ToLower(c.value("Request"))
	answers, silent := c.recall(ctx, access.Question{RequestID: id})
	for node, a := range answers {
		if a.Refusal != nil {
			return c.answerRefusal(ctx, node, a.Refusal)
		}
	}
	e := wire.NewError(protocol.CodeForbiddenResourceNotFound, "refusal of request", quoted(id))
	if len(silent) > 0 {
		e.Message += " No answer came from " + strings.Join(silent, ", ") + "."
	}
	e.Recommend = "Until it stops, a node keeps its last " + decimal(access.RefusalsKept) + " refusals of access keys that it knows."
	return e
}

func (c *Call) answerRefusal(ctx context.Context, node string, r *access.Refusal) error {
	a := c.Answer
	a.Text("NodeId", node)
	a.Time("Time", r.Time)
	a.Time("CallerTime", r.Dated)
	a.Text("AccessKeyId", r.AccessKeyID)
	a.Text("Principal", r.Principal)
	a.Text("Source", r.Source)
	a.Text("Action", r.Action)
	a.Text("RefusedWith", r.Code)
	if r.Denial == nil {
		return nil
	}
	return c.answerDenial(ctx, r.Denial)
}

// hideStatement takes the text out of a denial unless the caller may read the policy that it is of.
func (c *Call) hideStatement(v *store.View, d *access.Denial) error {
	var verdict error
	if d.Policy == "" {
		verdict = c.authorizeKey(v, "kms:GetKeyPolicy", d.Key, "")
	} else {
		verdict = c.authorize(v, "ram:GetPolicy", c.policyResource(d.Policy, access.SystemPolicy(d.Policy) != nil))
	}
	may, err := c.unlessDenied(verdict)
	if !may {
		d.Text = ""
	}
	return err
}

func (c *Call) answerDenial(ctx context.Context, d *access.Denial) error {
	if err := c.judging(ctx, func(v *store.View) error { return c.hideStatement(v, d) }); err != nil {
		return err
	}
	a := c.Answer
	decision := "NotAllowed"
	if d.RootOnly {
		decision = "RootOnly"
	} else if d.Denied {
		decision = "Denied"
	}
	a.Object("Permission")
	a.Text("Action", d.Action)
	a.Text("Resource", d.Resource)
	a.Text("Decision", decision)
	a.Text(paramPolicyName, d.Policy)
	a.Number("StatementNumber", int64(d.Statement))
	a.Text("Statement", d.Text)
	c.answerTexts("Mismatches", "Mismatch", d.Mismatch)
	a.End()
	return nil
}
