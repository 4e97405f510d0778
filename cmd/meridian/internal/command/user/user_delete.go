package user

import (
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

func newUserDeleteCommand(v *cli.Verb) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:   "delete USER",
		Short: "Delete a user with its access keys",
		Long: `Deletes the access keys, detaches the policies, and deletes the user. The policy that
"user create" made for it goes too, unless another user has it. If it is cut short, the
same command goes on. A later user of the name gets nothing that key policies gave this one.`,
		Example: `  meridian user delete payments-app
  meridian user delete payments-app --yes --reason "shut down"`,
	}
	f.AddTo(c)
	return onOne(v, c, completeUsers(v), func(ctx context.Context, s *cli.Session, name string) error {
		if err := f.Check(s); err != nil {
			return err
		}
		d, err := describeUser(ctx, s, name)
		if err != nil {
			return err
		}
		did := change{Done: "deleted", User: name, Elsewhere: d.elsewhere(), Reason: f.Reason}
		did.Policy, err = ownPolicy(ctx, s, name)
		if err != nil {
			return err
		}
		err = f.Ask(s, name, "delete it", func(w io.Writer) {
			d.write(w, "deleted", "the user and its access keys, for good, "+takesEffect, "policy that goes too", did.Policy)
		})
		if err != nil {
			return err
		}
		if !stopsShort(s, f.DryRun) {
			did.Answered, err = removeUser(ctx, s, name, d.AccessKeys, d.Policies, did.Policy, &f)
			if err != nil {
				return cli.FailAfter(err, "user %s may have lost access keys or policies, and the same command goes on: ", name)
			}
		}
		defer warnElsewhere(s, did.Elsewhere, "user delete "+name)
		return did.report(s, "user "+name, f.DryRun)
	})
}

// ownPolicy is the name of the policy that was made for a user, if it is there and nobody else has it.
func ownPolicy(ctx context.Context, s *cli.Session, name string) (string, error) {
	own := ownPolicyName(name)
	p, _, err := getPolicy(ctx, s, attachment{own, custom})
	if err != nil || p.Description != ownPolicyDescription(name) {
		return "", unlessGone(err)
	}
	holders, err := holdersOf(ctx, s, own)
	if err != nil || slices.ContainsFunc(holders, func(other string) bool { return other != name }) {
		return "", err
	}
	return own, nil
}

// removeUser deletes the user last: as long as anything is left, there is a user to delete once more.
func removeUser(ctx context.Context, s *cli.Session, name string, keys []accessKey, policies []attachment, own string, f *cli.ConfirmFlags) (cli.Answered, error) {
	type call struct {
		action string
		params map[string]string
	}
	var calls []call
	for _, k := range keys {
		calls = append(calls, call{protocol.ActionDeleteAccessKey, k.params()})
	}
	for _, a := range policies {
		calls = append(calls, call{protocol.ActionDetachPolicyFromUser, ofUser(name, a.params())})
	}
	if own != "" {
		calls = append(calls, call{protocol.ActionDeletePolicy, deletePolicyParams(own)})
	}
	for _, c := range calls {
		if _, err := s.CallRAM(ctx, c.action, f.Params(c.params), nil); unlessGone(err) != nil {
			return cli.Answered{}, err
		}
	}
	resp, err := s.CallRAM(ctx, protocol.ActionDeleteUser, f.Params(ofUser(name, nil)), nil)
	return cli.AnsweredBy(resp), err
}
