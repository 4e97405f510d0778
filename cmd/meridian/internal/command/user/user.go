package user

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// NewCommand returns `meridian user` with its subcommands.
func NewCommand() *cobra.Command {
	v := &cli.APICommand{}
	c := &cobra.Command{
		Use:   "user",
		Short: "Create and manage users",
		Long: `Creates and manages users. Give each application its own user.

A user signs requests with its access keys ("meridian ak") and gets permissions
from its policies ("meridian policy").`,
		Example: `  meridian user list
  meridian user describe payments-app`,
	}
	v.AddTo(c)
	c.AddCommand(
		newUserCreateCommand(v), newUserListCommand(v), newUserDescribeCommand(v),
		newUserEnableCommand(v), newUserDisableCommand(v), newUserLimitCommand(v), newUserDeleteCommand(v),
		newUserExportCommand(v), newUserImportCommand(v),
	)
	return c
}

func completeUsers(v *cli.APICommand) cobra.CompletionFunc {
	return completeNames(v, (*cli.Session).Users, func(u kms.User) string { return u.Name })
}

// userList is the result of `meridian user list`.
type userList struct {
	Users []kms.User `json:"users"`
	Total int        `json:"total"`
}

func newUserListCommand(v *cli.APICommand) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List users",
		Example: `  meridian user list`,
		Args:    cli.NoArgs,
		RunE: v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
			all, err := s.Users(ctx)
			if err != nil {
				return err
			}
			header := []string{"USER", "STATUS", "CREATED", "LIMITS", "COMMENTS"}
			if slices.ContainsFunc(all, func(u kms.User) bool { return u.Pairing != nil }) {
				header = append(header, "HOME")
			}
			return printRows(s, userList{all, len(all)}, all, header, func(u kms.User) []string {
				cells := []string{u.Name, u.Status, cliout.FormatDate(u.Created), u.LimitsText(), u.Comments}
				return append(cells, homeText(u.Pairing))[:len(header)]
			})
		}),
	}
}

// userDetails is the result of `meridian user describe`.
type userDetails struct {
	kms.User
	Policies   []kms.PolicyRef `json:"policies"`
	AccessKeys []kms.AccessKey `json:"access_keys"`
}

// describeUser fetches a user, its policies, and its access keys with their last use.
func describeUser(ctx context.Context, s *cli.Session, name string) (d userDetails, err error) {
	d.User, err = s.GetUser(ctx, name)
	if err != nil {
		return d, err
	}
	d.Policies, err = s.AttachedPolicies(ctx, name)
	if err != nil {
		return d, err
	}
	d.AccessKeys, err = s.AccessKeys(ctx, name)
	if err != nil {
		return d, err
	}
	return d, addLastUse(ctx, s, d.AccessKeys)
}

// write prints the user's details, followed by the label and value pairs in more.
func (d userDetails) write(w io.Writer, more ...string) {
	policies := strings.Join(mapSlice(d.Policies, func(a kms.PolicyRef) string { return a.Name }), ", ")
	pairs := []string{
		"user", d.Name,
		"id", d.ID,
		"status", d.Status,
		"display name", d.DisplayName,
		"comments", d.Comments,
		"created", d.Created,
		"home", homeText(d.Pairing),
		"imported from", strings.Join(d.ImportedFrom, ", "),
		"limits", d.User.LimitsText(),
		"policies", cmp.Or(policies, "none"),
	}
	for _, k := range d.AccessKeys {
		pairs = append(pairs, "access key", fmt.Sprintf("%s  %s, last used: %s", k.ID, k.Status, k.LastUseText()))
	}
	cliout.Fields(w, append(pairs, more...)...)
}

// otherRegions returns the sorted regions that may hold a copy of one of the user's access keys.
func (d userDetails) otherRegions() []string {
	regions := slices.Concat(mapSlice(d.AccessKeys, kms.AccessKey.OtherRegions)...)
	return slices.Compact(slices.Sorted(slices.Values(regions)))
}

func newUserDescribeCommand(v *cli.APICommand) *cobra.Command {
	c := &cobra.Command{
		Use:     "describe USER",
		Short:   "Show a user with its policies and access keys",
		Example: `  meridian user describe payments-app`,
	}
	return withOneArg(v, c, completeUsers(v), func(ctx context.Context, s *cli.Session, name string) error {
		d, err := describeUser(ctx, s, name)
		if err != nil {
			return err
		}
		return printResult(s, d, func(w io.Writer) { d.write(w) })
	})
}
