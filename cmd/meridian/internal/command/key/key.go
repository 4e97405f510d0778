package key

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// NewCommand returns `meridian key` with its subcommands. extra holds the constructors of further subcommands, which
// other packages implement.
func NewCommand(extra ...func(*cli.APICommand) *cobra.Command) *cobra.Command {
	v := &cli.APICommand{}
	c := &cobra.Command{
		Use:   "key",
		Short: "Create, list and change keys",
		Long: `Creates, lists and changes keys.

Specify a key by alias (alias/NAME), id or ARN. In a terminal, a unique prefix
of the id is enough.`,
		Example: `  meridian key create --alias alias/payments
  meridian key list
  meridian key describe alias/payments`,
	}
	v.AddTo(c)
	c.AddCommand(
		newKeyCreateCommand(v),
		newKeyListCommand(v),
		newKeyDescribeCommand(v),
		newKeyVersionsCommand(v),
		newKeyRotateCommand(v),
		newKeyEnableCommand(v),
		newKeyUndeleteCommand(v),
		newKeyDeletedCommand(v),
		newKeyDisableCommand(v),
		newKeyDeleteCommand(v),
		newKeyProtectCommand(v),
		newKeyUpdateCommand(v),
		newKeyTagCommand(v),
		newKeyPolicyCommand(v),
		newKeyExportPublicCommand(v),
		newKeyImportCommand(v),
		newKeyDeleteMaterialCommand(v),
		newKeyReplicaCommand(v),
		newKeyPromoteCommand(v),
	)
	for _, newSubcommand := range extra {
		c.AddCommand(newSubcommand(v))
	}
	return c
}

func newKeyListCommand(v *cli.APICommand) *cobra.Command {
	var states []string
	c := &cobra.Command{
		Use:   "list",
		Short: "List keys",
		Example: `  meridian key list
  meridian key list --state PendingDeletion --output json`,
		Args: cli.NoArgs,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		return listKeys(ctx, s, states)
	})
	c.Flags().StringSliceVar(&states, "state", nil,
		"list only keys in this `STATE`: Enabled, Disabled, PendingDeletion, PendingImport")
	return c
}

// listKeys prints the keys with their aliases. If states is not empty, it prints only keys that are known to be in one
// of those states. A missing permission to list aliases or to describe a key causes a warning, not an error.
func listKeys(ctx context.Context, s *cli.Session, states []string) error {
	for _, state := range states {
		if !slices.Contains([]string{"Enabled", "Disabled", "PendingDeletion", "PendingImport"}, state) {
			return clierr.UsageError("--state %q: expected Enabled, Disabled, PendingDeletion or PendingImport", state)
		}
	}
	keys, err := describeAllKeys(ctx, s)
	if err != nil {
		return err
	}
	aliases := map[string][]string{}
	all, err := kms.Collect(s.Probe().ListAliases(ctx))
	for _, a := range all {
		aliases[a.KeyID] = append(aliases[a.KeyID], a.Name)
	}
	if cli.IsPermissionDenied(err) {
		s.Warn("Aliases are not shown: you lack kms:ListAliases.")
	} else if err != nil {
		return err
	}
	if s.Explain {
		return kms.ErrExplained
	}
	for i, k := range keys {
		keys[i].Aliases = append(k.Aliases, aliases[k.ID]...)
	}
	if slices.ContainsFunc(keys, func(k kms.Key) bool { return k.ID != "" && k.State == "" }) {
		s.Warn("The state of some keys is unknown: you lack kms:DescribeKey on them.")
	}
	keys = slices.DeleteFunc(keys, func(k kms.Key) bool {
		return k.ID == "" || len(states) > 0 && !slices.Contains(states, k.State)
	})
	header := []string{"KEY", "STATE", "SPEC", "CREATED", "ALIASES", "DESCRIPTION"}
	hasReplicas := slices.ContainsFunc(keys, func(k kms.Key) bool { return k.MultiRegion != nil })
	if hasReplicas {
		header = append(header, "REGIONS")
	}
	return cliout.Rows(s.Printer, keyList{keys, len(keys)}, keys, header, func(k kms.Key) []string {
		cells := []string{
			k.ID,
			cmp.Or(k.State, "?"),
			cmp.Or(k.Spec, "?"),
			cmp.Or(cliout.FormatDate(k.Created), "?"),
			joinShort(k.Aliases, 3),
			cliout.Printable(truncate(k.Description, 40)),
		}
		if hasReplicas {
			cells = append(cells, regionsCell(k.MultiRegion))
		}
		return cells
	})
}

// regionsCell describes a key's regions in a table, with its last global change and whether a version is pending.
func regionsCell(r *kms.KeyRegions) string {
	if r == nil {
		return ""
	}
	text := r.String()
	if r.Primary == "" {
		text += "; no primary"
	}
	if r.LastOrder != "" {
		text += "; last global change: " + r.LastOrder
	}
	if r.PendingVersion != "" {
		text += "; a version is pending"
	}
	return text
}

func newKeyDescribeCommand(v *cli.APICommand) *cobra.Command {
	c := &cobra.Command{
		Use:     "describe KEY",
		Short:   "Show a key and when it was last used",
		Example: `  meridian key describe alias/payments`,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		_, k, err := s.Find(ctx, key)
		if err != nil {
			return err
		}
		k.AWSARN = protocol.ToAWSARN(k.ARN)
		k.Aliases, err = s.KeyAliases(ctx, k.ID)
		if err != nil {
			return err
		}
		if !s.Quiet || !s.IsHuman() {
			k.Use, err = s.KeyUsage(ctx, k, false)
			if err != nil {
				return err
			}
		}
		return printKey(s, k)
	})
	return c
}

// truncate shortens s to at most n characters, of which the last is then an ellipsis.
func truncate(s string, n int) string {
	runes := []rune(s)
	if len(runes) <= n {
		return s
	}
	return string(runes[:n-1]) + "…"
}

// joinShort joins the first n names with commas and appends the number of remaining names, as in "a, b +3".
func joinShort(names []string, n int) string {
	text := strings.Join(names[:min(n, len(names))], ", ")
	if len(names) > n {
		text += " +" + strconv.Itoa(len(names)-n)
	}
	return text
}
