package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"meridian/crypto/seal"
)

func newSealCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "seal",
		Short:   "Manage root keys",
		Example: "  meridian seal keygen /etc/meridian/root.key",
	}
	c.AddCommand(newSealKeygenCommand())
	return c
}

func newSealKeygenCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "keygen PATH",
		Short: "Generate a root key file",
		Long: `Generates a root key and writes it to PATH, readable only by you. An existing
file is never overwritten, because the keys that it protects would be lost.

Every node of a region needs the same root key. Keep a copy in a safe place,
separate from the backups.`,
		Example: "  meridian seal keygen /etc/meridian/root.key",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := seal.GenerateFile(args[0]); err != nil {
				return err
			}
			fmt.Fprintf(c.ErrOrStderr(),
				"Wrote a new root key to %s. Keep a copy: without it the region's keys cannot be decrypted.\n", args[0])
			return nil
		},
	}
}
