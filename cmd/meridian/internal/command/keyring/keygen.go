package keyring

import (
	"github.com/spf13/cobra"

	"meridian/cluster/base/outfile"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/store/seal"
)

const newKeyAdvice = "It opens nothing until you add it to a region with meridian seal add, or create a region with " +
	"it. From then on, keep a copy offline."

// keygenView is the result of `meridian seal keygen`.
type keygenView struct {
	KeyID string `json:"key_id"`
	File  string `json:"file,omitempty"`
	Key   string `json:"key,omitempty"` // the content of a key file, if none was written
}

func newKeygenCommand() *cobra.Command {
	var output cliout.PrinterFlags
	c := &cobra.Command{
		Use:   "keygen PATH",
		Short: "Generate a root key or recovery key",
		Long: `Generates a key and writes it to PATH, readable only by you. An existing file is
never overwritten, because the keys that it protects would be lost. Pass - to
print the key instead, for example to encrypt or split it.

The key opens nothing until you add it to a region with "meridian seal add", or
create a region with it as the root key or recovery key. Keep a copy in a safe
place, separate from the backups.`,
		Example: `  meridian seal keygen /etc/meridian/root.key
  (set -C; { meridian seal keygen - | age -p; } > recovery.key.age)`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := output.Check(c); err != nil {
				return err
			}
			if args[0] == "-" {
				return printNewKey(output.Printer(c))
			}
			return writeNewKey(output.Printer(c), args[0])
		},
	}
	output.AddTo(c)
	return c
}

func printNewKey(p *cliout.Printer) error {
	key, err := seal.GenerateKey()
	if err != nil {
		return err
	}
	defer key.Close()
	text, err := key.Text()
	if err != nil {
		return err
	}
	defer text.Wipe()
	if p.IsHuman() {
		if _, err := p.Out.Write(text); err != nil {
			return err
		}
		p.Warn("Generated a new key. %s", newKeyAdvice)
		return nil
	}
	return p.Value(keygenView{KeyID: key.ID(), Key: string(text)}, nil)
}

func writeNewKey(p *cliout.Printer, name string) error {
	out, err := outfile.Resolve(name)
	if err != nil {
		return err
	}
	generate := generateKeyFile
	if out.IsStream() {
		generate = generateKeyStream
	}
	id, err := generate(out)
	if err != nil {
		return err
	}
	p.Warn("Wrote a new key to %s. %s", name, newKeyAdvice)
	if p.IsHuman() {
		return nil
	}
	if out.Is(p.Out) {
		p.Out = p.Err
	}
	return p.Value(keygenView{KeyID: id, File: name}, nil)
}

// generateKeyFile writes a new key to a file that must not exist, and returns the key's id.
func generateKeyFile(out outfile.Output) (id string, err error) {
	if err := seal.GenerateFile(out.Path()); err != nil {
		return "", err
	}
	key, err := readKeyFile(out.Path())
	if err != nil {
		return "", err
	}
	defer key.Close()
	return key.holder.KeyID, nil
}

// generateKeyStream writes a new key to a stream, and returns the key's id.
func generateKeyStream(out outfile.Output) (id string, err error) {
	key, err := seal.GenerateKey()
	if err != nil {
		return "", err
	}
	defer key.Close()
	text, err := key.Text()
	if err != nil {
		return "", err
	}
	defer text.Wipe()
	return key.ID(), out.WriteSecret(text)
}
