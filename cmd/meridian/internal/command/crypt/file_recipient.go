package crypt

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/migrate/agefile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// recipientView is the result of `meridian file recipient`.
type recipientView struct {
	Recipient string `json:"recipient"`
}

// identityView is the result of `meridian file identity`.
type identityView struct {
	Identity string `json:"identity"`
}

const agePluginHelp = `The string holds no secret and no endpoint, and this command calls no region.
age runs ` + AgePluginName + `, a link to this binary that must be in PATH. It finds
the region and the access key as any command without flags does.`

func newFileRecipientCommand() *cobra.Command {
	var output cliout.PrinterFlags
	var contexts []string
	var classical bool
	c := &cobra.Command{
		Use:   "recipient KEY",
		Short: "Print the recipient with which age encrypts under a key",
		Long: `Prints a recipient for "age -r", which names KEY and the encryption context.

age 1.3 or later takes it for post-quantum, and mixes it only with other such
recipients. With --classical, age mixes it only with classical ones, through
which a quantum computer could decrypt the file.

` + agePluginHelp,
		Example: `  meridian file recipient alias/backups --context db=orders > recipient.txt`,
		Args:    cobra.ExactArgs(1),
		PreRunE: func(c *cobra.Command, _ []string) error { return output.Check(c) },
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		key := strings.TrimSpace(args[0])
		if !cli.IsFullKeyRef(key) {
			return clierr.UsageError("%q does not identify a key: expected alias/NAME, a full key id or an ARN", key)
		}
		contextJSON, err := cli.ContextJSON(contexts)
		if err := cmp.Or(err, cli.CheckNewContext(c.Flag("context"))); err != nil {
			return err
		}
		recipient, err := agefile.EncodeRecipient(
			agefile.Parameters{Key: key, Context: []byte(contextJSON), PostQuantum: !classical})
		if err != nil {
			return err
		}
		return output.Printer(c).Value(recipientView{recipient}, func(w io.Writer) { fmt.Fprintln(w, recipient) })
	}
	output.AddTo(c)
	addContextFlag(c, &contexts)
	c.Flags().BoolVar(&classical, "classical", false, "print a recipient that age mixes with classical keys")
	return c
}

func newFileIdentityCommand() *cobra.Command {
	var output cliout.PrinterFlags
	var contexts []string
	c := &cobra.Command{
		Use:   "identity",
		Short: "Print the identity with which age decrypts",
		Long: `Prints an identity for "age -d -i FILE", which names the encryption context.
For files without a context, "age -d -j meridian" needs no identity.

` + agePluginHelp,
		Example: `  meridian file identity --context db=orders > identity.txt`,
		Args:    cobra.NoArgs,
		PreRunE: func(c *cobra.Command, _ []string) error { return output.Check(c) },
	}
	c.RunE = func(c *cobra.Command, _ []string) error {
		contextJSON, err := cli.ContextJSON(contexts)
		if err != nil {
			return err
		}
		identity, err := agefile.EncodeIdentity(contextJSON)
		if err != nil {
			return err
		}
		return output.Printer(c).Value(identityView{identity}, func(w io.Writer) { fmt.Fprintln(w, identity) })
	}
	output.AddTo(c)
	addContextFlag(c, &contexts)
	return c
}
