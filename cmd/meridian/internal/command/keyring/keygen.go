package keyring

import (
	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/crypto/seal"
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
  meridian seal keygen - | age -p > recovery.key.age`,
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

func writeNewKey(p *cliout.Printer, path string) error {
	if err := seal.GenerateFile(path); err != nil {
		return err
	}
	p.Warn("Wrote a new key to %s. %s", path, newKeyAdvice)
	if p.IsHuman() {
		return nil
	}
	key, err := readKeyFile(path)
	if err != nil {
		return err
	}
	defer key.Close()
	return p.Value(keygenView{KeyID: key.holder.KeyID, File: path}, nil)
}
