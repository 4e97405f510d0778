package key

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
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

func newKeyDescribeCommand(v *cli.APICommand) *cobra.Command {
	c := &cobra.Command{
		Use:     "describe KEY",
		Short:   "Show a key and when it was last used",
		Example: `  meridian key describe alias/payments`,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		ref, k, err := s.Find(ctx, key)
		if err != nil {
			return s.ExplainMissingKey(ctx, ref, err)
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
			k.DefaultInPartner, err = s.PartnerWithDefaultKey(ctx, k)
			if err != nil {
				s.WarnAlways("could not check whether the key is the partner's default key: %v", err)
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
