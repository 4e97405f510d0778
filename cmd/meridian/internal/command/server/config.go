package server

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/daemon"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/bounded"
)

// NewConfigCommand returns the `meridian config` command.
func NewConfigCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "config",
		Short: "Check or show the server's configuration",
		Example: `  meridian config check /etc/meridian/meridian.yaml
  meridian config show --defaults`,
	}
	c.AddCommand(newConfigCheckCommand(), newConfigShowCommand())
	return c
}

// loadConfig loads the configuration that the server would use with the same flags. advice ends the error if there is
// none.
func loadConfig(flags *target.ConfigFlags, advice string) (*config.Loaded, error) {
	err := flags.DefaultToHost()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, clierr.UsageError("no configuration file given, and this host has no node: %s", advice)
	}
	if err != nil {
		return nil, err
	}
	return flags.Load()
}

func newConfigCheckCommand() *cobra.Command {
	var flags target.ConfigFlags
	c := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Check a configuration and report its errors",
		Long: `Load a configuration as the server would, including environment variables and
the certificates, secrets and keys that it refers to, and print up to 50 errors
with their locations. Nothing is changed. Without FILE, the command checks the
configuration of this host's node, which may be the environment alone. Run as
root, it checks as the user that owns the node's data.`,
		Example: "  meridian config check /etc/meridian/meridian.yaml",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := flags.SetFileFromArgs(args); err != nil {
				return err
			}
			l, err := loadConfig(&flags, "run meridian config check FILE")
			if err != nil {
				return err
			}
			if err := checkAsNodeUser(l, flags.File); err != nil {
				return err
			}
			if err := install.CheckBackupDir(&l.Config); err != nil {
				fmt.Fprintln(c.ErrOrStderr(), "Warning:", err)
			}
			fmt.Fprintf(c.OutOrStdout(), "%s: ok\n", cmp.Or(flags.File, "environment"))
			return nil
		},
	}
	flags.AddTo(c)
	return c
}

// checkAsNodeUser checks the configuration's file and the files that it names, as the user that runs the node.
func checkAsNodeUser(l *config.Loaded, file string) error {
	info, err := os.Stat(file)
	isRegular := err == nil && info.Mode().IsRegular() // a pipe cannot be read again
	uid, err := install.BecomeNodeUser(l.Config.Node.Data)
	if uid == 0 {
		return daemon.CheckFiles(l)
	}
	if err == nil && isRegular {
		_, err = bounded.ReadFile(file, bounded.MaxConfigBytes)
	}
	if err = errors.Join(err, daemon.CheckFiles(l), install.CheckDataAccess(l.Config.Node.Data)); err != nil {
		return fmt.Errorf("%w (checked as uid %d, which owns the node's data)", err, uid)
	}
	return nil
}

func newConfigShowCommand() *cobra.Command {
	var flags target.ConfigFlags
	var defaults, origin bool
	c := &cobra.Command{
		Use:   "show [FILE]",
		Short: "Print the effective configuration, or the defaults",
		Example: `  meridian config show --defaults
  meridian config show --origin /etc/meridian/meridian.yaml`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := flags.SetFileFromArgs(args); err != nil {
				return err
			}
			if defaults {
				if flags.File != "" || origin {
					return clierr.UsageError("--defaults cannot be combined with a file or --origin: it shows the " +
						"values that apply without a file")
				}
				return config.WriteDefaults(c.OutOrStdout())
			}
			l, err := loadConfig(&flags, "run meridian config show FILE, or pass --defaults")
			if err != nil {
				return err
			}
			return l.Write(c.OutOrStdout(), origin)
		},
	}
	flags.AddTo(c)
	c.Flags().BoolVar(&defaults, "defaults", false, "print every setting with its default and description")
	c.Flags().BoolVar(&origin, "origin", false, "show where each value came from")
	return c
}
