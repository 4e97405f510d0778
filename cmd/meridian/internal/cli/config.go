package cli

import (
	"errors"
	"os"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/devregion"
)

// clientVariables are the environment variables with the configuration's prefix
// that are not values of it.
var clientVariables = []string{
	"MERIDIAN_ENDPOINT", "MERIDIAN_CA_FILE", caVariable, DirVariable, DevFileVariable, devregion.ParentPipe,
}

// ConfigFlags are the flags of every verb that reads a server's configuration.
type ConfigFlags struct {
	File string
	Set  []string
}

// AddTo declares the flags on a verb.
func (f *ConfigFlags) AddTo(c *cobra.Command) {
	c.Flags().StringVarP(&f.File, "config", "c", "", "the configuration `FILE`")
	// An array, not a slice: a value may hold commas.
	c.Flags().StringArrayVar(&f.Set, "set", nil, "one configuration value, as `PATH=VALUE`, over file and environment; may be repeated")
}

// Load reads the configuration; mistakes in it are the user's, exit code 2.
func (f *ConfigFlags) Load() (*config.Loaded, error) {
	l, err := config.Load(config.Options{
		File: f.File, Environ: os.Environ(), Set: f.Set, Ignore: clientVariables,
	})
	if errors.As(err, new(config.Problems)) {
		return nil, UsageError("%w", err)
	}
	return l, err
}

// TakeFile accepts the file as an argument too.
func (f *ConfigFlags) TakeFile(args []string) error {
	if len(args) == 0 {
		return nil
	}
	if f.File != "" {
		return UsageError("two configurations, %s and %s; give one", f.File, args[0])
	}
	f.File = args[0]
	return nil
}
