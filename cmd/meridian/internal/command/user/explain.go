package user

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// NewExplainCommand returns `meridian explain`, which shows why an earlier request was denied. It is unrelated to
// --explain-api.
func NewExplainCommand() *cobra.Command {
	v := &cli.APICommand{}
	c := &cobra.Command{
		Use:   "explain REQUEST-ID",
		Short: "Explain why a request was denied",
		Long: `Shows the policy statement that denied a request, or the statement that came
closest to allowing it, and the caller's clock skew. For a workload's token that
got no session, it shows the reason. For an invalid parameter, it shows the
parameter's name and its problem, and for an unusable key or access key, its
state. For an HTTP 503, it shows the node and the cause. You need ram:GetPolicy
on all policies.

Each node keeps its last 10,000 denied requests from known access keys, without
the values of their parameters, and as many 503s and denied tokens, until it
stops. The command queries all nodes of the region, and then those of its partner
if your settings name it.`,
		Example: `  meridian explain 9c01f3a2-5b7e-4d10-8a66-0e2f4c7b91d3`,
	}
	v.AddTo(c)
	return withOneArg(v, c, cobra.NoFileCompletions, func(ctx context.Context, s *cli.Session, id string) error {
		e, err := s.ExplainRefusal(ctx, id)
		if err != nil {
			return err
		}
		return printResult(s, e, func(w io.Writer) { writeExplanation(w, e) })
	})
}

// writeExplanation prints the rejected request, the cause, and the statement that decided, if there is one.
func writeExplanation(w io.Writer, e kms.Explanation) {
	cliout.Fields(w, e.Fields()...)
	if e.Permission != nil && e.Permission.Statement != "" {
		fmt.Fprintln(w)
		writeDocument(w, e.Permission.Statement)
	}
}
