package user

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/access"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

var userName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,64}$`)

// ownPolicyName is the user's name, as far as a policy may have it.
func ownPolicyName(user string) string { return strings.NewReplacer(".", "-", "_", "-").Replace(user) }

// ownPolicyDescription tells a user's own policy from another of that name.
func ownPolicyDescription(user string) string { return "The own policy of user " + user + "." }

// creation is a user that is to be made.
type creation struct {
	name, comments string
	grant          grant
	policies       []string // that exist
	accessKey      accessKeyFlags
	dryRun         bool
	lint           cli.LintFlags

	document string       // of its own policy; empty: it gets none
	attached []attachment // policies, with their types
}

func newUserCreateCommand(v *cli.Verb) *cobra.Command {
	var n creation
	c := &cobra.Command{
		Use:   "create USER",
		Short: "Make a user with its policy and an access key",
		Long: `Makes a user, a policy of that name that allows --allow on each --key, and an access key.
If a step fails, those before it are undone. The policy names the key behind an alias: it
does not follow when the alias is moved.

` + envFileHelp + "\n\n" + wordsHelp(),
		Example: `  umask 077
  meridian user create payments-app --key alias/payments --allow encrypt,decrypt > app.env
  meridian user create refunds --key alias/payments --allow decrypt --context app=refunds > refunds.env
  meridian user create auditor --policy AliyunKMSReadOnlyAccess > auditor.env`,
	}
	n.grant.addTo(c, v)
	n.accessKey.addTo(c)
	c.Flags().StringSliceVar(&n.policies, "policy", nil, "`NAME` of a policy to attach, also a system policy (repeatable)")
	_ = c.RegisterFlagCompletionFunc("policy", completePolicies(v)) // the flag is there
	c.Flags().StringVar(&n.comments, "comments", "", "`TEXT` about the user, such as whom to ask")
	cli.AddDryRun(c, &n.dryRun)
	n.lint.AddTo(c)
	return onOne(v, c, cobra.NoFileCompletions, func(ctx context.Context, s *cli.Session, name string) error {
		n.name = name
		return n.run(ctx, s)
	})
}

func (n *creation) run(ctx context.Context, s *cli.Session) error {
	if err := n.check(ctx, s); err != nil {
		return err
	}
	if stopsShort(s, n.dryRun) {
		return change{Done: "created", User: n.name, Policy: n.own(), Document: n.document}.report(s, "user "+n.name, true)
	}
	region, err := s.Whereabouts(ctx)
	if err != nil {
		return err
	}
	if _, err := s.CallRAM(ctx, protocol.ActionCreateUser, ofUser(n.name, map[string]string{"Comments": n.comments}), nil); err != nil {
		if outcomeUnknown(err) {
			return cli.FailAfter(err, "user %s may have been made, without access key or policy (then: meridian user delete %s): ", n.name, n.name)
		}
		return err
	}
	if err := n.equip(ctx, s, region); err != nil && !s.Explain {
		return n.undo(context.WithoutCancel(ctx), s, err)
	} else if err != nil {
		return err
	}
	if n.document == "" && len(n.policies) == 0 {
		s.Hint("User %s may do nothing yet: meridian policy attach POLICY %[1]s", n.name)
	}
	return nil
}

// own is the name of its own policy, if it gets one.
func (n *creation) own() string {
	if n.document == "" {
		return ""
	}
	return ownPolicyName(n.name)
}

// check finds all that can be known to fail, and the document.
func (n *creation) check(ctx context.Context, s *cli.Session) (err error) {
	if !userName.MatchString(n.name) {
		return cli.UsageError("%q is no name for a user: take 1 to 64 letters, digits, and . _ -", n.name)
	}
	if _, err := n.accessKey.params(); err != nil {
		return err
	}
	n.document, err = n.grant.document(ctx, s)
	if err != nil {
		return err
	}
	if _, err := getUser(ctx, s, n.name); err == nil && !s.Explain {
		return fmt.Errorf("user %s exists already; nothing was changed. Another access key: meridian ak create %[1]s. To begin anew: meridian user delete %[1]s", n.name)
	} else if unlessGone(err) != nil {
		return err
	}
	return n.checkPolicies(ctx, s)
}

func (n *creation) checkPolicies(ctx context.Context, s *cli.Session) error {
	n.policies = slices.Compact(slices.Sorted(slices.Values(n.policies)))
	isSystem := func(name string) bool { return name == "" || access.SystemPolicy(name) != nil }
	count := len(slices.DeleteFunc(append(slices.Clone(n.policies), n.own()), isSystem))
	if count > protocol.MaxUserPolicies {
		return cli.UsageError("a user has at most %d policies beside system policies, and these are %d", protocol.MaxUserPolicies, count)
	}
	for _, name := range n.policies {
		p, err := resolvePolicy(ctx, s, name)
		if err == nil {
			_, _, err = getPolicy(ctx, s, p)
		}
		if err != nil {
			return err
		}
		n.attached = append(n.attached, p)
	}
	if err := lintStored(ctx, s, &n.lint, n.attached...); err != nil {
		return err
	}
	if n.own() == "" {
		return nil
	}
	own, err := resolvePolicy(ctx, s, n.own())
	if err == nil {
		_, _, err = getPolicy(ctx, s, own)
	}
	if err == nil && !s.Explain {
		return fmt.Errorf("the user's own policy would be called %s, and there is one of that name; nothing was changed. Take another name, or give --policy %[1]s in place of --key", n.own())
	}
	return unlessGone(err)
}

// equip gives the new user its policies, and last its access key.
func (n *creation) equip(ctx context.Context, s *cli.Session, region *cli.ReadyRegion) error {
	policies := n.attached
	if own := n.own(); own != "" {
		params := map[string]string{"PolicyName": own, "Description": ownPolicyDescription(n.name), "PolicyDocument": n.document}
		if _, err := s.CallRAM(ctx, protocol.ActionCreatePolicy, params, nil); err != nil {
			return err
		}
		policies = append([]attachment{{own, custom}}, policies...)
	}
	for _, p := range policies {
		if _, err := s.CallRAM(ctx, protocol.ActionAttachPolicyToUser, ofUser(n.name, p.params()), nil); err != nil {
			return err
		}
	}
	k, err := n.accessKey.issue(ctx, s, n.name, region)
	if err != nil {
		return err
	}
	return k.write(s)
}

// undo deletes the user with what it has by now, which the region knows better than a call without an answer.
func (n *creation) undo(ctx context.Context, s *cli.Session, cause error) error {
	if err := n.remove(ctx, s); err != nil {
		return cli.FailAfter(cause, "user %s is half made and could not be removed (%v); meridian user delete %s does that. It failed at: ", n.name, err, n.name)
	}
	return cli.FailAfter(cause, "user %s was not made, and nothing of it is left: ", n.name)
}

func (n *creation) remove(ctx context.Context, s *cli.Session) error {
	keys, err := accessKeysOf(ctx, s, n.name)
	if err != nil {
		return err
	}
	policies, err := attachments(ctx, s, n.name)
	if err != nil {
		return err
	}
	var own string
	if n.own() != "" {
		own, err = ownPolicy(ctx, s, n.name)
		if err != nil {
			return err
		}
	}
	_, err = removeUser(ctx, s, n.name, keys, policies, own, new(cli.ConfirmFlags))
	return err
}

// outcomeUnknown says that a write which failed may have been done.
func outcomeUnknown(err error) bool {
	return cli.ExitOf(err) == cli.ExitUnavailable || cli.ExitOf(err) == cli.ExitInterrupted
}
