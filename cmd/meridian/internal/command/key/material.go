package key

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"meridian/cmd/meridian/internal/cli"
	"meridian/crypto"
	"meridian/store/textfile"
	"meridian/store/typo"
)

// materialFormats are the forms in which key material is read.
var materialFormats = []string{"raw", "hex", "base64"}

// materialFlags say where key material comes from.
type materialFlags struct{ in, format string }

func (f *materialFlags) addTo(c *cobra.Command) {
	c.Flags().StringVar(&f.in, "in", "", "read the material from this `FILE` (default, and -: stdin; a terminal is asked, without echo)")
	c.Flags().StringVar(&f.format, "format", "raw", "`FORM` it is in: raw, hex or base64")
	cli.CompleteFlag(c, "format", materialFormats)
}

// maxMaterialText bounds what is read; no form of any material is so long.
const maxMaterialText = 1024

// read reads material for a key of a spec. It goes through buffers that are wiped.
func (f *materialFlags) read(s *cli.Session, spec string) (crypto.Secret, error) {
	want := cli.AlgorithmOf(spec).MaterialBytes()
	switch {
	case !slices.Contains(materialFormats, f.format):
		return nil, cli.UsageError("--format %q: want %s", f.format, typo.OrList(materialFormats))
	case want == 0:
		return nil, cli.Fail(cli.ExitFailed, fmt.Errorf("keys of spec %s take no material that this program knows of", spec))
	}
	text, err := f.readText(s)
	if err != nil {
		return nil, err
	}
	defer text.Wipe()
	material, err := f.decode(text)
	if err != nil {
		return nil, err
	}
	switch digits := isDigits(text); {
	case len(material) == want && f.format == "raw" && digits:
		material.Wipe()
		return nil, cli.UsageError("the material is %d hexadecimal digits, which stand for %d bytes: --format hex reads them", want, want/2)
	case len(material) == want:
		return material, nil
	}
	defer material.Wipe()
	return nil, cli.UsageError("the material is %d bytes; a key of spec %s takes %d%s", len(material), spec, want, f.lengthHint(text, want))
}

// isDigits says that a text is hexadecimal digits alone, as 16 random bytes are once in 10^19.
func isDigits(text []byte) bool {
	return !bytes.ContainsFunc(text, func(r rune) bool { return !strings.ContainsRune("0123456789abcdefABCDEF", r) })
}

// readText reads the material as it is given.
func (f *materialFlags) readText(s *cli.Session) (crypto.Secret, error) {
	switch typed := cli.IsTerminal(s.In) && (f.in == "" || f.in == "-"); {
	case typed && f.format == "raw":
		return nil, cli.UsageError("key material is no text for a terminal; give --in FILE or a pipe, or --format hex or base64")
	case typed:
		fmt.Fprintf(s.Err, "Key material (%s): ", f.format)
		text, err := term.ReadPassword(int(s.In.(*os.File).Fd())) // it is one: a terminal
		fmt.Fprintln(s.Err)
		return text, err
	}
	return readIn(s, f.in, "the material", maxMaterialText)
}

// decode turns text into bytes of its own.
func (f *materialFlags) decode(text crypto.Secret) (crypto.Secret, error) {
	if f.format == "raw" {
		return append(crypto.Secret(nil), text...), nil
	}
	lines, err := textfile.Normalize(text)
	if err != nil {
		return nil, cli.UsageError("the material %w", err)
	}
	defer clear(lines)
	bare := slices.DeleteFunc(lines, func(b byte) bool { return b == '\n' })
	if f.format == "hex" {
		material := make(crypto.Secret, hex.DecodedLen(len(bare)))
		if _, err := hex.Decode(material, bare); err != nil {
			material.Wipe()
			return nil, cli.UsageError("the material is no hex") // the error of the decoder repeats of it
		}
		return material, nil
	}
	material := make(crypto.Secret, base64.StdEncoding.DecodedLen(len(bare)))
	n, err := base64.StdEncoding.Strict().Decode(material, bare)
	if err != nil {
		material.Wipe()
		return nil, cli.UsageError("the material is no Base64")
	}
	return material[:n], nil
}

// twiceEncodedHint recognizes material that decodes to more Base64 or hex, as in a Kubernetes Secret.
func (f *materialFlags) twiceEncodedHint(text crypto.Secret, want int) string {
	once, _ := f.decode(text) // the caller has decoded it before
	defer once.Wipe()
	for _, format := range []string{"hex", "base64"} {
		inner := materialFlags{format: format}
		twice, err := inner.decode(once)
		twice.Wipe()
		if err == nil && len(twice) == want {
			return fmt.Sprintf("; it is encoded twice, as %s of %s: decode it once", f.format, format)
		}
	}
	return ""
}

// lengthHint guesses why material has the wrong length.
func (f *materialFlags) lengthHint(text crypto.Secret, want int) string {
	if f.format != "raw" {
		return f.twiceEncodedHint(text, want)
	}
	for _, format := range []string{"hex", "base64"} {
		other := materialFlags{format: format}
		if material, err := other.decode(text); err == nil {
			n := len(material)
			material.Wipe()
			if n == want {
				return "; is it " + format + "? --format " + format
			}
		}
	}
	if bare := bytes.TrimSpace(text); (len(bare) == 32 || len(bare) == 64) && isDigits(bare) { // of a key of the other size
		return fmt.Sprintf("; it is hexadecimal digits, of which --format hex reads %d", 2*want)
	}
	if len(text) == want+1 && text[want] == '\n' {
		return "; a line break is behind it"
	}
	return ""
}
