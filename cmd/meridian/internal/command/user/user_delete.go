package user

import (
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/ramclient"
)

func newUserDeleteCommand(v *cli.APICommand) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:   "delete USER",
		Short: "Delete a user and its access keys",
		Long: `Deletes a user's access keys, detaches its policies, and deletes the user. The
policy that "user create" created for the user is also deleted, unless it is
attached to another user. If the command is interrupted, run it again to resume.

A later user with the same name does not inherit permissions that key policies
granted to the deleted user.`,
		Example: `  meridian user delete payments-app
  meridian user delete payments-app --yes --reason "shut down"`,
	}
	f.AddTo(c)
	return withOneArg(v, c, completeUsers(v), func(ctx context.Context, s *cli.Session, name string) error {
		if err := f.Check(s); err != nil {
			return err
		}
		d, err := describeUser(ctx, s, name)
		if err != nil {
			return err
		}
		result := changeResult{Done: "deleted", User: name, OtherRegions: d.otherRegions(), Reason: f.Reason}
		result.Policy, err = findOwnPolicy(ctx, s, name)
		if err != nil {
			return err
		}
		err = f.Prompt(s, name, "delete it", func(w io.Writer) {
			d.write(w,
				"deleted", "the user and its access keys, permanently, "+takesEffect,
				"policy also deleted", result.Policy,
			)
		})
		if err != nil {
			return err
		}
		if !skipsWrite(s, f.DryRun) {
			result.ResponseInfo, err = removeUser(ctx, s, name, d.AccessKeys, d.Policies, result.Policy, &f)
			if err != nil {
				return clierr.Wrap(err,
					"user %s may have lost access keys or policies; run the same command again to resume: ", name,
				)
			}
		}
		defer warnOtherRegions(s, result.OtherRegions, "user delete "+name)
		return result.report(s, "user "+name, f.DryRun)
	})
}

// findOwnPolicy returns the name of the policy that `user create` made for a user. It returns "" if there is no such
// policy, or if another user has it attached.
func findOwnPolicy(ctx context.Context, s *cli.Session, name string) (string, error) {
	ownPolicy := ramclient.OwnPolicyName(name)
	ref := ramclient.PolicyRef{Name: ownPolicy, Type: ramclient.PolicyTypeCustom}
	p, _, err := ramclient.GetPolicy(ctx, s.Probe(), ref)
	if err != nil || p.Description != ramclient.OwnPolicyDescription(name) {
		return "", ignoreNotFound(err)
	}
	users, err := listPolicyUsers(ctx, s, ownPolicy)
	if err != nil || slices.ContainsFunc(users, func(other string) bool { return other != name }) {
		return "", err
	}
	return ownPolicy, nil
}

// removeUser deletes the access keys, detaches the policies, deletes ownPolicy unless it is empty, and then deletes the
// user. The user goes last so that the command can be run again after a failure. f supplies only the reason: removeUser
// neither asks for confirmation nor honors --dry-run.
func removeUser(
	ctx context.Context,
	s *cli.Session,
	name string,
	keys []ramclient.AccessKey,
	policies []ramclient.PolicyRef,
	ownPolicy string,
	f *cli.ConfirmFlags,
) (cli.ResponseInfo, error) {
	type call struct {
		action string
		params map[string]string
	}
	var calls []call
	for _, k := range keys {
		calls = append(calls, call{protocol.ActionDeleteAccessKey, k.Params()})
	}
	for _, a := range policies {
		calls = append(calls, call{protocol.ActionDetachPolicyFromUser, ramclient.UserParams(name, a.Params())})
	}
	if ownPolicy != "" {
		calls = append(calls, call{protocol.ActionDeletePolicy, deletePolicyParams(ownPolicy)})
	}
	for _, c := range calls {
		if _, err := s.CallRAM(ctx, c.action, f.Params(c.params), nil); ignoreNotFound(err) != nil {
			return cli.ResponseInfo{}, err
		}
	}
	resp, err := s.CallRAM(ctx, protocol.ActionDeleteUser, f.Params(ramclient.UserParams(name, nil)), nil)
	return cli.NewResponseInfo(resp), err
}
