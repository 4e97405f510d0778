package key

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/cli/dataio"
	"meridian/cmd/meridian/internal/cli/prompt"
	"meridian/crypto"
	"meridian/store/textfile"
	"meridian/store/typo"
)

// materialFormats are the forms in which key material is read.
var materialFormats = []string{"raw", "hex", "base64"}

// materialFlags select the file and the encoding of plaintext key material.
type materialFlags struct {
	in, format   string
	vaultVersion string
	command      *cobra.Command
}

func (f *materialFlags) addTo(c *cobra.Command) {
	f.command = c
	c.Flags().StringVar(&f.in, "in", "",
		"read the material from this `FILE` (default or -: stdin; in a terminal, prompts without echo)")
	c.Flags().StringVar(&f.format, "format", "raw", "`FORM` of the material: raw, hex or base64; raw includes PEM")
	c.Flags().StringVar(&f.vaultVersion, "vault-version", "",
		"the material is an export of Vault in JSON; import the version with this `NUMBER`")
	cli.CompleteFlag(c, "format", materialFormats)
}

const (
	// maxCipherText bounds the input for a cipher. It is larger than its material in any encoding.
	maxCipherText = 1024
	// maxMaterialText bounds the input for other keys, which can be an export of many versions.
	maxMaterialText = 4 << 20
)

// read reads and decodes key material, and checks it against the key spec. It returns a private key in PKCS #8.
// Intermediate buffers are wiped; the caller wipes the result.
func (f *materialFlags) read(s *cli.Session, spec string) (crypto.Secret, error) {
	a := crypto.AlgorithmOf(spec)
	isCipher := a.Kind() == crypto.KindCipher && f.vaultVersion == ""
	limit := maxMaterialText
	switch {
	case !slices.Contains(materialFormats, f.format):
		return nil, clierr.UsageError("--format %q: expected %s", f.format, typo.OrList(materialFormats))
	case f.format != "raw" && f.vaultVersion != "":
		return nil, clierr.UsageError("--format and --vault-version cannot be used together")
	case !a.CanImport():
		return nil, clierr.Fail(clierr.ExitFailed, fmt.Errorf(
			"this version of meridian cannot import material into keys of spec %s", spec,
		))
	case isCipher:
		limit = maxCipherText
	}
	text, err := f.readText(s, limit)
	if err != nil {
		return nil, err
	}
	defer text.Wipe()
	var material crypto.Secret
	switch {
	case isCipher:
		return f.decodeCipher(text, spec)
	case f.vaultVersion != "":
		material, err = decodeVaultExport(text, f.vaultVersion, a, s.WarnAlways)
	default:
		material, err = f.decodeVariable(text, a)
	}
	if err != nil {
		return nil, err
	}
	defer material.Wipe()
	return checkMaterial(material, a)
}

// checkMaterial returns a copy of the material of a key pair or an HMAC key as ImportKeyMaterial takes it.
func checkMaterial(material crypto.Secret, a crypto.Algorithm) (crypto.Secret, error) {
	stored, err := a.NormalizeMaterial(material)
	if err != nil {
		return nil, clierr.UsageError("the material is not usable: %w", err)
	}
	if a.Kind() != crypto.KindKeyPair {
		return stored, nil
	}
	defer stored.Wipe()
	pair, err := crypto.ParsePrivateKey(a, stored)
	if err != nil {
		return nil, err
	}
	return pair.PKCS8()
}

// decodeCipher decodes the material of a cipher, and checks its length. It rejects raw material that consists of hex
// digits, which almost certainly lacks --format hex.
func (f *materialFlags) decodeCipher(text crypto.Secret, spec string) (crypto.Secret, error) {
	want := crypto.AlgorithmOf(spec).MaterialBytes()
	material, err := f.decode(text)
	if err != nil {
		return nil, err
	}
	switch digits := isHexDigits(text); {
	case len(material) == want && f.format == "raw" && digits:
		material.Wipe()
		return nil, clierr.UsageError(
			"the material is %d hexadecimal digits, which encode %d bytes; use --format hex to read them", want, want/2,
		)
	case len(material) == want:
		return material, nil
	}
	defer material.Wipe()
	return nil, clierr.UsageError(
		"the material is %d bytes, but a key of spec %s needs %d%s",
		len(material), spec, want, f.lengthHint(text, want),
	)
}

// isHexDigits reports whether text has only hexadecimal digits. For 16 random bytes the chance is about 1 in 10^17.
func isHexDigits(text []byte) bool {
	return !bytes.ContainsFunc(text, func(r rune) bool { return !strings.ContainsRune("0123456789abcdefABCDEF", r) })
}

// readText reads the material without decoding it. On a terminal it prompts with echo off, and rejects --format raw.
// The caller wipes the result.
func (f *materialFlags) readText(s *cli.Session, limit int) (crypto.Secret, error) {
	switch typed := cliout.IsTerminal(s.In) && (f.in == "" || f.in == "-"); {
	case typed && f.format == "raw":
		return nil, clierr.UsageError(
			"cannot read binary key material from a terminal; use --in FILE, a pipe, or --format hex or base64",
		)
	case typed:
		return prompt.Secret(s.In, s.Err, "Key material ("+f.format+"): ")
	}
	return dataio.ReadInput(s, f.in, "the material", limit)
}

// decode decodes text according to --format. The result is always a new buffer, which the caller wipes.
func (f *materialFlags) decode(text crypto.Secret) (crypto.Secret, error) {
	if f.format == "raw" {
		return append(crypto.Secret(nil), text...), nil
	}
	lines, err := textfile.Normalize(text)
	if err != nil {
		return nil, clierr.UsageError("the material %w", err)
	}
	defer clear(lines)
	bare := slices.DeleteFunc(textfile.StripCertutil(lines), func(b byte) bool { return b == '\n' })
	if f.format == "hex" {
		material := make(crypto.Secret, hex.DecodedLen(len(bare)))
		if _, err := hex.Decode(material, bare); err != nil {
			material.Wipe()
			return nil, clierr.UsageError(
				"the material is not valid hex") // the decoder's error would quote the material
		}
		return material, nil
	}
	material := make(crypto.Secret, base64.StdEncoding.DecodedLen(len(bare)))
	n, err := base64.StdEncoding.Strict().Decode(material, bare)
	if err != nil {
		material.Wipe()
		return nil, clierr.UsageError("the material is not valid Base64")
	}
	return material[:n], nil
}

// twiceEncodedHint returns a hint if the decoded material is itself Base64 or hex of want bytes, as happens with a
// Kubernetes Secret. Otherwise it returns "".
func (f *materialFlags) twiceEncodedHint(text crypto.Secret, want int) string {
	once, _ := f.decode(text) // the caller has already decoded text without error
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

// lengthHint guesses why the material does not have want bytes, and returns a suffix for the error message or "".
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
				return "; if it is " + format + ", use --format " + format
			}
		}
	}
	// The text may be the hex form of a key of the other size.
	if bare := bytes.TrimSpace(text); (len(bare) == 32 || len(bare) == 64) && isHexDigits(bare) {
		return fmt.Sprintf("; it looks like hex, for which --format hex needs %d digits", 2*want)
	}
	if len(text) == want+1 && text[want] == '\n' {
		return "; it ends with a newline"
	}
	return ""
}
