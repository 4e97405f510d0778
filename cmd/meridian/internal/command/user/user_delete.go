package user

import (
	"context"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

func newUserDeleteCommand(v *cli.APICommand) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:   "delete USER",
		Short: "Delete a user with its access keys and trusts",
		Long: `Deletes a user's access keys, detaches its policies, and deletes the user. The
policies that "user create" and "user allow" created are also deleted, unless
another user has them. If the command is interrupted, run it again to resume.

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
		if err := checkUserHome(ctx, s, name, true); err != nil {
			return err
		}
		d, err := describeUser(ctx, s, name, f.NeedsPreview(s))
		if err != nil {
			return err
		}
		result := changeResult{Done: "deleted", User: name, Reason: f.Reason}
		result.OtherRegions = withoutPartner(ctx, s, name, d.otherRegions())
		result.Policy, err = findOwnPolicy(ctx, s, name, kms.OwnPolicyName(name))
		if err != nil {
			return err
		}
		added, err := findOwnPolicy(ctx, s, name, addedPolicyName(name))
		if cli.IsPermissionDenied(err) && !slices.Contains(d.Policies, kms.CustomPolicy(addedPolicyName(name))) {
			err = nil // a user without that policy can be deleted without a permission on it
		}
		if err != nil {
			return err
		}
		err = f.Prompt(s, name, "delete it", func(w io.Writer) {
			d.write(w,
				"deleted", "the user with its access keys and trusts, permanently, "+takesEffect,
				"policy also deleted", result.Policy,
				"policy also deleted", added,
			)
		})
		if err != nil {
			return err
		}
		client := s.CheckOnlyIf(f.DryRun).WithReason(f.Reason)
		result.ResponseInfo, err = removeUser(ctx, client, name, d.AccessKeys, d.Policies, result.Policy, added)
		if err != nil && f.DryRun {
			return err
		} else if err != nil {
			return clierr.Wrap(err,
				"user %s may have lost access keys or policies; run the same command again to resume: ", name,
			)
		}
		defer warnOtherRegions(s, result.OtherRegions, d.credentialsText(), "user delete "+name)
		return result.report(s, "user "+name, f.DryRun)
	})
}

// findOwnPolicy returns ownPolicy if that policy was generated for the user. It returns "" if there is no such
// policy, or if another user has it attached.
func findOwnPolicy(ctx context.Context, s *cli.Session, name, ownPolicy string) (string, error) {
	p, _, err := s.Probe().GetPolicy(ctx, kms.CustomPolicy(ownPolicy))
	if err != nil || p.Description != kms.OwnPolicyDescription(name) {
		return "", ignoreNotFound(err)
	}
	users, err := s.PolicyUsers(ctx, ownPolicy)
	if err != nil || slices.ContainsFunc(users, func(other string) bool { return other != name }) {
		return "", err
	}
	return ownPolicy, nil
}

// removeUser deletes the access keys, detaches the policies, deletes the policies named in own, and then deletes the
// user. The user goes last so that the command can be run again after a failure.
func removeUser(
	ctx context.Context, c *kms.Client, name string, keys []kms.AccessKey, policies []kms.PolicyRef, own ...string,
) (kms.ResponseInfo, error) {
	for _, k := range keys {
		if _, err := c.DeleteAccessKey(ctx, &k); ignoreNotFound(err) != nil {
			return kms.ResponseInfo{}, err
		}
	}
	for _, p := range policies {
		if _, err := c.DetachPolicy(ctx, p, name); ignoreNotFound(err) != nil {
			return kms.ResponseInfo{}, err
		}
	}
	for _, ownPolicy := range difference(own, []string{""}) {
		if _, err := c.DeletePolicy(ctx, ownPolicy); ignoreNotFound(err) != nil {
			return kms.ResponseInfo{}, err
		}
	}
	return c.DeleteUser(ctx, name)
}
