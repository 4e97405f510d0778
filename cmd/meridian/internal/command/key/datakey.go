package key

import (
	"context"
	"errors"
	"strconv"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/crypto"
)

// datakeyFlags are the flags of `meridian datakey`.
type datakeyFlags struct {
	data                            dataFlags
	export                          exportFlags
	contexts                        []string
	spec, plaintextOut, exportedOut string
	size                            int
	plaintext, raw, dryRun          bool
}

// NewDatakeyCommand returns `meridian datakey` with its subcommand export.
func NewDatakeyCommand() *cobra.Command {
	v := &cli.APICommand{}
	var f datakeyFlags
	c := &cobra.Command{
		Use:   "datakey KEY",
		Short: "Make a data key",
		Long: `Makes a random data key under a key and writes it encrypted, as Base64: store
that beside the data, and "meridian decrypt" opens it. The data key itself goes
only where it is asked for: to a file, or into the output.

With --to-public it is also written encrypted under a public key, for whoever
has the private half.`,
		Example: `  meridian datakey alias/payments --out key.enc --plaintext-out key
  meridian datakey alias/payments --plaintext --output json
  meridian datakey alias/payments --out key.enc --to-public sh.pem --exported-out key.sh`,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		action, params, err := f.buildRequest(s, c.Flags().Changed("spec"))
		if err != nil {
			return err
		}
		params["KeyId"], err = s.KeyRef(ctx, key)
		if err != nil {
			return err
		}
		result, err := callCrypto(ctx, s, action, params, f.dryRun)
		defer result.Plaintext.Wipe()
		switch {
		case err != nil:
			return err
		case f.dryRun:
			return printCryptoDryRun(s, "make a data key")
		}
		return f.write(s, result)
	})
	v.AddTo(c)
	f.addTo(c)
	c.AddCommand(newDatakeyExportCommand(v))
	return c
}

func (f *datakeyFlags) addTo(c *cobra.Command) {
	f.data.addOutFlag(c)
	addContextFlag(c, &f.contexts)
	addRawFlag(c, &f.raw)
	cli.AddDryRun(c, &f.dryRun)
	f.export.addTo(c)
	fl := c.Flags()
	fl.StringVar(&f.spec, "spec", "AES_256", "`SPEC` of the data key: AES_256 or AES_128")
	fl.IntVar(&f.size, "bytes", 0, "its length in bytes, 1 to 1024, instead of a spec")
	fl.StringVar(&f.plaintextOut, "plaintext-out", "", "write the data key itself to this `FILE`, as bytes")
	fl.StringVar(&f.exportedOut, "exported-out", "", "write the data key under --to-public to this `FILE`")
	fl.BoolVar(&f.plaintext, "plaintext", false, "put the data key itself into the output, as Base64")
	cli.CompleteFlag(c, "spec", []string{"AES_256", "AES_128"})
}

// buildRequest validates the flags and returns the action that they select, with all its parameters except KeyId.
func (f *datakeyFlags) buildRequest(
	s *cli.Session,
	specGiven bool,
) (action string, params map[string]string, err error) {
	params = map[string]string{}
	if err := cli.AddContext(params, "EncryptionContext", f.contexts); err != nil {
		return "", nil, err
	}
	if err := f.checkOutputs(s); err != nil {
		return "", nil, err
	}
	switch {
	case f.size != 0 && specGiven:
		return "", nil, clierr.UsageError("--spec and --bytes exclude each other")
	case f.size != 0:
		params["NumberOfBytes"] = strconv.Itoa(f.size)
	default:
		params["KeySpec"] = f.spec
	}
	switch {
	case f.export.publicKeyFile != "":
		return protocol.ActionGenerateAndExportDataKey, params, f.export.addParams(params)
	case f.plaintext || f.plaintextOut != "":
		return protocol.ActionGenerateDataKey, params, nil
	}
	return protocol.ActionGenerateDataKeyWithoutPlaintext, params, nil
}

// checkOutputs rejects output flags that conflict, and a raw data key that would be written to a terminal.
func (f *datakeyFlags) checkOutputs(s *cli.Session) error {
	stdout := f.data.out == "" || f.data.out == "-"
	switch {
	case f.plaintext && s.IsHuman():
		return clierr.UsageError("--plaintext needs --output json, yaml or jsonl; --plaintext-out FILE writes the bytes")
	case f.export.publicKeyFile != "" && (f.plaintext || f.plaintextOut != ""):
		return clierr.UsageError("--to-public and --plaintext exclude each other: what is exported is not shown")
	case f.export.publicKeyFile == "" && (f.exportedOut != "" || f.export.algorithm != ""):
		return clierr.UsageError("--exported-out and --algorithm need --to-public FILE")
	case f.export.publicKeyFile != "" && f.exportedOut == "" && s.IsHuman():
		return clierr.UsageError("--to-public needs --exported-out FILE, or --output json, yaml or jsonl")
	case (f.plaintextOut == "-" || f.exportedOut == "-") && stdout:
		return clierr.UsageError("stdout cannot take both; give --out FILE for the ciphertext")
	case f.plaintextOut == "-" && cliout.IsTerminal(s.Out):
		return clierr.UsageError("a data key is no text for a terminal; give --plaintext-out FILE or a pipe")
	}
	return nil
}

// write writes the plaintext, exported and encrypted forms of the data key to the outputs that the flags select.
func (f *datakeyFlags) write(s *cli.Session, result cryptoResult) error {
	if f.plaintextOut != "" {
		dataKey, err := result.Plaintext.Decode()
		if err != nil {
			return errors.New("the answer's plaintext is no Base64")
		}
		defer crypto.Secret(dataKey).Wipe()
		if err := writeOutput(f.plaintextOut, s.Out, dataKey); err != nil {
			return err
		}
	}
	if f.exportedOut != "" {
		if err := writeEncoded(f.exportedOut, s, result.Exported, f.raw); err != nil {
			return err
		}
	}
	if !f.plaintext {
		result.Plaintext = nil
	}
	return f.data.writeBlob(s, result, f.raw)
}
