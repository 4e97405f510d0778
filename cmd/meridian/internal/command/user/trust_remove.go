package user

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/store/trust"
)

// trustRemoval is the result of `meridian user trust remove`, or of its dry run.
type trustRemoval struct {
	Done    string `json:"done"` // "removed", or "would be removed" in a dry run
	User    string `json:"user"`
	Issuer  string `json:"issuer,omitempty"` // empty means every issuer
	Subject string `json:"subject"`
	Reason  string `json:"reason,omitempty"`
	kms.TrustRemoval
}

func newTrustRemoveCommand(v *cli.APICommand) *cobra.Command {
	var f cli.ConfirmFlags
	var r trustRemoval
	c := &cobra.Command{
		Use:   "remove USER --subject SUBJECT",
		Short: "Revoke a subject and end its sessions",
		Long: `Removes the user's trust in exactly this subject, and makes the subject an
exception in the other trusts that admit it. Its sessions end, and its tokens are
rejected. If you remove a trust with a wildcard, narrower trusts stay, and the
command names them.

The change also reaches the partner of a paired user. The command lists any other
regions that the trust was exported to or imported from.`,
		Example: `  meridian user trust remove payments-app --subject system:serviceaccount:payments:api \
    --yes --reason "pod was compromised"`,
	}
	c.Flags().StringVar(&r.Subject, "subject", "", "`SUBJECT` to revoke")
	c.Flags().StringVar(&r.Issuer, "issuer", "", "`NAME` of the only issuer whose trusts change (default: every issuer)")
	cli.OnlyOnce(c, "issuer", "subject")
	_ = c.RegisterFlagCompletionFunc("issuer", completeIssuers(v)) // fails only for an unknown flag
	f.AddTo(c)
	return withOneArg(v, c, completeUsers(v), func(ctx context.Context, s *cli.Session, user string) error {
		if r.Subject == "" {
			return clierr.UsageError("--subject SUBJECT is required; to list subjects: meridian user trust list %s", user)
		}
		if err := trust.CheckSyntax(r.Subject); err != nil {
			return clierr.UsageError("--subject %q: %w", r.Subject, err)
		}
		if err := f.Check(s); err != nil {
			return err
		}
		r.User = user
		r.Reason = f.Reason
		return requireWorkloadIdentity(r.run(ctx, s, &f))
	})
}

func (r *trustRemoval) run(ctx context.Context, s *cli.Session, f *cli.ConfirmFlags) (err error) {
	if skipsWrite(s, f.DryRun) {
		if _, err := s.CheckOnlyIf(true).RemoveUserTrust(ctx, r.User, r.Issuer, r.Subject); err != nil {
			return err
		}
	}
	// Listing the trusts waits for unreachable nodes, so --yes skips it.
	if !f.Yes || f.DryRun {
		if err := r.preview(ctx, s, f); err != nil {
			return err
		}
	}
	r.Done = "would be removed"
	text := "subject %s would be removed from user %s; nothing was done"
	if !skipsWrite(s, f.DryRun) {
		r.Done = "removed"
		text = "subject %s is removed from user %s"
		if r.TrustRemoval, err = s.WithReason(f.Reason).RemoveUserTrust(ctx, r.User, r.Issuer, r.Subject); err != nil {
			return err
		}
	}
	r.OtherRegions = withoutPartner(ctx, s, r.User, r.OtherRegions)
	for _, pattern := range r.Remaining {
		s.WarnAlways("the trust in %s is not affected, and admits some of these subjects. To remove it too: "+
			"meridian user trust remove %s --subject %s", pattern, r.User, cliout.ShellQuote(pattern))
	}
	command := "user trust remove " + r.User + " --subject " + cliout.ShellQuote(r.Subject)
	if r.Issuer != "" {
		command += " --issuer " + r.Issuer
	}
	defer warnOtherRegions(s, r.OtherRegions, "trust", command)
	return printResult(s, r, func(w io.Writer) {
		fmt.Fprintln(w, cliout.Printable(fmt.Sprintf(text, r.Subject, r.User)))
		for _, pattern := range r.ExceptedFrom {
			fmt.Fprintln(w, cliout.Printable("the trust in "+pattern+" stays for other subjects"))
		}
	})
}

// preview fills in the expected result of the removal, shows it, and asks for confirmation.
func (r *trustRemoval) preview(ctx context.Context, s *cli.Session, f *cli.ConfirmFlags) error {
	trusts, err := s.UserTrusts(ctx, r.User)
	if err != nil || s.Explain {
		return err
	}
	trusts = slices.DeleteFunc(trusts, func(t kms.UserTrust) bool {
		return !trust.Overlap(t.Subject, r.Subject) || r.Issuer != "" && !hasIssuer(t, r.Issuer)
	})
	if len(trusts) == 0 {
		return clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
			"user %s has no trust that covers %q. To list its trusts: meridian user trust list %[1]s", r.User, r.Subject))
	}
	pairs := []string{"user", r.User, "subject", r.Subject}
	removesTrust := slices.ContainsFunc(trusts, func(t kms.UserTrust) bool { return t.Subject == r.Subject })
	for _, t := range trusts {
		r.OtherRegions = union(r.OtherRegions, t.OtherRegions)
		switch {
		case t.Subject == r.Subject:
			r.Removed++
			pairs = append(pairs, "removes", trustText(t))
		case t.Status == protocol.TrustInactive:
		case removesTrust && !trust.Match(t.Subject, r.Subject):
			r.Remaining = append(r.Remaining, t.Subject)
			pairs = append(pairs, "leaves", trustText(t))
		default:
			r.ExceptedFrom = append(r.ExceptedFrom, t.Subject)
			pairs = append(pairs, "exception in", trustText(t))
		}
	}
	return f.Prompt(s, r.User, "remove the subject", func(w io.Writer) {
		cliout.Fields(w, append(pairs, "takes effect", takesEffect)...)
	})
}
