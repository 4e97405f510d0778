package user

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/catalog"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// checked is the result of `meridian policy check`.
type checked struct {
	cli.Rights
	Keys   []keyToJudge `json:"keys_to_judge,omitempty"`
	Judged bool         `json:"judged"` // else nothing was changed
}

type keyToJudge struct {
	KeyID   string   `json:"key_id"`
	Unknown []string `json:"unknown_users,omitempty"` // who gain nothing
	digest  string
}

type checkFlags struct {
	in                        *string
	attach, detach, key, user string
	judge, all                bool
	confirm                   cli.ConfirmFlags
	lint                      cli.LintFlags
}

func newPolicyCheckCommand(v *cli.Verb) *cobra.Command {
	var f checkFlags
	c := &cobra.Command{
		Use:   "check [POLICY]",
		Short: "Find statements that never match, or show who gains and loses by a change",
		Long: `Without arguments, lists the parts of the region's policies and key policies that can never
match a request, each with its correction.

With a change, compares the permissions of each user on each key before and after it. A change
is a new text for a policy, attaching or detaching a policy, or a new policy for a key. Only
--judge changes anything.

Key policies that were stored before the region had users give nobody anything until they are
judged. --judge shows what they would give and, once that is confirmed, has them judged.`,
		Example: `  meridian policy check --strict
  meridian policy check payments-app --in policy.json
  meridian policy check AliyunKMSReadOnlyAccess --attach payments-app
  meridian policy check --key alias/payments --in key-policy.json
  meridian policy check --judge alias/payments
  meridian policy check --judge --all`,
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: completing(completePolicies(v)),
	}
	fl := c.Flags()
	f.in = addIn(c)
	fl.StringVar(&f.attach, "attach", "", "`USER` who is to get the policy")
	fl.StringVar(&f.detach, "detach", "", "`USER` who is to lose it")
	fl.StringVar(&f.key, "key", "", "`KEY` whose policy the text is to be")
	fl.StringVar(&f.user, "user", "", "show this `USER` alone")
	fl.BoolVar(&f.judge, "judge", false, "have the stored policy of the KEY that follows judged")
	fl.BoolVar(&f.all, "all", false, "with --judge: those of all keys")
	f.confirm.AddTo(c)
	f.lint.AddTo(c)
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		return f.run(ctx, s, append(args, "")[0])
	})
	return c
}

func (f *checkFlags) run(ctx context.Context, s *cli.Session, name string) error {
	if name+*f.in+f.attach+f.detach+f.key+f.user == "" && !f.judge && !f.all && !f.confirm.Yes {
		return lintRegion(ctx, s, &f.lint)
	}
	params, err := f.change(ctx, s, name)
	if err != nil {
		return err
	}
	result, err := checkPolicy(ctx, s, params)
	switch {
	case err != nil:
		return err
	case len(result.Keys) > 0 || s.Explain && params["Change"] == "Judge":
		return result.judge(ctx, s, &f.confirm)
	case params["Change"] == "Judge" && result.Truncated:
		return fmt.Errorf("the next key's policy makes more than %d differences, too many to show: look at it by meridian key policy get, and have it judged by putting it anew", protocol.MaxDifferences)
	case params["Change"] == "Judge":
		return show(s, result, func(w io.Writer) { fmt.Fprintln(w, "no key policy that names users is left to be judged") })
	}
	return show(s, result, result.write)
}

// change returns the parameters of the one change that flags and argument name.
func (f *checkFlags) change(ctx context.Context, s *cli.Session, name string) (params map[string]string, err error) {
	judges := f.judge || f.all
	user := f.attach + f.detach
	switch {
	case judges && *f.in+user+f.key == "" && f.all == (name == ""):
		if f.user != "" {
			return nil, cli.UsageError("--judge shows what every user gains: leave --user out")
		}
		params = map[string]string{"Change": "Judge"}
		if !f.all {
			params["KeyId"], err = s.KeyRef(ctx, name)
		}
		return params, cmp.Or(err, showsOnly(s, &f.confirm))
	case judges, (f.key == "") == (name == ""), user != "" && *f.in+f.key+f.user != "", f.attach != "" && f.detach != "":
		return nil, cli.UsageError("name one change: POLICY [--in FILE], POLICY --attach USER, POLICY --detach USER, --key KEY [--in FILE], --judge KEY, or --judge --all")
	case f.confirm.Yes:
		return nil, cli.UsageError("--yes is for --judge; other changes are made by policy put, attach, detach and key policy put")
	case f.key != "":
		return f.keyChange(ctx, s)
	}
	p, err := resolvePolicy(ctx, s, name)
	switch {
	case err != nil:
		return nil, err
	case f.attach != "":
		return attachmentChange("Attach", p, f.attach), lintStored(ctx, s, &f.lint, p)
	case f.detach != "":
		return attachmentChange("Detach", p, f.detach), nil
	}
	if err := checkCustom(p); err != nil {
		return nil, err
	}
	document, err := readDocument(s, *f.in)
	if err != nil {
		return nil, err
	}
	params = attachmentChange("PolicyVersion", p, f.user)
	params["PolicyDocument"] = document
	return params, f.lint.Check(ctx, s, cli.PolicyDocument{Name: name, Text: document})
}

func (f *checkFlags) keyChange(ctx context.Context, s *cli.Session) (map[string]string, error) {
	text, err := readFile(s, *f.in)
	if err == nil {
		_, err = catalog.ParseKeyPolicy(string(text))
	}
	if err != nil {
		return nil, cli.UsageError("the policy: %w", err)
	}
	key, err := s.KeyRef(ctx, f.key)
	if err != nil {
		return nil, err
	}
	document := cli.PolicyDocument{Text: strings.TrimSpace(string(text))}
	if !s.Explain {
		document.KeyID, err = s.KeyID(ctx, key)
	}
	if err != nil && !cli.Forbidden(err) { // the check needs no permission to describe the key
		return nil, err
	}
	params := ofUser(f.user, map[string]string{"Change": "KeyPolicy", "KeyId": key, "Policy": document.Text})
	return params, f.lint.Check(ctx, s, document)
}

func checkPolicy(ctx context.Context, s *cli.Session, params map[string]string) (*checked, error) {
	type ramKey struct {
		KeyId, Digest string
		UnknownUsers  struct{ UserName []string }
	}
	var answer struct {
		cli.RightsAnswer
		KeysToJudge struct{ Key []ramKey }
	}
	params["WithUses"] = "true"
	_, err := s.CallOwn(ctx, protocol.ActionCheckPolicy, params, &answer)
	return &checked{
		Rights: answer.Rights(),
		Keys:   each(answer.KeysToJudge.Key, func(k ramKey) keyToJudge { return keyToJudge{k.KeyId, k.UnknownUsers.UserName, k.Digest} }),
	}, err
}

func (c *checked) judge(ctx context.Context, s *cli.Session, f *cli.ConfirmFlags) error {
	policies := cli.Counted(uint64(len(c.Keys)), "key policy", "key policies")
	if s.Explain {
		c.Keys = []keyToJudge{{KeyID: cli.Told("KeyId", protocol.ActionCheckPolicy), digest: cli.Told("Digest", protocol.ActionCheckPolicy)}}
	} else if f.DryRun {
		return show(s, c, func(w io.Writer) { c.write(w); fmt.Fprintf(w, "%s to be judged: %s\n", policies, notConfirmed) })
	} else if !f.Yes {
		if err := f.Ask(s, "judge", "have "+policies+" judged", c.write); err != nil {
			return err
		}
	}
	for i, k := range c.Keys {
		if _, err := s.CallOwn(ctx, protocol.ActionJudgeKeyPolicy, f.Params(map[string]string{"KeyId": k.KeyID, "Digest": k.digest}), nil); err != nil {
			c.write(s.Err) // the next run no longer shows what those before give
			return cli.FailAfter(err, "%d of %s judged, and the same command goes on; key %s: ", i, policies, k.KeyID)
		}
	}
	c.Judged = true
	return show(s, c, func(w io.Writer) { c.write(w); fmt.Fprintln(w, policies, "judged from now on") })
}

func (c *checked) write(w io.Writer) {
	c.Rights.Write(w)
	for _, k := range c.Keys {
		if len(k.Unknown) > 0 {
			fmt.Fprintln(w, cli.Printable("key "+k.KeyID+" names "+strings.Join(k.Unknown, ", ")+": no such user, and one that is made later gains nothing"))
		}
	}
	if c.Truncated && len(c.Keys) > 0 {
		fmt.Fprintf(w, "these are the first %d differences or keys: once they are judged, the same command goes on\n", protocol.MaxDifferences)
	} else if c.Truncated {
		fmt.Fprintf(w, "THERE IS MORE than these %d differences: --user shows those of one\n", protocol.MaxDifferences)
	}
}
