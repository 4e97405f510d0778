package key

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
)

func newKeyProtectCommand(v *cli.APICommand) *cobra.Command {
	var description string
	var off, dryRun bool
	c := &cobra.Command{
		Use:   "protect KEY",
		Short: "Protect a key from being deleted",
		Long: `A protected key cannot be deleted, by anybody, until the protection is off. It can
still be disabled, and "meridian key delete-material" still destroys imported
material.`,
		Example: `  meridian key protect alias/payments --description "holds the card numbers"
  meridian key protect alias/payments --off`,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		if off && description != "" {
			return clierr.UsageError("--description says why a key is protected; leave it out with --off")
		}
		id, err := s.KeyID(ctx, key)
		if err != nil {
			return err
		}
		outcome := "protected"
		if off {
			outcome = "no longer protected"
		}
		if dryRun && !s.Explain {
			k, err := describeAndCheckState(ctx, s, id, "protect", "PendingDeletion")
			if err != nil {
				return err
			}
			return printDryRunOutcome(s, outcome, k.ID)
		}
		params := map[string]string{"KeyId": id, "EnableDeletionProtection": strconv.FormatBool(!off)}
		if description != "" {
			params["DeletionProtectionDescription"] = description
		}
		result := changeResult{Done: outcome, Key: id}
		message := fmt.Sprintf("key %s is %s", id, outcome)
		return applyChange(ctx, s, protocol.ActionSetDeletionProtection, params, result, message)
	})
	c.Flags().BoolVar(&off, "off", false, "take the protection away")
	c.Flags().StringVar(&description, "description", "", "`TEXT` that says why it is protected")
	cli.AddDryRun(c, &dryRun)
	return c
}
