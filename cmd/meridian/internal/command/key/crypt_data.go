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

	"github.com/google/renameio/v2"
	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
	"meridian/crypto"
	"meridian/crypto/blobtext"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// dataFlags say where the data of a crypto verb comes from and goes to.
type dataFlags struct{ in, out string }

func (f *dataFlags) addTo(c *cobra.Command) {
	f.addInTo(c)
	f.addOutTo(c)
}

func (f *dataFlags) addInTo(c *cobra.Command) {
	c.Flags().StringVar(&f.in, "in", "", "read from this `FILE` (default, and -: stdin)")
}

func (f *dataFlags) addOutTo(c *cobra.Command) {
	c.Flags().StringVar(&f.out, "out", "", "write to this `FILE`, for its owner only (default, and -: stdout)")
}

// read takes the data from the argument, the file or stdin, and refuses more
// than limit bytes and nothing at all.
func (f *dataFlags) read(s *cli.Session, arg []string, what string, limit int) ([]byte, error) {
	from, err := f.open(s, arg, what)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	data, err := bounded.Read(from, what, limit)
	switch {
	case errors.Is(err, bounded.ErrTooLong):
		return nil, cli.UsageError("%w", err)
	case err == nil && len(data) == 0:
		return nil, cli.UsageError("%s is empty", what)
	}
	return data, err
}

func (f *dataFlags) open(s *cli.Session, arg []string, what string) (io.ReadCloser, error) {
	switch {
	case len(arg) == 0:
		return openIn(s, f.in, what)
	case f.in != "":
		return nil, cli.UsageError("%s is given twice, as an argument and by --in", what)
	}
	return io.NopCloser(strings.NewReader(arg[0])), nil
}

// readIn reads the bytes of --in or stdin.
func readIn(s *cli.Session, path, what string, limit int) ([]byte, error) {
	return readInWith(bounded.Read, s, path, what, limit)
}

// readTextIn is readIn for JSON.
func readTextIn(s *cli.Session, path, what string, limit int) ([]byte, error) {
	return readInWith(textfile.ReadIndented, s, path, what, limit)
}

func readInWith(read func(io.Reader, string, int) ([]byte, error), s *cli.Session, path, what string, limit int) ([]byte, error) {
	from, err := openIn(s, path, what)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	data, err := read(from, what, limit)
	if err != nil {
		return nil, cli.UsageError("%w", err)
	}
	return data, nil
}

// textOrBinary normalizes an input that is text, and returns any other as it is.
func textOrBinary(data []byte) []byte {
	if text, ok := textfile.ASCII(data); ok {
		return text
	}
	return data
}

// openIn opens what --in names, or stdin, where a terminal is told what to type.
func openIn(s *cli.Session, path, what string) (io.ReadCloser, error) {
	if path != "" && path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, cli.UsageError("--in: %w", err)
		}
		return file, nil
	}
	if cli.IsTerminal(s.In) {
		s.Hint("Type %s; Ctrl-D ends it.", what)
	}
	return io.NopCloser(s.In), nil
}

// maxBlobText has room for the longest form: hexadecimal in UTF-16, four bytes for
// one, and in lines.
const maxBlobText = 5 * crypto.MaxBlobBytes

// readBlob reads a ciphertext, Base64 or bytes.
func (f *dataFlags) readBlob(s *cli.Session, arg []string) ([]byte, error) {
	data, err := f.read(s, arg, "the ciphertext", maxBlobText)
	if err != nil {
		return nil, err
	}
	blob, err := blobOf(data)
	if err == nil && crypto.IsBase64OfBlob(blob) {
		return nil, cli.UsageError("the ciphertext is Base64-encoded twice: decode it once (base64 -d)")
	}
	return blob, err
}

// blobOf is the ciphertext in data, which is the bytes or text in any form of
// [blobtext], with blanks anywhere in it. Other text is none.
func blobOf(data []byte) ([]byte, error) {
	data = textOrBinary(data)
	blob, _, err := blobtext.ParseFile(data)
	if err == nil {
		return blob, nil
	}
	text := bytes.Join(bytes.Fields(data), nil)
	blob, _, err = blobtext.Parse(text, make([]byte, blobtext.Room(len(text))))
	if err == nil {
		return blob, nil
	}
	return nil, cli.UsageError("the ciphertext is no Base64: %s. Wanted is what meridian encrypt wrote, or the CiphertextBlob of an answer", notBase64(string(text)))
}

// isText says that data is characters that a terminal shows.
func isText(data []byte) bool {
	return utf8.Valid(data) && !bytes.ContainsFunc(data, func(r rune) bool { return !unicode.IsPrint(r) && !unicode.IsSpace(r) })
}

// notBase64 says why text is none, without showing it: it may be a plaintext.
func notBase64(text string) string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
	bare := strings.TrimRight(text, "=")
	at := strings.IndexFunc(bare, func(r rune) bool { return !strings.ContainsRune(alphabet, r) })
	switch {
	case text == "":
		return "there are only blanks"
	case text[0] == '{':
		return "it looks like JSON, of which only the member with the ciphertext is wanted (jq -r .ciphertext_blob)"
	case at >= 0:
		return fmt.Sprintf("character %d is not of its alphabet", at+1)
	case len(text)%4 != 0:
		return fmt.Sprintf("its %d characters are no multiple of four; was it cut?", len(text))
	}
	return "its end is damaged"
}

// write puts data to --out, atomically, or to stdout.
func (f *dataFlags) write(s *cli.Session, data []byte) error {
	return writeTo(f.out, s.Out, data)
}

func writeTo(path string, stdout io.Writer, data []byte) error {
	if path == "" || path == "-" {
		_, err := stdout.Write(data)
		return err
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		file, err := os.OpenFile(path, os.O_WRONLY, 0) // a device or a pipe
		if err != nil {
			return err
		}
		_, err = file.Write(data)
		return errors.Join(err, file.Close())
	}
	return renameio.WriteFile(path, data, 0o600, renameio.WithStaticPermissions(0o600))
}

// writeBlob writes a result whose point is a ciphertext.
func (f *dataFlags) writeBlob(s *cli.Session, v cryptView, raw bool) error {
	if !s.Human() {
		return f.writeResult(s, v, nil)
	}
	return writeEncoded(f.out, s, v.Ciphertext, raw)
}

// writeEncoded writes what came as Base64 so, on a line, or as bytes.
func writeEncoded(path string, s *cli.Session, text string, raw bool) error {
	if !raw {
		return writeTo(path, s.Out, []byte(text+"\n"))
	}
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return fmt.Errorf("the answer is no Base64: %w", err)
	}
	return writeTo(path, s.Out, data)
}

// holdsText says that Decrypt answers the plaintext of a blob as it is. The answer
// does not tell, for a text may look much like Base64.
func holdsText(blob []byte) bool {
	parsed, err := crypto.ParseBlob(blob)
	return err == nil && parsed.Text
}

// plaintextOf is what the Plaintext of an answer stands for.
func plaintextOf(answered client.Plaintext, text bool) ([]byte, error) {
	if text {
		return answered, nil
	}
	return answered.Decode()
}

// writePlaintext writes a result whose point is a plaintext.
func (f *dataFlags) writePlaintext(s *cli.Session, v cryptView, text bool) error {
	if !s.Human() {
		return f.writeResult(s, v, nil)
	}
	plaintext, err := plaintextOf(v.Plaintext, text)
	if err != nil {
		return errors.New("the answer's plaintext is no Base64")
	}
	defer crypto.Secret(plaintext).Wipe()
	if f.out == "" && cli.IsTerminal(s.Out) && !bytes.HasSuffix(plaintext, []byte("\n")) {
		plaintext = append(plaintext, '\n') // for the prompt
		defer clear(plaintext)              // it may have moved
	}
	return f.write(s, plaintext)
}

// writeResult writes a result to --out or stdout: v for programs, what table
// writes for people.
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

// addContextFlag declares --context, which cli.AddContext reads.
func addContextFlag(c *cobra.Command, to *[]string) {
	c.Flags().StringArrayVar(to, "context", nil, "encryption context, `NAME=VALUE`; may be repeated")
}

// errTooLong refuses a plaintext that no region takes, with what this one has answered to as many bytes.
func errTooLong(answered error) error {
	reason := "the plaintext is longer than any region takes."
	if refusal, ok := errors.AsType[*client.Error](answered); ok && refusal.Details.Parameter == "Plaintext" {
		reason = refusal.Message
	}
	return cli.UsageError("%s Encrypt larger data with a data key: meridian datakey", reason)
}
