package keyring

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/target"
)

func newRetryCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "retry",
		Short: "Log in to this host's provider again after a rejected PIN",
		Long: `After an HSM has rejected its PIN, a node stops calling the provider, because the
HSM locks after a few failed logins. Correct the PIN, and then run this command on
the node's host. It logs in once. If that succeeds, the node uses its provider
again within 30 seconds. If it fails, the HSM has counted one more failed login.`,
		Example: "  meridian seal retry",
		Args:    cli.NoArgs,
		RunE:    retryLogin,
	}
}

func retryLogin(c *cobra.Command, _ []string) error {
	cfg, _, err := target.LoadHostConfig()
	switch {
	case err != nil:
		return err
	case cfg == nil:
		return errors.New("this host has no node: run the command on the node's host")
	case cfg.Seal.Type == config.SealFile:
		return fmt.Errorf("node %s has no provider to log in to, because seal.type is file", cfg.Node.ID)
	}
	key := cfg.Seal.NewNodeKey()
	defer key.Close()
	if err := key.RetryLogin(c.Context()); err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.OutOrStdout(), "The provider works. Node %s uses it again within 30 seconds.\n", cfg.Node.ID)
	return err
}
