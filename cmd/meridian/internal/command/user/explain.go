package user

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// explanation is the result of `meridian explain`.
type explanation struct {
	Request     string `json:"request"`
	Code        string `json:"refused_with"`
	Node        string `json:"node"`
	Time        string `json:"time"`                  // by that node's clock
	CallerTime  string `json:"caller_time,omitempty"` // the date of the request
	ClockAhead  int64  `json:"clock_ahead_seconds"`   // of the caller; below zero: behind
	AccessKeyID string `json:"access_key_id"`
	Principal   string `json:"principal"`
	Source      string `json:"source"`
	Action      string `json:"action"`

	Permission *permission `json:"permission,omitempty"` // if one was missing
}

type permission struct {
	Action     string   `json:"action"`
	Resource   string   `json:"resource"`
	Decision   string   `json:"decision"`         // Denied by the statement; NotAllowed by any, and it came nearest; RootOnly
	Policy     string   `json:"policy,omitempty"` // absent: the key's
	Number     int      `json:"statement_number"` // from 1; 0: none
	Statement  string   `json:"statement,omitempty"`
	Mismatches []string `json:"mismatches,omitempty"`
}

// NewExplainCommand is `meridian explain`.
func NewExplainCommand() *cobra.Command {
	v := &cli.Verb{}
	c := &cobra.Command{
		Use:   "explain REQUEST-ID",
		Short: "Say why a request was refused",
		Long: `Shows the statement that denied a request, or the one that came nearest to allowing it, and how
far the caller's clock was off. It takes ram:GetPolicy on all policies.

Until it stops, each node keeps its last 10 000 refusals of access keys that it knows, without
their parameters. All nodes of the region are asked.`,
		Example: `  meridian explain 9c01f3a2-5b7e-4d10-8a66-0e2f4c7b91d3`,
	}
	v.AddTo(c)
	return onOne(v, c, cobra.NoFileCompletions, func(ctx context.Context, s *cli.Session, id string) error {
		e, err := explain(ctx, s, id)
		if err != nil {
			return err
		}
		return show(s, e, e.write)
	})
}

func explain(ctx context.Context, s *cli.Session, id string) (explanation, error) {
	var a struct {
		NodeId, Time, CallerTime, AccessKeyId, Principal, Source, Action, RefusedWith string
		Permission                                                                    *struct {
			Action, Resource, Decision, PolicyName, Statement string
			StatementNumber                                   int
			Mismatches                                        struct{ Mismatch []string }
		}
	}
	_, err := s.CallOwn(ctx, protocol.ActionExplainRefusal, map[string]string{"Request": id}, &a)
	e := explanation{
		Request: id, Code: a.RefusedWith, Node: a.NodeId, Time: a.Time, CallerTime: a.CallerTime,
		AccessKeyID: a.AccessKeyId, Principal: a.Principal, Source: a.Source, Action: a.Action,
	}
	arrived, errArrived := time.Parse(time.RFC3339, a.Time)
	if dated, errDated := time.Parse(time.RFC3339, a.CallerTime); errArrived == nil && errDated == nil {
		e.ClockAhead = dated.Unix() - arrived.Unix()
	}
	if p := a.Permission; p != nil {
		e.Permission = &permission{p.Action, p.Resource, p.Decision, p.PolicyName, p.StatementNumber, p.Statement, p.Mismatches.Mismatch}
	}
	return e, err
}

func (e explanation) write(w io.Writer) {
	pairs := []string{
		"request", strings.TrimSpace(e.Action + " at " + e.Time + " on " + e.Node),
		"caller", e.Principal + ", access key " + e.AccessKeyID + ", from " + e.Source,
		"clock", e.clock(),
		"refused", e.Code,
	}
	p := e.Permission
	if p == nil {
		cli.Fields(w, append(pairs, "why", causes[e.Code])...)
		return
	}
	cli.Fields(w, append(append(pairs, "needs", p.Action+" on "+p.Resource), p.why()...)...)
	if p.Statement != "" {
		fmt.Fprintln(w)
		writeDocument(w, p.Statement)
	}
}

// causes are of the codes that are about the caller and not about a policy.
var causes = map[string]string{
	protocol.CodeSignatureDoesNotMatch:   "the secret is another one, or the request was changed on its way. The caller was told the text that the node signed",
	protocol.CodeInvalidTimeStampExpired: "the caller's clock is off by more than 15 minutes, or the request is an old one",
	protocol.CodeSignatureNonceUsed:      "the same signed request came before: each attempt has to be signed anew",
	protocol.CodeForbiddenAccessKey:      "the access key or its user is disabled, or its time is over: meridian ak list",
}

func (e explanation) clock() string {
	switch off := time.Duration(e.ClockAhead) * time.Second; {
	case e.CallerTime == "":
		return "the request had no date that could be read"
	case off.Abs() <= time.Second: // dates are in whole seconds
		return "agrees with the node's"
	case off > 0:
		return off.String() + " ahead of the node's"
	default:
		return off.Abs().String() + " behind the node's"
	}
}

// why are the lines about the decision.
func (p *permission) why() []string {
	statement := fmt.Sprintf("statement %d of policy %s", p.Number, p.Policy)
	if p.Policy == "" {
		statement = fmt.Sprintf("statement %d of the key's policy", p.Number)
	}
	switch {
	case p.Decision == "RootOnly":
		return []string{"why", "that is for the root alone; no policy allows it"}
	case p.Decision == "Denied":
		return []string{"why", statement + " denies it"}
	case p.Number == 0:
		return []string{"why", "no statement allows the user anything: meridian policy attach"}
	}
	return []string{"why", "no statement allows it", "nearest", statement + ": " + strings.Join(each(p.Mismatches, mismatchText), ", and ")}
}

func mismatchText(mismatch string) string {
	switch mismatch {
	case "Action":
		return "it is for other actions"
	case "Resource":
		return "it is for other resources"
	}
	return "its condition " + mismatch + " does not hold"
}
