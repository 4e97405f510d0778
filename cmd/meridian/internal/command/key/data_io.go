package key

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/agefile"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
	"meridian/crypto/blobtext"
	"meridian/store/bounded"
	"meridian/store/outfile"
	"meridian/store/textfile"
)

// dataFlags hold --in and --out: the files from which a command reads its data and to which it writes its result.
type dataFlags struct{ in, out string }

func (f *dataFlags) addTo(c *cobra.Command) {
	f.addInFlag(c)
	f.addOutFlag(c)
}

func (f *dataFlags) addInFlag(c *cobra.Command) {
	c.Flags().StringVar(&f.in, "in", "", "read from this `FILE` (default or -: stdin)")
	cli.OnlyOnce(c, "in")
}

func (f *dataFlags) addOutFlag(c *cobra.Command) {
	c.Flags().StringVar(&f.out, "out", "", "write to this `FILE`, accessible only to its owner (default or -: stdout)")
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

// open returns a reader for arg[0] if there is an argument, and otherwise for --in or stdin. An argument together with
// --in is a usage error.
func (f *dataFlags) open(s *cli.Session, arg []string, label string) (io.ReadCloser, error) {
	switch {
	case len(arg) == 0:
		return openInput(s, f.in, label)
	case f.in != "":
		return nil, clierr.UsageError("%s was given twice, as an argument and with --in", label)
	}
	switch {
	case arg[0] == "-":
		s.WarnAlways("the argument - is used as %s itself. To read stdin, omit the argument.", label)
	case namesFile(arg[0]):
		s.WarnAlways("the argument names a file, but is used as %s itself. To read the file, pass --in FILE.", label)
	}
	return io.NopCloser(strings.NewReader(arg[0])), nil
}

// namesFile reports whether text is the path of an existing file, also in the notations of Vault and the AWS CLI.
func namesFile(text string) bool {
	for _, prefix := range []string{"", "@", "file://", "fileb://"} {
		path := strings.TrimPrefix(text, prefix)
		if strings.HasPrefix(path, "~/") { // a shell does not expand it after a prefix
			path = os.Getenv("HOME") + path[1:]
		}
		if _, err := os.Stat(path); err == nil {
			return true
		}
	}
	return false
}

// readInput reads the file at path, or stdin if path is empty or "-". Input longer than limit bytes is a usage error.
func readInput(s *cli.Session, path, label string, limit int) ([]byte, error) {
	return readInputWith(bounded.Read, s, path, label, limit)
}

// readTextInput is like readInput for a JSON document, and also converts the text to UTF-8.
func readTextInput(s *cli.Session, path, label string, limit int) ([]byte, error) {
	return readInputWith(textfile.ReadIndented, s, path, label, limit)
}

// readInputWith opens the input with openInput and consumes it with read. Every failure is a usage error.
func readInputWith(
	read func(io.Reader, string, int) ([]byte, error),
	s *cli.Session,
	path, label string,
	limit int,
) ([]byte, error) {
	input, err := openInput(s, path, label)
	if err != nil {
		return nil, err
	}
	defer input.Close()
	data, err := read(input, label, limit)
	if err != nil {
		return nil, clierr.UsageError("%w", err)
	}
	return data, nil
}

// normalizeIfText returns data as normalized ASCII if it is text, and unchanged if it is binary.
func normalizeIfText(data []byte) []byte {
	if text, ok := textfile.ASCII(data); ok {
		return text
	}
	return data
}

// openInput opens the file at path, or stdin if path is empty or "-". If stdin is a terminal, it prompts the user to
// type the input that label names.
func openInput(s *cli.Session, path, label string) (io.ReadCloser, error) {
	if path != "" && path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, clierr.UsageError("--in: %w", err)
		}
		return file, nil
	}
	if cliout.IsTerminal(s.In) {
		s.Hint("Type %s, then press Ctrl-D.", label)
	}
	return io.NopCloser(s.In), nil
}

// maxBlobText bounds a ciphertext as it is read. The longest form is hexadecimal in UTF-16, which takes four bytes per
// byte, plus line breaks.
const maxBlobText = 5 * crypto.MaxBlobBytes

const (
	suggestBatch = "to decrypt or re-encrypt rows of JSON Lines, add --batch"
	suggestFile  = "to decrypt an encrypted file, use meridian file decrypt"
)

// readBlob reads a ciphertext in any form that decodeBlob accepts. It rejects one that is Base64-encoded twice.
func (f *dataFlags) readBlob(s *cli.Session, arg []string) ([]byte, error) {
	data, err := f.read(s, arg, "the ciphertext", maxBlobText)
	if errors.Is(err, bounded.ErrTooLong) {
		return nil, clierr.UsageError("%w; %s; %s", err, suggestBatch, suggestFile)
	}
	if err != nil {
		return nil, err
	}
	if agefile.IsFile(data) {
		return nil, clierr.UsageError("the input is an age file; %s", suggestFile)
	}
	blob, err := decodeBlob(data)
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

// decodeBlob returns the ciphertext in data, which holds either the raw bytes or one of the text forms of [blobtext],
// with white space anywhere. Any other text is an error.
func decodeBlob(data []byte) ([]byte, error) {
	data = textfile.StripCertutil(normalizeIfText(data))
	blob, _, err := blobtext.ParseFile(data)
	if err == nil {
		return blob, nil
	}
	text := bytes.Join(bytes.Fields(data), nil)
	blob, _, err = blobtext.Parse(text, make([]byte, blobtext.MaxDecodedLen(len(text))))
	if err == nil {
		return blob, nil
	}
	if bytes.HasPrefix(text, []byte("{")) && bytes.Contains(bytes.ToLower(text), []byte(`"ciphertext":`)) {
		return nil, clierr.UsageError(`the input is JSON with a "ciphertext" field; %s`, suggestBatch)
	}
	return nil, clierr.UsageError(
		"the ciphertext is not valid Base64: %s. Pass the output of meridian encrypt, "+
			"or the CiphertextBlob of a response",
		base64Problem(string(text)),
	)
}

// isText reports whether data is UTF-8 that has only printable characters and white space.
func isText(data []byte) bool {
	isUnprintable := func(r rune) bool { return !unicode.IsPrint(r) && !unicode.IsSpace(r) }
	return utf8.Valid(data) && !bytes.ContainsFunc(data, isUnprintable)
}

// base64Problem explains why text is not valid Base64. It never quotes the text, which may be a plaintext.
func base64Problem(text string) string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
	unpadded := strings.TrimRight(text, "=")
	invalidAt := strings.IndexFunc(unpadded, func(r rune) bool { return !strings.ContainsRune(alphabet, r) })
	switch {
	case text == "":
		return "it contains only whitespace"
	case text[0] == '{':
		return "it looks like JSON; pass only the ciphertext field (jq -r .ciphertext_blob)"
	case invalidAt >= 0:
		return fmt.Sprintf("character %d is not in the Base64 alphabet", invalidAt+1)
	case len(text)%4 != 0:
		return fmt.Sprintf("its length of %d characters is not a multiple of four, so it may be truncated", len(text))
	}
	return "its last characters are invalid"
}

// write writes data to the file of --out, or to stdout.
func (f *dataFlags) write(s *cli.Session, data []byte) error {
	return writeOutput(f.out, s.Out, data)
}

// writeOutput writes data to path, which only its owner may read afterwards, or to stdout if path is empty or "-".
func writeOutput(path string, stdout io.Writer, data []byte) error {
	if path == "" || path == "-" {
		_, err := stdout.Write(data)
		return err
	}
	return outfile.WriteSecret(path, data)
}

// writeBlob writes the ciphertext of v as Base64 or raw bytes, or all of v if the output format is structured.
func (f *dataFlags) writeBlob(s *cli.Session, v kms.CryptoResult, raw bool) error {
	if !s.IsHuman() {
		return f.writeResult(s, v, nil)
	}
	return writeEncoded(f.out, s, v.Ciphertext, raw)
}

// writeEncoded writes Base64 text to path as one line, or as the decoded bytes if raw is set.
func writeEncoded(path string, s *cli.Session, text string, raw bool) error {
	if !raw {
		return writeOutput(path, s.Out, []byte(text+"\n"))
	}
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return fmt.Errorf("the response is not valid Base64: %w", err)
	}
	return writeOutput(path, s.Out, data)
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
		return f.writeResult(s, v, nil)
	}
	plaintext, err := decodePlaintext(v.Plaintext, text)
	if err != nil {
		return errors.New("the plaintext in the response is not valid Base64")
	}
	defer crypto.Secret(plaintext).Wipe()
	if f.out == "" && cliout.IsTerminal(s.Out) && !bytes.HasSuffix(plaintext, []byte("\n")) {
		plaintext = append(plaintext, '\n') // so that the shell's prompt starts on a new line
		defer clear(plaintext)              // append may have made a copy
	}
	return f.write(s, plaintext)
}

// writeResult writes a result to --out or stdout: v in a structured output format, and otherwise the text that table
// writes. It wipes its buffer, which may hold a plaintext.
func (f *dataFlags) writeResult(s *cli.Session, v any, table func(w io.Writer)) error {
	var b bytes.Buffer
	p := *s.Printer
	p.Out = &b
	if err := p.Value(v, table); err != nil {
		return err
	}
	defer clear(b.Bytes())
	return f.write(s, b.Bytes())
}

// addContextFlag declares the repeatable flag --context for the encryption context.
func addContextFlag(c *cobra.Command, to *[]string) {
	c.Flags().StringArrayVar(to, "context", nil, "encryption context, as `NAME=VALUE` (repeatable)")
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
