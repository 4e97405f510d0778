package crypt

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"syscall"

	"github.com/spf13/cobra"

	"meridian/cluster/base/outfile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/dataio"
	"meridian/cmd/meridian/internal/kms"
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
		Short: "Generate a data key",
		Long: `Generates a random data key, encrypts it under KEY, and writes the ciphertext as
Base64. Store the ciphertext with your data, and use "meridian decrypt" to get
the data key back. The plaintext data key is written only on request: to a file
(--plaintext-out) or in the output (--plaintext). --out and --exported-out must
be new or empty files, because an earlier data key cannot be generated again.

With --to-public, the data key is also written encrypted under a public key, so
that the holder of the private key can decrypt it.`,
		Example: `  meridian datakey alias/payments --out key.enc --plaintext-out key
  meridian datakey alias/payments --plaintext --output json
  meridian datakey alias/payments --out key.enc --to-public sh.pem --exported-out key.sh`,
		PreRunE: dataio.FileCheck{}.Run,
	}
	v.RunWithKey(c, func(ctx context.Context, s *cli.Session, key string) error {
		request, err := f.buildRequest(s, c.Flags().Changed("spec"))
		if err := cmp.Or(err, cli.CheckNewContext(c.Flag("context"))); err != nil {
			return err
		}
		request.KeyID, err = s.KeyRef(ctx, key)
		if err != nil {
			return err
		}
		generate := s.GenerateDataKeyWithoutPlaintext
		switch {
		case f.export.publicKeyFile != "":
			generate = s.GenerateAndExportDataKey
		case f.plaintext || f.plaintextOut != "":
			generate = s.GenerateDataKey
		}
		result, err := generate(ctx, request)
		defer result.Plaintext.Wipe()
		switch {
		case err != nil:
			return err
		case f.dryRun:
			return printCryptoDryRun(s, "make a data key")
		}
		release, err := claimOutput(f.data.Out)
		if err != nil {
			return err
		}
		return errors.Join(f.write(s, result), release())
	})
	v.AddTo(c)
	cli.FailOverToPartner(c)
	f.addTo(c)
	c.AddCommand(newDatakeyExportCommand(v))
	return c
}

func (f *datakeyFlags) addTo(c *cobra.Command) {
	f.data.AddOutFlag(c)
	addContextFlag(c, &f.contexts)
	addRawFlag(c, &f.raw)
	cli.AddDryRun(c, &f.dryRun)
	f.export.addTo(c)
	fl := c.Flags()
	fl.StringVar(&f.spec, "spec", "AES_256", "`SPEC` of the data key: AES_256 or AES_128")
	fl.IntVar(&f.size, "bytes", 0, "length of the data key in bytes, 1 to 1024, instead of --spec")
	fl.StringVar(&f.plaintextOut, "plaintext-out", "", "write the plaintext data key to this `FILE`, as binary")
	fl.StringVar(&f.exportedOut, "exported-out", "",
		"write the data key, encrypted under the --to-public key, to this `FILE`")
	fl.BoolVar(&f.plaintext, "plaintext", false, "include the plaintext data key in the output, as Base64")
	cli.CompleteFlag(c, "spec", []string{"AES_256", "AES_128"})
}

// buildRequest validates the flags and returns the request that they describe, without its key.
func (f *datakeyFlags) buildRequest(s *cli.Session, specGiven bool) (r kms.DataKeyRequest, err error) {
	r = kms.DataKeyRequest{NumberOfBytes: f.size, DryRun: f.dryRun}
	r.EncryptionContext, err = cli.ContextJSON(f.contexts)
	if err := cmp.Or(err, f.checkOutputs(s)); err != nil {
		return r, err
	}
	switch {
	case f.size != 0 && specGiven:
		return r, clierr.UsageError("--spec and --bytes cannot be used together")
	case f.size == 0:
		r.KeySpec = f.spec
	}
	if f.export.publicKeyFile != "" {
		err = f.export.load(&r.WrappingKey)
	}
	return r, err
}

// checkOutputs rejects outputs that conflict or would destroy a wrapped key, and a raw data key on a terminal.
func (f *datakeyFlags) checkOutputs(s *cli.Session) error {
	other := cmp.Or(f.plaintextOut, f.exportedOut)
	isStdout := func(name string) bool {
		out, err := outfile.Resolve(name) // writing reports the error
		return name == "-" || name != "" && err == nil && out.Is(s.Out)
	}
	switch {
	case f.plaintext && s.IsHuman():
		return clierr.UsageError("--plaintext needs --output json, yaml or jsonl; to write the binary data key, use " +
			"--plaintext-out FILE")
	case f.export.publicKeyFile != "" && (f.plaintext || f.plaintextOut != ""):
		return clierr.UsageError("--to-public and --plaintext cannot be used together: an exported data key is not " +
			"shown in plaintext")
	case f.export.publicKeyFile == "" && (f.exportedOut != "" || f.export.algorithm != ""):
		return clierr.UsageError("--exported-out and --algorithm need --to-public FILE")
	case f.export.publicKeyFile != "" && f.exportedOut == "" && s.IsHuman():
		return clierr.UsageError("--to-public needs --exported-out FILE, or --output json, yaml or jsonl")
	case isStdout(other) && isStdout(cmp.Or(f.data.Out, "-")):
		return clierr.UsageError("cannot write both outputs to stdout; pass --out FILE for the ciphertext")
	case f.plaintextOut == "-" && cliout.IsTerminal(s.Out):
		return clierr.UsageError("cannot write a binary data key to a terminal; use --plaintext-out FILE or a pipe")
	case outfile.SameFile(f.data.Out, other):
		return clierr.UsageError("cannot write both outputs to %s; name another file for the ciphertext", f.data.Out)
	case replacesData(f.data.Out):
		return overwriteError("--out", f.data.Out)
	case replacesData(f.exportedOut):
		return overwriteError("--exported-out", f.exportedOut)
	case replacesCiphertext(f.plaintextOut):
		return overwriteError("--plaintext-out", f.plaintextOut)
	}
	return nil
}

// claimOutput locks the file for a wrapped key, and checks again that it is empty. Of several runs with the same file,
// only one can then write it.
func claimOutput(path string) (release func() error, _ error) {
	info, err := os.Stat(path)
	if path == "" || path == "-" || dataio.IsStream(path) || err == nil && !info.Mode().IsRegular() {
		return func() error { return nil }, nil
	}
	file, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) // a file system without locks must still work
	if errors.Is(err, syscall.EWOULDBLOCK) || replacesData(path) {
		return nil, errors.Join(overwriteError("--out", path), file.Close())
	}
	return file.Close, nil
}

// replacesCiphertext reports whether an output would replace a file that holds a ciphertext of Meridian.
func replacesCiphertext(path string) bool {
	if !replacesData(path) {
		return false
	}
	data, readErr := dataio.ReadSmallFile("", path)
	defer clear(data)                               // it may be a plaintext data key
	if bytes.Contains(data, []byte("ciphertext")) { // a result in JSON or YAML
		return true
	}
	blob, decodeErr := dataio.DecodeBlob(data)
	_, parseErr := crypto.ParseBlob(blob)
	return cmp.Or(readErr, decodeErr, parseErr) == nil
}

func overwriteError(flag, path string) error {
	return clierr.UsageError("%s %s may hold the only copy of a data key: name a new file. To use that key again, run "+
		"meridian decrypt --in %[2]s. If no data needs it, first run rm %[2]s", flag, cliout.ShellQuote(path))
}

// write writes the plaintext, exported and encrypted forms of the data key to the outputs that the flags select.
func (f *datakeyFlags) write(s *cli.Session, result kms.CryptoResult) error {
	if f.plaintextOut != "" {
		dataKey, err := result.Plaintext.Decode()
		if err != nil {
			return errors.New("the plaintext in the response is not valid Base64")
		}
		defer crypto.Secret(dataKey).Wipe()
		if err := dataio.WriteOutput(f.plaintextOut, s.Out, dataKey); err != nil {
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
