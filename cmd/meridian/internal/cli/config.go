package cli

import (
	"errors"
	"os"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
)

// clientVariables lists the environment variables that start with MERIDIAN_ but are not server settings.
var clientVariables = []string{
	"MERIDIAN_ENDPOINT", "MERIDIAN_CA_FILE", caVariable, DirVariable, DevFileVariable, ParentPipe,
}

// ConfigFlags holds the flags of every command that reads a server's configuration.
type ConfigFlags struct {
	File string
	Set  []string
}

// AddTo declares the flags on a command.
func (f *ConfigFlags) AddTo(c *cobra.Command) {
	c.Flags().StringVarP(&f.File, "config", "c", "", "configuration `FILE`")
	// StringArray rather than StringSlice, because a value may contain commas.
	c.Flags().StringArrayVar(&f.Set, "set", nil,
		"set a configuration value as `PATH=VALUE`, overriding the file and environment (repeatable)")
}

// Load reads the configuration from the file, the environment and --set. An invalid configuration is a usage error.
func (f *ConfigFlags) Load() (*config.Loaded, error) {
	l, err := config.Load(config.Options{
		File: f.File, Environ: os.Environ(), Set: f.Set, Ignore: clientVariables,
	})
	if errors.As(err, new(config.Problems)) {
		return nil, clierr.UsageError("%w", err)
	}
	return l, err
}

// SetFileFromArgs accepts the configuration file as a positional argument instead of --config.
func (f *ConfigFlags) SetFileFromArgs(args []string) error {
	if len(args) == 0 {
		return nil
	}
	if f.File != "" {
		return clierr.UsageError("two configuration files were given, %s and %s; pass only one", f.File, args[0])
	}
	f.File = args[0]
	return nil
}
