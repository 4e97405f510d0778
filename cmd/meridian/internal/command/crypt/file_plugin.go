package crypt

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"filippo.io/age"
	"filippo.io/age/plugin"
	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/agefile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// AgePluginName is the name under which age runs the binary as its plugin.
const AgePluginName = "age-plugin-" + agefile.Name

// RunAgePlugin serves age's plugin protocol on stdin and stdout, and returns the exit code of the process.
func RunAgePlugin(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	protocol, err := plugin.New(agefile.Name)
	if err != nil {
		return cli.ReportError(stderr, err)
	}
	protocol.SetIO(stdin, stdout, stderr)
	p := agePlugin{protocol}
	protocol.HandleRecipient(p.parseRecipient)
	protocol.HandleIdentity(p.parseIdentity)
	switch strings.Join(args, " ") {
	case "--age-plugin=recipient-v1":
		return protocol.RecipientV1()
	case "--age-plugin=identity-v1":
		return protocol.IdentityV1()
	}
	return cli.ReportError(stderr, clierr.UsageError("only age runs %s; see meridian file --help", AgePluginName))
}

// agePlugin makes the calls that age requests.
type agePlugin struct{ protocol *plugin.Plugin }

func (p agePlugin) parseRecipient(data []byte) (age.Recipient, error) {
	parameters, err := agefile.ParseRecipient(data)
	if err != nil {
		return nil, err
	}
	recipient := agefile.Recipient(func(fileKey []byte) (blob []byte, err error) {
		err = p.inSession(parameters, func(ctx context.Context, calls *fileKeyCalls) error {
			key, err := calls.session.KeyRef(ctx, parameters.Key)
			if err != nil {
				return err
			}
			blob, err = calls.recipient(ctx, key)(fileKey)
			if s := calls.session; err == nil && s.Target.Named == "" && hasControllingTerminal() {
				s.Warn("Region: %s", cmp.Or(s.LatestRegion(), s.Target.ID()))
			}
			return err
		})
		return blob, err
	})
	if parameters.PostQuantum {
		return agefile.PostQuantumRecipient{Recipient: recipient}, nil
	}
	return recipient, nil
}

// hasControllingTerminal reports whether a person may be running age, which gives its plugin only pipes.
func hasControllingTerminal() bool {
	terminal, err := os.Open("/dev/tty")
	return err == nil && terminal.Close() == nil
}

func (p agePlugin) parseIdentity(data []byte) (age.Identity, error) {
	parameters, err := agefile.ParseIdentity(data)
	if err != nil {
		return nil, err
	}
	decrypt := func(blob []byte) (fileKey []byte, err error) {
		err = p.inSession(parameters, func(ctx context.Context, calls *fileKeyCalls) error {
			fileKey, err = calls.identity(ctx)(blob)
			return err
		})
		return fileKey, err
	}
	return pluginIdentity{plugin: p, identity: decrypt}, nil
}

// inSession runs do as a cryptographic command without flags, so that the plugin finds its region and access key, and
// fails over, as those commands do. The command cannot use stdin and stdout, which carry the protocol.
func (p agePlugin) inSession(parameters agefile.Parameters, do func(context.Context, *fileKeyCalls) error) error {
	v := &cli.APICommand{}
	c := &cobra.Command{Use: AgePluginName, SilenceErrors: true, SilenceUsage: true}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, _ []string) error {
		return do(ctx, &fileKeyCalls{session: s, context: string(parameters.Context)})
	})
	v.AddConnectionFlagsTo(c, client.DefaultTimeout)
	cli.FailOverToPartner(c)
	cli.ApplySharedRules(c)
	c.SetArgs([]string{})
	c.SetIn(strings.NewReader(""))
	c.SetOut(p)
	c.SetErr(p)
	if err := c.Execute(); err != nil {
		return errors.New(cliout.Printable(err.Error())) // age prints the message as it is
	}
	return nil
}

// Write has age show a message, because age discards a plugin's stderr.
func (p agePlugin) Write(message []byte) (int, error) {
	if err := p.protocol.DisplayMessage(cliout.Printable(strings.TrimSpace(string(message)))); err != nil {
		return 0, err
	}
	return len(message), nil
}

// pluginIdentity shows why it cannot unwrap a file key, and then reports a mismatch. An error would keep age from
// trying the user's other identities, such as an offline key while the region is down.
type pluginIdentity struct {
	plugin   agePlugin
	identity agefile.Identity
}

func (i pluginIdentity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	fileKey, err := i.identity.Unwrap(stanzas)
	if err == nil || errors.Is(err, agefile.ErrNoStanza) {
		return fileKey, err
	}
	if _, showErr := i.plugin.Write([]byte(err.Error())); showErr != nil {
		return nil, errors.Join(err, showErr)
	}
	return nil, age.ErrIncorrectIdentity
}
