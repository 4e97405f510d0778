package user

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/policycatalog"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/ramclient"
)

// checkResult is the result of `meridian policy check` for a change.
type checkResult struct {
	cli.PermissionDiff
	PendingKeys []pendingKeyPolicy `json:"keys_to_judge,omitempty"`
	Activated   bool               `json:"judged"` // false if nothing was changed
}

// pendingKeyPolicy is a key policy that was stored before the region had users. It grants nothing until it is
// activated, which the command line (--judge) and the API (JudgeKeyPolicy) call judging.
type pendingKeyPolicy struct {
	KeyID        string   `json:"key_id"`
	UnknownUsers []string `json:"unknown_users,omitempty"` // named by the policy but do not exist
	digest       string   // of the previewed policy; JudgeKeyPolicy requires it
}

type checkFlags struct {
	in                        *string
	attach, detach, key, user string
	activate, all             bool
	confirm                   cli.ConfirmFlags
	lint                      cli.LintFlags
}

// newPolicyCheckCommand returns `meridian policy check`, which lints the region's policies or previews a change. With
// --judge, it also activates pending key policies.
func newPolicyCheckCommand(v *cli.APICommand) *cobra.Command {
	var f checkFlags
	c := &cobra.Command{
		Use:   "check [POLICY]",
		Short: "Find statements that never match, or preview a permission change",
		Long: `Without arguments, lists the parts of the region's policies and key policies
that can never match a request, each with a suggested fix.

Given a change, compares each user's permissions on each key before and after
the change. A change is a new policy document, attaching or detaching a policy,
or a new key policy. Only --judge modifies anything.

Key policies that were stored before the region had users grant no permissions
until they are activated. --judge shows the permissions that they would grant
and, after confirmation, activates them.`,
		Example: `  meridian policy check --strict
  meridian policy check payments-app --in policy.json
  meridian policy check AliyunKMSReadOnlyAccess --attach payments-app
  meridian policy check --key alias/payments --in key-policy.json
  meridian policy check --judge alias/payments
  meridian policy check --judge --all`,
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: completeByPosition(completePolicies(v)),
	}
	fl := c.Flags()
	f.in = addInFlag(c)
	fl.StringVar(&f.attach, "attach", "", "preview attaching the policy to this `USER`")
	fl.StringVar(&f.detach, "detach", "", "preview detaching the policy from this `USER`")
	fl.StringVar(&f.key, "key", "", "preview the document as the policy of this `KEY`")
	fl.StringVar(&f.user, "user", "", "show only this `USER`")
	fl.BoolVar(&f.activate, "judge", false, "activate the stored policy of the KEY given as the argument")
	fl.BoolVar(&f.all, "all", false, "with --judge, activate the stored policies of all keys")
	f.confirm.AddTo(c)
	f.lint.AddTo(c)
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		return f.run(ctx, s, append(args, "")[0])
	})
	return c
}

// run lints all policies of the region if the command line names no change. Otherwise it previews that change and,
// under --judge, activates the pending key policies. name is the optional argument.
func (f *checkFlags) run(ctx context.Context, s *cli.Session, name string) error {
	hasOperand := name+*f.in+f.attach+f.detach+f.key+f.user != ""
	if !hasOperand && !f.activate && !f.all && !f.confirm.Yes {
		return lintRegion(ctx, s, &f.lint)
	}
	params, err := f.changeParams(ctx, s, name)
	if err != nil {
		return err
	}
	result, err := checkPolicy(ctx, s, params)
	switch {
	case err != nil:
		return err
	case len(result.PendingKeys) > 0 || s.Explain && params["Change"] == "Judge":
		return result.activateKeyPolicies(ctx, s, &f.confirm)
	case params["Change"] == "Judge" && result.Truncated:
		return fmt.Errorf(
			"the next key's policy causes more than %d differences, too many to show; review it with meridian key "+
				"policy get, then activate it with meridian key policy put",
			protocol.MaxPolicyDifferences,
		)
	case params["Change"] == "Judge":
		return printResult(s, result, func(w io.Writer) {
			fmt.Fprintln(w, "no key policies that name users are waiting to be activated")
		})
	}
	return printResult(s, result, result.write)
}

// changeParams returns the CheckPolicy parameters for the change that the flags and the argument describe, and fails
// unless they describe exactly one. It also reads and lints a policy that would be stored or attached. It turns an
// activation that cannot be confirmed into a dry run.
func (f *checkFlags) changeParams(
	ctx context.Context,
	s *cli.Session,
	name string,
) (params map[string]string, err error) {
	activates := f.activate || f.all
	user := f.attach + f.detach
	// --judge takes either a key as the argument or --all, and no flag of another change.
	validActivation := activates && *f.in+user+f.key == "" && f.all == (name == "")
	hasOneTarget := (f.key == "") != (name == "") // either --key or a POLICY argument
	attachmentHasExtraFlags := user != "" && *f.in+f.key+f.user != ""
	switch {
	case validActivation:
		if f.user != "" {
			return nil, clierr.UsageError(
				"--judge shows the permissions that every user gains and cannot be used with --user")
		}
		params = map[string]string{"Change": "Judge"}
		if !f.all {
			params["KeyId"], err = s.KeyRef(ctx, name)
		}
		return params, cmp.Or(err, dryRunIfUnconfirmable(s, &f.confirm))
	case activates, !hasOneTarget, attachmentHasExtraFlags, f.attach != "" && f.detach != "":
		return nil, clierr.UsageError(
			"specify one change: POLICY [--in FILE], POLICY --attach USER, POLICY --detach USER, --key KEY [--in " +
				"FILE], --judge KEY, or --judge --all",
		)
	case f.confirm.Yes:
		return nil, clierr.UsageError(
			"--yes applies only to --judge; to apply other changes, use policy put, attach, detach or key policy put",
		)
	case f.key != "":
		return f.keyPolicyChangeParams(ctx, s)
	}
	p, err := resolvePolicy(ctx, s, name)
	switch {
	case err != nil:
		return nil, err
	case f.attach != "":
		return checkPolicyParams("Attach", p, f.attach), lintStored(ctx, s, &f.lint, p)
	case f.detach != "":
		return checkPolicyParams("Detach", p, f.detach), nil
	}
	if err := checkCustomPolicyName(p); err != nil {
		return nil, err
	}
	document, err := readDocument(s, *f.in)
	if err != nil {
		return nil, err
	}
	params = checkPolicyParams("PolicyVersion", p, f.user)
	params["PolicyDocument"] = document
	return params, f.lint.Check(ctx, s, cli.PolicyDocument{Name: name, Text: document})
}

// keyPolicyChangeParams reads and lints a new policy for the key of --key, and returns the CheckPolicy parameters that
// preview it.
func (f *checkFlags) keyPolicyChangeParams(ctx context.Context, s *cli.Session) (map[string]string, error) {
	text, err := readPolicyFile(s, *f.in)
	if err == nil {
		_, err = policycatalog.ParseKeyPolicy(string(text))
	}
	if err != nil {
		return nil, clierr.UsageError("the policy: %w", err)
	}
	key, err := s.KeyRef(ctx, f.key)
	if err != nil {
		return nil, err
	}
	document := cli.PolicyDocument{Text: strings.TrimSpace(string(text))}
	if !s.Explain {
		document.KeyID, err = s.Probe().KeyID(ctx, key)
	}
	if err != nil && !cli.IsPermissionDenied(err) { // CheckPolicy works without permission to describe the key
		return nil, err
	}
	params := ramclient.UserParams(f.user, map[string]string{"Change": "KeyPolicy", "KeyId": key, "Policy": document.Text})
	return params, f.lint.Check(ctx, s, document)
}

// checkPolicy calls CheckPolicy, which changes nothing. It sets WithUses in params, so that the result includes the
// recent uses of the affected keys.
func checkPolicy(ctx context.Context, s *cli.Session, params map[string]string) (*checkResult, error) {
	type ramKey struct {
		KeyId, Digest string
		UnknownUsers  struct{ UserName []string }
	}
	var body struct {
		cli.CheckPolicyResponse
		KeysToJudge struct{ Key []ramKey }
	}
	params["WithUses"] = "true"
	_, err := s.CallMeridian(ctx, protocol.ActionCheckPolicy, params, &body)
	return &checkResult{
		PermissionDiff: body.Diff(),
		PendingKeys: mapSlice(body.KeysToJudge.Key, func(k ramKey) pendingKeyPolicy {
			return pendingKeyPolicy{k.KeyId, k.UnknownUsers.UserName, k.Digest}
		}),
	}, err
}

// activateKeyPolicies asks for confirmation and then calls JudgeKeyPolicy for each pending key policy. A failure leaves
// the earlier policies active. A dry run only prints the preview.
func (c *checkResult) activateKeyPolicies(ctx context.Context, s *cli.Session, f *cli.ConfirmFlags) error {
	policies := cliout.FormatCount(uint64(len(c.PendingKeys)), "key policy", "key policies")
	if s.Explain {
		c.PendingKeys = []pendingKeyPolicy{
			{
				KeyID:  cli.Placeholder("KeyId", protocol.ActionCheckPolicy),
				digest: cli.Placeholder("Digest", protocol.ActionCheckPolicy),
			},
		}
	} else if f.DryRun {
		return printResult(s, c, func(w io.Writer) {
			c.write(w)
			fmt.Fprintf(w, "%s to be activated: %s\n", policies, notConfirmedHint)
		})
	} else if !f.Yes {
		if err := f.Prompt(s, "judge", "activate "+policies, c.write); err != nil {
			return err
		}
	}
	for i, k := range c.PendingKeys {
		params := f.Params(map[string]string{"KeyId": k.KeyID, "Digest": k.digest})
		if _, err := s.CallMeridian(ctx, protocol.ActionJudgeKeyPolicy, params, nil); err != nil {
			c.write(s.Err) // a rerun will not show what the policies activated so far grant
			return clierr.Wrap(err,
				"%d of %s activated; run the same command again to resume; key %s: ", i, policies, k.KeyID)
		}
	}
	c.Activated = true
	return printResult(s, c, func(w io.Writer) {
		c.write(w)
		fmt.Fprintln(w, policies, "activated")
	})
}

// write prints the permission differences, the unknown users that pending key policies name, and a notice if the result
// was truncated.
func (c *checkResult) write(w io.Writer) {
	c.PermissionDiff.Write(w)
	for _, k := range c.PendingKeys {
		if len(k.UnknownUsers) > 0 {
			fmt.Fprintln(w, cliout.Printable(
				"key "+k.KeyID+" names "+strings.Join(k.UnknownUsers, ", ")+
					": no such user; a user created later will get no permissions from this policy",
			))
		}
	}
	if c.Truncated && len(c.PendingKeys) > 0 {
		fmt.Fprintf(w,
			"showing the first %d differences or keys; after activating them, run the same command again to continue\n",
			protocol.MaxPolicyDifferences,
		)
	} else if c.Truncated {
		fmt.Fprintf(w, "TRUNCATED after %d differences: use --user to show the differences for one user\n",
			protocol.MaxPolicyDifferences)
	}
}
