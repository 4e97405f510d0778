package server

import (
	"fmt"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/daemon"
)

// NewConfigCommand returns the `meridian config` command.
func NewConfigCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "config",
		Short: "The server's configuration",
	}
	c.AddCommand(newConfigCheckCommand(), newConfigShowCommand())
	return c
}

func newConfigCheckCommand() *cobra.Command {
	var flags cli.ConfigFlags
	c := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Find every mistake in a configuration",
		Long: `Reads a configuration as the server would, environment included, and the
certificates, secrets and keys that it names, and prints every mistake with its
place. Nothing is changed.`,
		Example: "  meridian config check /etc/meridian/meridian.yaml",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := flags.SetFileFromArgs(args); err != nil {
				return err
			}
			if flags.File == "" {
				return clierr.UsageError("which configuration? meridian config check FILE")
			}
			l, err := flags.Load()
			if err != nil {
				return err
			}
			if err := daemon.CheckFiles(l); err != nil {
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "%s: ok\n", flags.File)
			return nil
		},
	}
	flags.AddTo(c)
	return c
}

func newConfigShowCommand() *cobra.Command {
	var flags cli.ConfigFlags
	var defaults, origin bool
	c := &cobra.Command{
		Use:   "show [FILE]",
		Short: "Print a configuration as the server sees it, or the defaults",
		Example: `  meridian config show --defaults
  meridian config show --origin /etc/meridian/meridian.yaml`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := flags.SetFileFromArgs(args); err != nil {
				return err
			}
			if defaults {
				if flags.File != "" || origin {
					return clierr.UsageError("--defaults stands alone: it shows what holds without any file")
				}
				return config.WriteDefaults(c.OutOrStdout())
			}
			if flags.File == "" {
				return clierr.UsageError("which configuration? meridian config show FILE, or --defaults")
			}
			l, err := flags.Load()
			if err != nil {
				return err
			}
			return l.Write(c.OutOrStdout(), origin)
		},
	}
	flags.AddTo(c)
	c.Flags().BoolVar(&defaults, "defaults", false, "every key with its default and what it is for")
	c.Flags().BoolVar(&origin, "origin", false, "beside each value, where it came from")
	return c
}
