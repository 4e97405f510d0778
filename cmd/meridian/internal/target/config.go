package target

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/signin"
)

// clientVariables lists the environment variables that start with MERIDIAN_ but are not server settings.
var clientVariables = []string{
	"MERIDIAN_ENDPOINT", "MERIDIAN_CA_FILE", caVariable, DirVariable, DevFileVariable, process.ParentPipe,
	protocol.EnvPair, protocol.EnvPartnerEndpoint, signin.DirVariable, RegionVariable, LoginVariable,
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
	return LoadWithEnvironment(config.Options{File: f.File, Set: f.Set})
}

// LoadWithEnvironment adds this process's environment to the sources of a configuration and loads it. An invalid
// configuration is a usage error.
func LoadWithEnvironment(o config.Options) (*config.Loaded, error) {
	o.Environ = os.Environ()
	o.Ignore = clientVariables
	l, err := config.Load(o)
	if errors.As(err, new(config.Problems)) {
		return nil, clierr.UsageError("%w", err)
	}
	return l, err
}

// DefaultToHost selects the configuration of this host's node unless a file was given. f.File stays empty if the
// environment alone configures the node. The error matches fs.ErrNotExist if the host has no node.
func (f *ConfigFlags) DefaultToHost() (err error) {
	if f.File != "" {
		return nil
	}
	f.File, err = HostConfig()
	if errors.Is(err, fs.ErrNotExist) && config.DefinesNode(os.Environ()) {
		return nil
	}
	return err
}

// LoadHostConfig loads the configuration of this host's node for a client command, and returns it with the path of its
// file, which is empty if the environment alone configures the node. The configuration is nil if the host has no node.
//
// Settings in the environment apply as they do to the server, because a command in a container shares the server's
// environment. Variables without __ are left out: in a user's shell they may belong to anything.
func LoadHostConfig() (cfg *config.Config, path string, err error) {
	var flags ConfigFlags
	err = flags.DefaultToHost()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", hostError(err)
	}
	environ := slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return !strings.Contains(name, "__")
	})
	loaded, err := config.Load(config.Options{File: flags.File, Environ: environ})
	if err != nil {
		return nil, "", hostError(err)
	}
	return &loaded.Config, flags.File, nil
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
