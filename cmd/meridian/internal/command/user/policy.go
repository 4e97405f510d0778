package user

import (
	"context"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"meridian/cluster/access"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// NewPolicyCommand is `meridian policy`.
func NewPolicyCommand() *cobra.Command {
	v := &cli.Verb{}
	c := &cobra.Command{
		Use:   "policy",
		Short: "Write policies, and give them to users",
		Long:  `Policies are written in RAM's language. That of a single key: meridian key policy.`,
	}
	v.AddTo(c)
	c.AddCommand(
		newPolicyPutCommand(v), newPolicyGetCommand(v), newPolicyDiffCommand(v), newPolicyListCommand(v), newPolicyVersionsCommand(v),
		newPolicyDeleteCommand(v), newPolicyAttachCommand(v), newPolicyDetachCommand(v), newPolicyCheckCommand(v),
	)
	return c
}

// The types of policies.
const custom, system = "Custom", "System"

// attachment names a policy as RAM wants it.
type attachment struct {
	Name string `json:"policy"`
	Type string `json:"type"` // Custom, System
}

// resolvePolicy finds the type of a policy by its name. A custom policy wins over a system policy that a later release
// added under the same name.
func resolvePolicy(ctx context.Context, s *cli.Session, name string) (attachment, error) {
	switch {
	case access.SystemPolicy(name) == nil:
		return attachment{name, custom}, nil
	case access.IsReservedPolicyName(name), s.Explain:
		return attachment{name, system}, nil
	}
	_, _, err := getPolicy(ctx, s, attachment{name, custom})
	if cli.ExitOf(err) == cli.ExitNotFound {
		return attachment{name, system}, nil
	}
	return attachment{name, custom}, err
}

// onPolicy makes c a subcommand whose only argument is a policy.
func onPolicy(v *cli.Verb, c *cobra.Command, do func(context.Context, *cli.Session, attachment) error) *cobra.Command {
	return onOne(v, c, completePolicies(v), func(ctx context.Context, s *cli.Session, name string) error {
		p, err := resolvePolicy(ctx, s, name)
		if err != nil {
			return err
		}
		return do(ctx, s, p)
	})
}

func (a attachment) params() map[string]string {
	return map[string]string{"PolicyName": a.Name, "PolicyType": a.Type}
}

// namedPolicy is a policy as the command line shows it.
type namedPolicy struct {
	attachment
	Description string `json:"description"`
	Version     string `json:"version"` // that counts
	Updated     string `json:"updated"`
	Users       int    `json:"users"`
}

// ramPolicy is Policy of RAM's answers.
type ramPolicy struct {
	PolicyName, PolicyType, Description, DefaultVersion, UpdateDate string
	AttachmentCount                                                 int
}

func (p ramPolicy) view() namedPolicy {
	return namedPolicy{attachment{p.PolicyName, p.PolicyType}, p.Description, p.DefaultVersion, p.UpdateDate, p.AttachmentCount}
}

// policyVersion is the result of `meridian policy get`.
type policyVersion struct {
	Version  string `json:"version"`
	Default  bool   `json:"default"` // it counts
	Created  string `json:"created"`
	Document string `json:"document"` // JSON, as it was put
}

// ramVersion is PolicyVersion of RAM's answers.
type ramVersion struct {
	VersionId                  string
	IsDefaultVersion           bool
	CreateDate, PolicyDocument string
}

func (v ramVersion) view() policyVersion {
	return policyVersion{v.VersionId, v.IsDefaultVersion, v.CreateDate, v.PolicyDocument}
}

// getPolicy returns a policy with the version that counts.
func getPolicy(ctx context.Context, s *cli.Session, p attachment) (namedPolicy, policyVersion, error) {
	var answer struct {
		Policy               ramPolicy
		DefaultPolicyVersion ramVersion
	}
	_, err := s.CallRAM(ctx, protocol.ActionGetPolicy, p.params(), &answer)
	return answer.Policy.view(), answer.DefaultPolicyVersion.view(), err
}

// getVersion returns one version; without an id, the one that counts.
func getVersion(ctx context.Context, s *cli.Session, p attachment, id string) (policyVersion, error) {
	if id == "" {
		_, v, err := getPolicy(ctx, s, p)
		return v, err
	}
	var answer struct{ PolicyVersion ramVersion }
	params := p.params()
	params["VersionId"] = id
	_, err := s.CallRAM(ctx, protocol.ActionGetPolicyVersion, params, &answer)
	return answer.PolicyVersion.view(), err
}

func allPolicies(ctx context.Context, s *cli.Session) ([]namedPolicy, error) {
	type answer struct {
		Policies struct{ Policy []ramPolicy }
		page
	}
	all := []namedPolicy{}
	err := eachPage(ctx, s, protocol.ActionListPolicies, func(a answer) { all = append(all, each(a.Policies.Policy, ramPolicy.view)...) })
	return all, err
}

func completePolicies(v *cli.Verb) cobra.CompletionFunc {
	return names(v, allPolicies, func(p namedPolicy) string { return p.Name })
}

func newPolicyGetCommand(v *cli.Verb) *cobra.Command {
	c := &cobra.Command{
		Use:   "get POLICY",
		Short: "Show the text of a policy",
		Example: `  meridian policy get payments-app > policy.json
  meridian policy get payments-app --version v1 | meridian policy put payments-app    # go back`,
	}
	id := c.Flags().String("version", "", "`VERSION` such as v1 (default: the one that counts)")
	var lint cli.LintFlags
	lint.AddTo(c)
	return onPolicy(v, c, func(ctx context.Context, s *cli.Session, p attachment) error {
		version, err := getVersion(ctx, s, p, *id)
		if err != nil {
			return err
		}
		if err := show(s, version, func(w io.Writer) { writeDocument(w, version.Document) }); err != nil {
			return err
		}
		return lint.Check(ctx, s, cli.PolicyDocument{Name: p.Name, Text: version.Document})
	})
}

// policyList is the result of `meridian policy list`.
type policyList struct {
	Policies []namedPolicy `json:"policies"`
	Total    int           `json:"total"`
}

func newPolicyListCommand(v *cli.Verb) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the system policies, and yours",
		Args:  cli.NoArgs,
		RunE: v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := allPolicies(ctx, s)
			if err != nil {
				return err
			}
			return rows(s, policyList{all, len(all)}, all, []string{"POLICY", "TYPE", "VERSION", "USERS", "UPDATED", "DESCRIPTION"}, func(p namedPolicy) []string {
				return []string{p.Name, p.Type, p.Version, strconv.Itoa(p.Users), cli.Day(p.Updated), p.Description}
			})
		}),
	}
}

// versionList is the result of `meridian policy versions`.
type versionList struct {
	Versions []policyVersion `json:"versions"`
}

func newPolicyVersionsCommand(v *cli.Verb) *cobra.Command {
	c := &cobra.Command{Use: "versions POLICY", Short: "List the versions of a policy that are kept, the oldest first"}
	var lint cli.LintFlags
	lint.AddTo(c)
	return onPolicy(v, c, func(ctx context.Context, s *cli.Session, p attachment) error {
		var answer struct {
			PolicyVersions struct{ PolicyVersion []ramVersion }
		}
		if _, err := s.CallRAM(ctx, protocol.ActionListPolicyVersions, p.params(), &answer); err != nil {
			return err
		}
		all := each(answer.PolicyVersions.PolicyVersion, ramVersion.view)
		err := rows(s, versionList{all}, all, []string{"VERSION", "CREATED", ""}, func(v policyVersion) []string {
			if v.Default {
				return []string{v.Version, v.Created, "counts"}
			}
			return []string{v.Version, v.Created, ""}
		})
		if err != nil {
			return err
		}
		documents := each(all, func(v policyVersion) cli.PolicyDocument {
			return cli.PolicyDocument{Name: p.Name + " " + v.Version, Text: v.Document}
		})
		return lint.Check(ctx, s, documents...)
	})
}
