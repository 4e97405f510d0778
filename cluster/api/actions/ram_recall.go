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

// queryNodes asks all nodes about an access key or a rejected request. It returns the responses by node ID, and the
// nodes that did not respond.
func (c *Call) queryNodes(ctx context.Context, q access.Question) (responses map[string]access.Answer, unreachable []string) {
	question, _ := json.Marshal(q) // cannot fail for strings
	responses = map[string]access.Answer{}
	for _, r := range c.service.cfg.Backend.Recall(ctx, access.Topic, question) {
		var a access.Answer
		if r.Err != nil || json.Unmarshal(r.Answer, &a) != nil {
			unreachable = append(unreachable, r.Node)
		} else {
			responses[r.Node] = a
		}
	}
	return responses, unreachable
}

func handleGetAccessKeyLastUsed(ctx context.Context, c *Call) error {
	var k *storepb.AccessKey
	err := userReadHandler(func(c *Call, _ *store.View, u *storepb.User) (err error) {
		k, err = c.findAccessKey(u)
		return err
	})(ctx, c)
	if err != nil {
		return err
	}
	responses, unreachable := c.queryNodes(ctx, access.Question{AccessKeyID: k.Id})
	var last, since time.Time
	for _, a := range responses {
		last = later(last, a.LastUsed)
		since = later(since, a.Since)
	}
	c.Response.Object("AccessKeyLastUsed")
	c.Response.Time("LastUsedDate", last)
	c.Response.Time("KnownSince", later(since, time.UnixMilli(k.CreatedMs)))
	c.Response.End()
	c.writeNodeIDs("SilentNodes", unreachable)
	return nil
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func handleExplainRefusal(ctx context.Context, c *Call) error {
	id := strings.ToLower(c.param("Request"))
	responses, unreachable := c.queryNodes(ctx, access.Question{RequestID: id})
	for node, a := range responses {
		if a.Refusal != nil {
			return c.writeRejection(ctx, node, a.Refusal)
		}
	}
	e := wire.NewError(protocol.CodeForbiddenResourceNotFound, "refusal of request", quoted(id))
	if len(unreachable) > 0 {
		e.Message += " No answer came from " + strings.Join(unreachable, ", ") + "."
	}
	e.Recommend = "Until it stops, a node keeps its last " + decimal(access.RefusalsKept) + " refusals of access keys that it knows."
	return e
}

func (c *Call) writeRejection(ctx context.Context, node string, r *access.Refusal) error {
	a := c.Response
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
	return c.writeDenial(ctx, r.Denial)
}

// hideStatement removes the statement's text from a denial, unless the caller may read the policy that contains it.
func (c *Call) hideStatement(v *store.View, d *access.Denial) error {
	var authErr error
	if d.Policy == "" {
		authErr = c.authorizeKey(v, "kms:GetKeyPolicy", d.Key, "")
	} else {
		authErr = c.authorize(v, "ram:GetPolicy", c.policyResource(d.Policy, access.SystemPolicy(d.Policy) != nil))
	}
	allowed, err := c.denialAsFalse(authErr)
	if !allowed {
		d.Text = ""
	}
	return err
}

func (c *Call) writeDenial(ctx context.Context, d *access.Denial) error {
	if err := c.withAuthView(ctx, func(v *store.View) error { return c.hideStatement(v, d) }); err != nil {
		return err
	}
	a := c.Response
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
	c.writeStrings("Mismatches", "Mismatch", d.Mismatch)
	a.End()
	return nil
}
