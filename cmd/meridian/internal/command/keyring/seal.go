package keyring

import "github.com/spf13/cobra"

// NewCommand returns `meridian seal` with its subcommands.
func NewCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "seal",
		Short: "Manage the keys that open the keyring",
		Long: `The keyring wraps all secrets of a region, and any one of its holders opens it:
a node key belongs to one node, a shared key is on every host (root.key), and
a recovery key is kept offline.`,
		Example: `  meridian seal status
  meridian seal keygen recovery.key
  meridian seal add offline recovery.key
  meridian seal rotate`,
	}
	c.AddCommand(newKeygenCommand(), newStatusCommand(), newAddCommand(), newRemoveCommand())
	c.AddCommand(newRotateCommand(), newWaitCommand(), newRetryCommand())
	return c
}

// Results maps command names to the types that they print under --output json. The JSON schema is generated from it.
func Results() map[string]any {
	return map[string]any{
		"seal keygen": keygenView{},
		"seal status": statusView{},
		"seal add":    addView{},
		"seal remove": removeView{},
		"seal rotate": rotateView{},
		"seal wait":   waitView{},
	}
}
