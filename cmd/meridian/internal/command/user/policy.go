package user

import (
	"context"
	"io"
	"strconv"

	"github.com/spf13/cobra"

	"meridian/cluster/api/policycatalog"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// NewPolicyCommand returns `meridian policy` with its subcommands.
func NewPolicyCommand() *cobra.Command {
	v := &cli.APICommand{}
	c := &cobra.Command{
		Use:   "policy",
		Short: "Create policies and attach them to users",
		Long: `Creates policies and attaches them to users. Policies use the RAM policy
language. For the policy of a single key, see "meridian key policy".`,
		Example: `  meridian policy put payments-app --in policy.json
  meridian policy attach AliyunKMSReadOnlyAccess auditor`,
	}
	v.AddTo(c)
	c.AddCommand(
		newPolicyPutCommand(v),
		newPolicyGetCommand(v),
		newPolicyDiffCommand(v),
		newPolicyListCommand(v),
		newPolicyVersionsCommand(v),
		newPolicyDeleteCommand(v),
		newPolicyAttachCommand(v),
		newPolicyDetachCommand(v),
		newPolicyCheckCommand(v),
	)
	return c
}

// The values of RAM's PolicyType.
const (
	policyTypeCustom = "Custom"
	policyTypeSystem = "System"
)

// policyRef identifies a policy as RAM does, by name and type.
type policyRef struct {
	Name string `json:"policy"`
	Type string `json:"type"` // Custom, System
}

// resolvePolicy finds the type of a policy by its name. A name that no system policy has counts as custom, whether or
// not that policy exists. A custom policy wins over a system policy that a later release added under the same name.
func resolvePolicy(ctx context.Context, s *cli.Session, name string) (policyRef, error) {
	switch {
	case policycatalog.SystemPolicy(name) == nil:
		return policyRef{name, policyTypeCustom}, nil
	case policycatalog.IsReservedPolicyName(name), s.Explain:
		return policyRef{name, policyTypeSystem}, nil
	}
	_, _, err := getPolicy(ctx, s, policyRef{name, policyTypeCustom})
	if clierr.ExitCode(err) == clierr.ExitNotFound {
		return policyRef{name, policyTypeSystem}, nil
	}
	return policyRef{name, policyTypeCustom}, err
}

// withPolicyArg sets up c to take one policy name, and to run do with the resolved policy.
func withPolicyArg(
	v *cli.APICommand,
	c *cobra.Command,
	do func(context.Context, *cli.Session, policyRef) error,
) *cobra.Command {
	return withOneArg(v, c, completePolicies(v), func(ctx context.Context, s *cli.Session, name string) error {
		p, err := resolvePolicy(ctx, s, name)
		if err != nil {
			return err
		}
		return do(ctx, s, p)
	})
}

// params returns the request parameters that identify the policy.
func (a policyRef) params() map[string]string {
	return map[string]string{"PolicyName": a.Name, "PolicyType": a.Type}
}

// policySummary is a policy as `meridian policy list` shows it.
type policySummary struct {
	policyRef
	Description string `json:"description"`
	Version     string `json:"version"` // the default version, which is in effect
	Updated     string `json:"updated"`
	Users       int    `json:"users"`
}

// ramPolicy is the Policy object of RAM's responses.
type ramPolicy struct {
	PolicyName, PolicyType, Description, DefaultVersion, UpdateDate string
	AttachmentCount                                                 int
}

func (p ramPolicy) view() policySummary {
	return policySummary{
		policyRef:   policyRef{p.PolicyName, p.PolicyType},
		Description: p.Description,
		Version:     p.DefaultVersion,
		Updated:     p.UpdateDate,
		Users:       p.AttachmentCount,
	}
}

// policyVersion is the result of `meridian policy get`.
type policyVersion struct {
	Version  string `json:"version"`
	Default  bool   `json:"default"` // this version is in effect
	Created  string `json:"created"`
	Document string `json:"document"` // JSON, exactly as it was stored
}

// ramVersion is the PolicyVersion object of RAM's responses.
type ramVersion struct {
	VersionId                  string
	IsDefaultVersion           bool
	CreateDate, PolicyDocument string
}

func (v ramVersion) view() policyVersion {
	return policyVersion{v.VersionId, v.IsDefaultVersion, v.CreateDate, v.PolicyDocument}
}

// getPolicy returns a policy and its default version.
func getPolicy(ctx context.Context, s *cli.Session, p policyRef) (policySummary, policyVersion, error) {
	var body struct {
		Policy               ramPolicy
		DefaultPolicyVersion ramVersion
	}
	_, err := s.CallRAM(ctx, protocol.ActionGetPolicy, p.params(), &body)
	return body.Policy.view(), body.DefaultPolicyVersion.view(), err
}

// getPolicyVersion returns the version of a policy with the given id, or the default version if id is empty.
func getPolicyVersion(ctx context.Context, s *cli.Session, p policyRef, id string) (policyVersion, error) {
	if id == "" {
		_, v, err := getPolicy(ctx, s, p)
		return v, err
	}
	var body struct{ PolicyVersion ramVersion }
	params := p.params()
	params["VersionId"] = id
	_, err := s.CallRAM(ctx, protocol.ActionGetPolicyVersion, params, &body)
	return body.PolicyVersion.view(), err
}

func listPolicies(ctx context.Context, s *cli.Session) ([]policySummary, error) {
	type response struct {
		Policies struct{ Policy []ramPolicy }
		pagination
	}
	all := []policySummary{}
	err := eachPage(ctx, s, protocol.ActionListPolicies, func(a response) {
		all = append(all, mapSlice(a.Policies.Policy, ramPolicy.view)...)
	})
	return all, err
}

func completePolicies(v *cli.APICommand) cobra.CompletionFunc {
	return completeNames(v, listPolicies, func(p policySummary) string { return p.Name })
}

func newPolicyGetCommand(v *cli.APICommand) *cobra.Command {
	c := &cobra.Command{
		Use:   "get POLICY",
		Short: "Show a policy document",
		Example: `  meridian policy get payments-app > policy.json
  meridian policy get payments-app --version v1 | meridian policy put payments-app    # go back`,
	}
	id := c.Flags().String("version", "", "policy `VERSION`, such as v1 (default: the current version)")
	var lint cli.LintFlags
	lint.AddTo(c)
	return withPolicyArg(v, c, func(ctx context.Context, s *cli.Session, p policyRef) error {
		version, err := getPolicyVersion(ctx, s, p, *id)
		if err != nil {
			return err
		}
		if err := printResult(s, version, func(w io.Writer) { writeDocument(w, version.Document) }); err != nil {
			return err
		}
		return lint.Check(ctx, s, cli.PolicyDocument{Name: p.Name, Text: version.Document})
	})
}

// policyList is the result of `meridian policy list`.
type policyList struct {
	Policies []policySummary `json:"policies"`
	Total    int             `json:"total"`
}

func newPolicyListCommand(v *cli.APICommand) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List system and custom policies",
		Example: `  meridian policy list`,
		Args:    cli.NoArgs,
		RunE: v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := listPolicies(ctx, s)
			if err != nil {
				return err
			}
			header := []string{"POLICY", "TYPE", "VERSION", "USERS", "UPDATED", "DESCRIPTION"}
			return printRows(s, policyList{all, len(all)}, all, header, func(p policySummary) []string {
				return []string{p.Name, p.Type, p.Version, strconv.Itoa(p.Users), cliout.FormatDate(p.Updated), p.Description}
			})
		}),
	}
}

// versionList is the result of `meridian policy versions`.
type versionList struct {
	Versions []policyVersion `json:"versions"`
}

func newPolicyVersionsCommand(v *cli.APICommand) *cobra.Command {
	c := &cobra.Command{
		Use:     "versions POLICY",
		Short:   "List the stored versions of a policy, oldest first",
		Example: `  meridian policy versions payments-app`,
	}
	var lint cli.LintFlags
	lint.AddTo(c)
	return withPolicyArg(v, c, func(ctx context.Context, s *cli.Session, p policyRef) error {
		var body struct {
			PolicyVersions struct{ PolicyVersion []ramVersion }
		}
		if _, err := s.CallRAM(ctx, protocol.ActionListPolicyVersions, p.params(), &body); err != nil {
			return err
		}
		all := mapSlice(body.PolicyVersions.PolicyVersion, ramVersion.view)
		err := printRows(s, versionList{all}, all, []string{"VERSION", "CREATED", ""}, func(v policyVersion) []string {
			if v.Default {
				return []string{v.Version, v.Created, "default"}
			}
			return []string{v.Version, v.Created, ""}
		})
		if err != nil {
			return err
		}
		documents := mapSlice(all, func(v policyVersion) cli.PolicyDocument {
			return cli.PolicyDocument{Name: p.Name + " " + v.Version, Text: v.Document}
		})
		return lint.Check(ctx, s, documents...)
	})
}
