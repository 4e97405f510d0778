package user

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// attachments are the policies that a user has.
func attachments(ctx context.Context, s *cli.Session, user string) ([]attachment, error) {
	var answer struct{ Policies struct{ Policy []ramPolicy } }
	_, err := s.CallRAM(ctx, protocol.ActionListPoliciesForUser, ofUser(user, nil), &answer)
	if s.Explain {
		return []attachment{{cli.Told("PolicyName", protocol.ActionListPoliciesForUser), custom}}, err
	}
	return each(answer.Policies.Policy, func(p ramPolicy) attachment { return p.view().attachment }), err
}

// holdersOf are the names of the users that have a custom policy.
func holdersOf(ctx context.Context, s *cli.Session, policy string) ([]string, error) {
	var answer struct{ Users struct{ User []ramUser } }
	_, err := s.CallRAM(ctx, protocol.ActionListEntitiesForPolicy, attachment{policy, custom}.params(), &answer)
	return each(answer.Users.User, func(u ramUser) string { return u.UserName }), err
}

// onAttachment makes c a verb with the arguments POLICY and USER. has says that the user has the policy.
func onAttachment(v *cli.Verb, c *cobra.Command, do func(ctx context.Context, s *cli.Session, p attachment, user string, has bool) error) *cobra.Command {
	c.Args, c.ValidArgsFunction = cobra.ExactArgs(2), completing(completePolicies(v), completeUsers(v))
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		had, err := attachments(ctx, s, args[1])
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(had, func(a attachment) bool { return a.Name == args[0] }); i >= 0 {
			return do(ctx, s, had[i], args[1], true)
		}
		p, err := resolvePolicy(ctx, s, args[0])
		if err != nil {
			return err
		}
		return do(ctx, s, p, args[1], false)
	})
	return c
}

// attachmentChange is what CheckPolicy is asked.
func attachmentChange(change string, p attachment, user string) map[string]string {
	params := ofUser(user, p.params())
	params["Change"] = change
	return params
}

func newPolicyAttachCommand(v *cli.Verb) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:     "attach POLICY USER",
		Short:   "Give a user a policy",
		Long:    "If the user would lose something by a Deny, it shows what and when that was last used, and wants it confirmed.",
		Example: `  meridian policy attach AliyunKMSReadOnlyAccess auditor`,
	}
	f.AddTo(c)
	var lint cli.LintFlags
	lint.AddTo(c)
	return onAttachment(v, c, func(ctx context.Context, s *cli.Session, p attachment, user string, has bool) error {
		if err := checkReason(s, &f); err != nil {
			return err
		}
		if err := lintStored(ctx, s, &lint, p); err != nil {
			return err
		}
		policy := p.Name
		did := change{Done: "attached", User: user, Policy: policy, Reason: f.Reason}
		what := "policy " + policy + " of user " + user
		if has {
			did.Done = "attached already"
			return did.report(s, what, false)
		}
		if stopsShort(s, f.DryRun) {
			if _, _, err := getPolicy(ctx, s, p); err != nil {
				return err
			}
		}
		var err error
		did.Rights, err = confirmLosses(ctx, s, &f, attachmentChange("Attach", p, user), policy, "attach it")
		if err != nil {
			return err
		}
		return did.carryOut(ctx, s, protocol.ActionAttachPolicyToUser, f.Params(ofUser(user, p.params())), what, f.DryRun)
	})
}

func newPolicyDetachCommand(v *cli.Verb) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:     "detach POLICY USER",
		Short:   "Take a policy away from a user",
		Example: `  meridian policy detach AliyunKMSReadOnlyAccess auditor --yes --reason "the audit is over"`,
	}
	f.AddTo(c)
	return onAttachment(v, c, func(ctx context.Context, s *cli.Session, p attachment, user string, has bool) error {
		policy := p.Name
		if err := f.Check(s); err != nil {
			return err
		}
		if !has && !s.Explain {
			return cli.Fail(cli.ExitNotFound, fmt.Errorf("user %s has no policy %s; those it has: meridian user describe %[1]s", user, policy))
		}
		did := change{Done: "detached", User: user, Policy: policy, Reason: f.Reason}
		var err error
		if f.Looks(s) {
			did.Rights, err = f.RightsAfter(ctx, s, attachmentChange("Detach", p, user))
			if err != nil {
				return err
			}
		}
		err = f.Ask(s, policy, "detach it", func(w io.Writer) {
			cli.Fields(w, "policy", policy, "user", user, "takes effect", takesEffect+"; nothing is lost: meridian policy attach")
			fmt.Fprintln(w)
			did.Rights.Preview(w)
		})
		if err != nil {
			return err
		}
		return did.carryOut(ctx, s, protocol.ActionDetachPolicyFromUser, f.Params(ofUser(user, p.params())), "policy "+policy+" of user "+user, f.DryRun)
	})
}
