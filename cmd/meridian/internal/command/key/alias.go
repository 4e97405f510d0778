package key

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// aliasList is the result of `meridian alias list`.
type aliasList struct {
	Aliases []cli.Alias `json:"aliases"`
	Total   int         `json:"total"`
}

// NewAliasCommand is `meridian alias`.
func NewAliasCommand() *cobra.Command {
	v := &cli.Verb{}
	c := &cobra.Command{Use: "alias", Short: "Create, move, list and delete aliases"}
	v.AddTo(c)
	c.AddCommand(
		newAliasPointCommand(v, "create", "Give a key a name", protocol.ActionCreateAlias, "created"),
		newAliasPointCommand(v, "retarget", "Point a name at another key", protocol.ActionUpdateAlias, "moved"),
		newAliasListCommand(v), newAliasDeleteCommand(v),
	)
	return c
}

// aliasName takes NAME for alias/NAME, and an ARN of this form for its name.
func aliasName(text string) (string, error) {
	switch i := strings.Index(text, ":alias/"); {
	case strings.HasPrefix(text, "acs:kms:") && i > 0:
		return text[i+1:], nil
	case strings.HasPrefix(text, "alias/"):
		return text, nil
	}
	return "", cli.UsageError("%q is no alias: each begins with alias/", text)
}

// newAliasPointCommand is a verb that points a name at a key.
func newAliasPointCommand(v *cli.Verb, verb, short, action, done string) *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use:   verb + " ALIAS KEY",
		Short: short,
		Args:  cobra.ExactArgs(2),
		ValidArgsFunction: func(c *cobra.Command, args []string, toComplete string) ([]cobra.Completion, cobra.ShellCompDirective) {
			switch {
			case len(args) == 0 && verb == "retarget":
				return v.CompleteAliases(c, args, toComplete)
			case len(args) == 1:
				return v.CompleteKeys(c, nil, toComplete)
			}
			return nil, cobra.ShellCompDirectiveNoFileComp
		},
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		name, err := aliasName(args[0])
		if err != nil {
			return err
		}
		id, err := s.KeyID(ctx, args[1])
		if err != nil {
			return err
		}
		if dryRun && !s.Explain {
			return dryRunPoint(ctx, s, verb, name, id)
		}
		return carryOut(ctx, s, action, map[string]string{"AliasName": name, "KeyId": id}, change{Done: done, Alias: name, Key: id}, fmt.Sprintf("%s names key %s", name, id))
	})
	cli.AddDryRun(c, &dryRun)
	return c
}

// dryRunPoint says what create or retarget would do.
func dryRunPoint(ctx context.Context, s *cli.Session, verb, name, id string) error {
	k, err := possible(ctx, s, id, verb+" alias", "PendingDeletion")
	if err != nil {
		return err
	}
	old, err := s.Describe(ctx, name)
	switch {
	case verb == "create" && err == nil:
		return cli.Fail(cli.ExitFailed, fmt.Errorf("%s exists already and names key %s; nothing was done", name, old.ID))
	case verb == "create" && cli.ExitOf(err) == cli.ExitNotFound:
		return wouldDo(s, "create "+name+" for", "key "+k.ID, "")
	case err != nil:
		return err
	}
	return wouldDo(s, "move "+name+" from key "+old.ID+" to", "key "+k.ID, "")
}

func newAliasListCommand(v *cli.Verb) *cobra.Command {
	return &cobra.Command{
		Use:               "list [KEY]",
		Short:             "List the aliases, all or a key's",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: v.CompleteKeys,
		RunE: v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
			action := protocol.ActionListAliases
			params := map[string]string{}
			if len(args) == 1 {
				id, err := s.KeyID(ctx, args[0])
				if err != nil {
					return err
				}
				action = protocol.ActionListAliasesByKeyId
				params["KeyId"] = id
			}
			aliases := []cli.Alias{}
			err := s.EachAliasOf(ctx, action, params, func(a cli.Alias) bool {
				aliases = append(aliases, a)
				return true
			})
			if err != nil {
				return err
			}
			if s.Explain {
				return cli.ErrExplained
			}
			return cli.Rows(s.Printer, aliasList{aliases, len(aliases)}, aliases, []string{"ALIAS", "KEY"}, func(a cli.Alias) []string {
				return []string{a.Name, a.KeyID}
			})
		}),
	}
}

func newAliasDeleteCommand(v *cli.Verb) *cobra.Command {
	var f cli.ConfirmFlags
	c := &cobra.Command{
		Use:               "delete ALIAS",
		Short:             "Remove a name; the key stays",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: v.CompleteAliases,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		name, err := aliasName(args[0])
		if err != nil {
			return err
		}
		if err := f.Check(s); err != nil {
			return err
		}
		k, err := s.Describe(ctx, name)
		if err != nil {
			return err
		}
		if err := f.Confirm(ctx, s, &k, name, "delete the alias",
			"  callers", "that use "+name+" fail once this command returns; the key stays, and what is encrypted under it"); err != nil {
			return err
		}
		if f.DryRun && !s.Explain {
			return change{Use: k.Use}.would(s, "delete", name)
		}
		return carryOut(ctx, s, protocol.ActionDeleteAlias, f.Params(map[string]string{"AliasName": name}), change{Done: "deleted", Alias: name, Key: k.ID, Reason: f.Reason}, name+" is deleted")
	})
	f.AddTo(c)
	return c
}
