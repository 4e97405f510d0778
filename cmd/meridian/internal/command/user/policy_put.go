package user

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

var policyName = regexp.MustCompile(`^[A-Za-z0-9-]{1,128}$`)

// checkCustom refuses a name that no policy of the region's own can have.
func checkCustom(p attachment) error {
	name := p.Name
	switch {
	case !policyName.MatchString(name):
		return cli.UsageError("%q is no name for a policy: take 1 to 128 letters, digits and -", name)
	case p.Type == system:
		return cli.UsageError("%s is a system policy, which stays as it is. A copy to change: meridian policy get %[1]s | meridian policy put NAME", name)
	}
	return nil
}

func newPolicyPutCommand(v *cli.Verb) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:   "put POLICY",
		Short: "Make a policy, or give it a new version",
		Long: `Reads a policy from a file or stdin: JSON, up to 6144 bytes without its blanks. The new
version counts on every node when this command returns; the last five are kept. A text that
says what the policy says already changes nothing.

If a user would lose something, it shows what and when that was last used, and wants it confirmed.`,
		Example: `  meridian policy diff payments-app --in policy.json
  meridian policy put payments-app --in policy.json`,
	}
	in := addIn(c)
	f.AddTo(c)
	var lint cli.LintFlags
	lint.AddTo(c)
	return onPolicy(v, c, func(ctx context.Context, s *cli.Session, p attachment) error {
		if err := cmp.Or(checkCustom(p), checkReason(s, &f)); err != nil {
			return err
		}
		document, err := readDocument(s, *in)
		if err != nil {
			return err
		}
		if err := lint.Check(ctx, s, cli.PolicyDocument{Name: p.Name, Text: document}); err != nil {
			return err
		}
		return putPolicy(ctx, s, p.Name, document, &f)
	})
}

func putPolicy(ctx context.Context, s *cli.Session, name, document string, f *cli.ConfirmFlags) error {
	did := change{Policy: name, Reason: f.Reason}
	params := f.Params(map[string]string{"PolicyName": name, "PolicyDocument": document})
	_, stored, err := getPolicy(ctx, s, attachment{name, custom})
	switch {
	case cli.ExitOf(err) == cli.ExitNotFound:
		did.Done = "created"
		did.Version = "v1"
		return did.carryOut(ctx, s, protocol.ActionCreatePolicy, params, "policy "+name, f.DryRun)
	case err != nil:
		return err
	case normal(stored.Document) == normal(document):
		did.Done = "unchanged"
		did.Version = stored.Version
		return did.report(s, "policy "+name, false)
	}
	check := map[string]string{"Change": "PolicyVersion", "PolicyName": name, "PolicyDocument": document}
	did.Rights, err = confirmLosses(ctx, s, f, check, name, "replace it")
	if err != nil {
		return err
	}
	did.Done = "replaced"
	if stopsShort(s, f.DryRun) {
		return did.report(s, "policy "+name, true)
	}
	params["SetAsDefault"], params["RotateStrategy"] = "true", "DeleteOldestNonDefaultVersionWhenLimitExceeded"
	var answer struct{ PolicyVersion ramVersion }
	resp, err := s.CallRAM(ctx, protocol.ActionCreatePolicyVersion, params, &answer)
	if err != nil {
		return err
	}
	did.Version, did.Answered = answer.PolicyVersion.VersionId, cli.AnsweredBy(resp)
	return show(s, did, func(w io.Writer) {
		fmt.Fprintf(w, "policy %s is replaced: %s counts\n", name, cli.Printable(did.Version))
	})
}

func deletePolicyParams(name string) map[string]string {
	return map[string]string{"PolicyName": name, "CascadingDelete": "true"}
}

func newPolicyDeleteCommand(v *cli.Verb) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{Use: "delete POLICY", Short: "Delete a policy that no user has, with all its versions"}
	f.AddTo(c)
	return onPolicy(v, c, func(ctx context.Context, s *cli.Session, p attachment) error {
		name := p.Name
		if err := cmp.Or(checkCustom(p), f.Check(s)); err != nil {
			return err
		}
		holders, err := holdersOf(ctx, s, name)
		if err != nil {
			return err
		}
		if len(holders) > 0 {
			return fmt.Errorf("policy %s is attached to %s; first: meridian policy detach %[1]s %[3]s", name, strings.Join(holders, ", "), holders[0])
		}
		err = f.Ask(s, name, "delete it", func(w io.Writer) {
			cli.Fields(w, "policy", name, "users", "none", "deleted", "all its versions, for good")
		})
		if err != nil {
			return err
		}
		did := change{Done: "deleted", Policy: name, Reason: f.Reason}
		return did.carryOut(ctx, s, protocol.ActionDeletePolicy, f.Params(deletePolicyParams(name)), "policy "+name, f.DryRun)
	})
}
