package key

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// newKeyProtectCommand returns `meridian key protect`, which turns deletion protection on or, with --off, off.
func newKeyProtectCommand(v *cli.APICommand) *cobra.Command {
	var description string
	var off, dryRun bool
	c := &cobra.Command{
		Use:   "protect KEY",
		Short: "Protect a key from deletion",
		Long: `Enables deletion protection for a key. No user can delete the key or its
imported material until the protection is turned off with --off. A protected key
can still be disabled, and material that was imported with --expires expires.`,
		Example: `  meridian key protect alias/payments --description "holds the card numbers"
  meridian key protect alias/payments --off`,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		if off && description != "" {
			return clierr.UsageError("--description explains why a key is protected and cannot be used with --off")
		}
		id, err := s.KeyID(ctx, key)
		if err != nil {
			return err
		}
		if err := warnIfReplicated(ctx, s, id, "Deletion protection is regional"); err != nil {
			return err
		}
		outcome := "protected"
		if off {
			outcome = "no longer protected"
		}
		result := changeResult{Done: outcome, Key: id}
		result.ResponseInfo, err = s.CheckOnlyIf(dryRun).SetDeletionProtection(ctx, id, !off, description)
		if err == nil && dryRun && !s.Explain {
			k, err := describeForChange(ctx, s, id, operation{protocol.ActionSetDeletionProtection, "protect"})
			if err != nil {
				return err
			}
			return printDryRunOutcome(s, outcome, k.ID)
		}
		return printOutcome(s, err, result, fmt.Sprintf("key %s is %s", id, outcome))
	})
	c.Flags().BoolVar(&off, "off", false, "turn deletion protection off")
	c.Flags().StringVar(&description, "description", "", "`TEXT` that explains why the key is protected")
	cli.AllowEmpty(c, "description")
	cli.AddDryRun(c, &dryRun)
	return c
}
