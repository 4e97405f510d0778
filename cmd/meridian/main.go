// Command meridian is the server, its command-line client and its tools in one
// binary.
package main

import (
	"context"
	"fmt"
	"os"
	"syscall"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/auditing"
	"meridian/cmd/meridian/backups"
	"meridian/cmd/meridian/cli"
	"meridian/cmd/meridian/dev"
	"meridian/cmd/meridian/keys"
	"meridian/cmd/meridian/load"
	"meridian/cmd/meridian/move"
	"meridian/cmd/meridian/region"
	"meridian/cmd/meridian/serve"
	"meridian/cmd/meridian/setup"
	"meridian/cmd/meridian/users"
)

func main() {
	// Before anything can create a file: what this program writes is for its
	// own user only, whatever a library asks for.
	syscall.Umask(0o077)
	// Nearly every verb holds a secret, if only that of an access key.
	if err := cli.Harden(); err != nil {
		fmt.Fprintln(os.Stderr, "Warning: a core dump or a debugger may show what this process holds:", err)
	}
	os.Exit(run(os.Args[1:]))
}

// run executes one command line and returns the exit code of the process.
func run(args []string) int {
	root := newRoot()
	root.SetArgs(args)
	return cli.ReportError(os.Stderr, root.ExecuteContext(context.Background()))
}

// newRoot is the tree of all verbs.
func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "meridian",
		Short: "A key service that speaks the Alibaba Cloud KMS API",
		Long: `A key service that speaks the Alibaba Cloud KMS API.

Other users of a host can read the arguments of a command: give real secrets on
stdin or in a file.

Every verb ends with one of these exit codes: 0 done, 1 failed, 2 usage, 3 not found,
4 denied, 5 unavailable or sealed, 6 verification failed, 7 some rows failed,
130 interrupted (the same command goes on).`,
		Version:       cli.Version(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.CompletionOptions.DisableDefaultCmd = true // newCompletionCommand is ours
	root.AddCommand(
		dev.NewCommand(),
		dev.NewDemoCommand(),
		setup.NewInitCommand(serve.Run),
		setup.NewJoinCommand(serve.Run),
		serve.NewCommand(),
		region.NewStatusCommand(),
		keys.NewCommand(move.NewCensusCommand, move.NewRetireCommand),
		keys.NewAliasCommand(),
		keys.NewEncryptCommand(),
		keys.NewDecryptCommand(),
		keys.NewReencryptCommand(),
		keys.NewDatakeyCommand(),
		keys.NewSignCommand(),
		keys.NewVerifyCommand(),
		keys.NewPublicKeyCommand(),
		users.NewCommand(),
		users.NewAccessKeyCommand(),
		users.NewPolicyCommand(),
		users.NewExplainCommand(),
		auditing.NewCommand(),
		move.NewCommand(),
		region.NewCommand(),
		region.NewClusterCommand(),
		backups.NewCommand(setup.NewRestoreCommand(serve.Run)),
		setup.NewRecoverCommand(serve.Run),
		serve.NewConfigCommand(),
		newSealCommand(),
		load.NewCommand(),
		newVersionCommand(),
		newCompletionCommand(),
		newManCommand(),
	)
	cli.MarkUsageErrors(root)
	return root
}
