// Package command assembles the command tree of the meridian binary from its subpackages, and implements the small
// commands version, seal, completion and man. The subpackages hold flags, prompts and output; logic that another front
// end would need belongs in a library package.
package command

import (
	"context"
	"os"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/process"
	"meridian/cmd/meridian/internal/command/audit"
	"meridian/cmd/meridian/internal/command/backup"
	"meridian/cmd/meridian/internal/command/bench"
	"meridian/cmd/meridian/internal/command/dev"
	"meridian/cmd/meridian/internal/command/key"
	"meridian/cmd/meridian/internal/command/migrate"
	"meridian/cmd/meridian/internal/command/region"
	"meridian/cmd/meridian/internal/command/server"
	"meridian/cmd/meridian/internal/command/setup"
	"meridian/cmd/meridian/internal/command/user"
)

// Run executes one command line and returns the exit code of the process.
func Run(args []string) int {
	root := NewRoot()
	root.SetArgs(args)
	return cli.ReportError(os.Stderr, root.ExecuteContext(context.Background()))
}

// NewRoot returns the root command with all its subcommands.
func NewRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "meridian",
		Short: "A key service that speaks the Alibaba Cloud KMS API",
		Long: `A key service that speaks the Alibaba Cloud KMS API.

Other users of a host can read the arguments of a command: give real secrets on
stdin or in a file.

Every verb ends with one of these exit codes: 0 done, 1 failed, 2 usage, 3 not found,
4 denied, 5 unavailable or sealed, 6 verification failed, 7 some rows failed,
130 interrupted (the same command goes on).`,
		Version:       process.Version(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.CompletionOptions.DisableDefaultCmd = true // replaced by newCompletionCommand
	root.AddCommand(
		dev.NewCommand(),
		dev.NewDemoCommand(),
		setup.NewInitCommand(server.Run),
		setup.NewJoinCommand(server.Run),
		server.NewCommand(),
		region.NewStatusCommand(),
		key.NewCommand(migrate.NewCensusCommand, migrate.NewRetireCommand),
		key.NewAliasCommand(),
		key.NewEncryptCommand(),
		key.NewDecryptCommand(),
		key.NewReencryptCommand(),
		key.NewDatakeyCommand(),
		key.NewSignCommand(),
		key.NewVerifyCommand(),
		key.NewPublicKeyCommand(),
		user.NewCommand(),
		user.NewAccessKeyCommand(),
		user.NewPolicyCommand(),
		user.NewExplainCommand(),
		audit.NewCommand(),
		migrate.NewCommand(),
		region.NewCommand(),
		region.NewClusterCommand(),
		backup.NewCommand(setup.NewRestoreCommand(server.Run)),
		setup.NewRecoverCommand(server.Run),
		server.NewConfigCommand(),
		newSealCommand(),
		bench.NewCommand(),
		newVersionCommand(),
		newCompletionCommand(),
		newManCommand(),
	)
	cli.MarkUsageErrors(root)
	return root
}
