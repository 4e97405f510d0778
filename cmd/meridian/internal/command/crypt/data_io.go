package crypt

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/agefile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/dataio"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
	"meridian/crypto/blobtext"
	"meridian/store/bounded"
)

// dataFlags extend --in and --out with the input and output of plaintexts, ciphertexts, rows and encrypted files.
type dataFlags struct{ dataio.Flags }

func (f *dataFlags) addTo(c *cobra.Command) {
	f.AddInFlag(c)
	f.AddOutFlag(c)
}

// read returns the input from arg[0] if there is an argument, and otherwise from --in or stdin. It rejects input that
// is empty or longer than limit bytes. label names the input in messages.
func (f *dataFlags) read(s *cli.Session, arg []string, label string, limit int) ([]byte, error) {
	input, err := f.open(s, arg, label)
	if err != nil {
		return nil, err
	}
	defer input.Close()
	data, err := bounded.Read(input, label, limit)
	switch {
	case errors.Is(err, bounded.ErrTooLong):
		return nil, clierr.UsageError("%w", err)
	case err == nil && len(data) == 0:
		return nil, clierr.UsageError("%s is empty", label)
	}
	return data, err
}

// open returns a reader for arg[0] if there is an argument other than "-", and otherwise for --in or stdin. An argument
// together with --in is a usage error.
func (f *dataFlags) open(s *cli.Session, arg []string, label string) (io.ReadCloser, error) {
	switch {
	case len(arg) > 0 && f.In != "":
		return nil, clierr.UsageError("%s was given twice, as an argument and with --in", label)
	case len(arg) == 0 || arg[0] == "-":
		return dataio.OpenInput(s, f.In, label)
	case namedFile(arg[0]) != "":
		s.WarnAlways("the argument names a file, but is used as %s itself. To read the file, pass --in FILE.", label)
	}
	return io.NopCloser(strings.NewReader(arg[0])), nil
}

// namedFile returns the path of the regular file or pipe that text names, also in the notations of Vault and the AWS
// CLI. It returns "" if there is no such file.
func namedFile(text string) string {
	for _, prefix := range []string{"", "@", "file://", "fileb://"} {
		path := strings.TrimPrefix(text, prefix)
		if strings.HasPrefix(path, "~/") { // a shell does not expand it after a prefix
			path = os.Getenv("HOME") + path[1:]
		}
		if info, err := os.Stat(path); err == nil && (info.Mode().IsRegular() || info.Mode().Type() == os.ModeNamedPipe) {
			return path
		}
	}
	return ""
}

// maxBlobText bounds a ciphertext as it is read. The longest form is hexadecimal in UTF-16, which takes four bytes per
// byte, plus line breaks.
const maxBlobText = 5 * crypto.MaxBlobBytes

const suggestFile = "to decrypt an encrypted file, use meridian file decrypt"

// readBlob reads a ciphertext in any form that dataio.DecodeBlob accepts. It rejects one that is Base64-encoded twice.
func (f *dataFlags) readBlob(s *cli.Session, arg []string) ([]byte, error) {
	data, err := f.read(s, arg, "the ciphertext", maxBlobText)
	if errors.Is(err, bounded.ErrTooLong) {
		return nil, clierr.UsageError("%w; %s; %s", err, dataio.SuggestBatch, suggestFile)
	}
	if err != nil {
		return nil, err
	}
	if agefile.IsFile(data) {
		return nil, clierr.UsageError("the input is an age file; %s", suggestFile)
	}
	blob, err := dataio.DecodeBlob(data)
	if blobtext.IsVault(blob) {
		return nil, clierr.UsageError(
			"this is a ciphertext of Vault: move it with meridian migrate, or remove vault:v1: for an imported RSA key",
		)
	}
	if err == nil && crypto.IsBase64OfBlob(blob) {
		return nil, clierr.UsageError("the ciphertext is Base64-encoded twice: decode it once (base64 -d)")
	}
	return blob, err
}

// writeBlob writes the ciphertext of v as Base64 or raw bytes, or all of v if the output format is structured.
func (f *dataFlags) writeBlob(s *cli.Session, v kms.CryptoResult, raw bool) error {
	if !s.IsHuman() {
		return f.WriteResult(s, v, nil)
	}
	return writeEncoded(f.Out, s, v.Ciphertext, raw)
}

// writeEncoded writes Base64 text to path as one line, or as the decoded bytes if raw is set.
func writeEncoded(path string, s *cli.Session, text string, raw bool) error {
	if !raw {
		return dataio.WriteOutput(path, s.Out, []byte(text+"\n"))
	}
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return fmt.Errorf("the response is not valid Base64: %w", err)
	}
	return dataio.WriteOutput(path, s.Out, data)
}

// isTextBlob reports whether the blob's header marks its plaintext as text, which Decrypt returns verbatim instead of
// as Base64. The response alone does not show this, because text can look like Base64.
func isTextBlob(blob []byte) bool {
	parsed, err := crypto.ParseBlob(blob)
	return err == nil && parsed.Text
}

// decodePlaintext returns the bytes of a response's Plaintext field, which is Base64 unless verbatim is set. A verbatim
// result shares its memory with plaintext.
func decodePlaintext(plaintext client.Plaintext, verbatim bool) ([]byte, error) {
	if verbatim {
		return plaintext, nil
	}
	return plaintext.Decode()
}

// writePlaintext writes the plaintext of v as bytes, or all of v if the output format is structured. On a terminal it
// adds a missing final newline. text says that the plaintext is verbatim text and not Base64; writing it as bytes then
// wipes v.Plaintext.
func (f *dataFlags) writePlaintext(s *cli.Session, v kms.CryptoResult, text bool) error {
	if !s.IsHuman() {
		return f.WriteResult(s, v, nil)
	}
	plaintext, err := decodePlaintext(v.Plaintext, text)
	if err != nil {
		return errors.New("the plaintext in the response is not valid Base64")
	}
	defer crypto.Secret(plaintext).Wipe()
	if f.Out == "" && cliout.IsTerminal(s.Out) && !bytes.HasSuffix(plaintext, []byte("\n")) {
		plaintext = append(plaintext, '\n') // so that the shell's prompt starts on a new line
		defer clear(plaintext)              // append may have made a copy
	}
	return f.Write(s, plaintext)
}

// addContextFlag declares the repeatable flag --context for the encryption context.
func addContextFlag(c *cobra.Command, to *[]string) {
	c.Flags().StringArrayVar(to, "context", nil, "encryption context, as `NAME=VALUE` (repeatable) or a JSON object")
}

// plaintextTooLongError returns the usage error for a plaintext that is too long. If serverErr, the response to an
// oversized request, is about the Plaintext parameter, its message is used because it states this region's limit.
func plaintextTooLongError(serverErr error) error {
	reason := "the plaintext is longer than any region accepts."
	if apiErr, ok := errors.AsType[*client.Error](serverErr); ok && apiErr.Details.Parameter == "Plaintext" {
		reason = apiErr.Message
	}
	return clierr.UsageError("%s Encrypt larger data with meridian file encrypt", reason)
}

// isPlaintextRejected reports whether err is about the Plaintext parameter. The command encodes that itself, so only
// its length can be wrong.
func isPlaintextRejected(err error) bool {
	apiErr, ok := errors.AsType[*client.Error](err)
	return ok && apiErr.Details.Parameter == "Plaintext"
}

// checkMessageIsKept rejects an --out whose content is the message, which dataio.FileCheck cannot see if the message
// arrives through a pipe or as a digest. isMessage is called only for a file that has data and would be replaced.
func (f *dataFlags) checkMessageIsKept(isMessage func(path string) bool) error {
	if replacesData(f.Out) && isMessage(f.Out) {
		return clierr.UsageError("--out %s holds the message, which would be lost: write to another file", f.Out)
	}
	return nil
}

// replacesData reports whether an output names a regular file that is not empty and would be replaced.
func replacesData(path string) bool {
	existing, err := os.Stat(path)
	return path != "-" && err == nil && existing.Mode().IsRegular() && existing.Size() > 0 && !dataio.IsStream(path)
}
