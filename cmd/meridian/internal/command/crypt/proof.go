package crypt

import (
	"bytes"
	"encoding/asn1"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"math/big"
	"slices"
	"strings"
	"unicode/utf8"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/dataio"
	"meridian/crypto"
	"meridian/crypto/blobtext"
	"meridian/store/textfile"
)

// proofFlag is a flag that names the file with the signature or MAC to verify.
type proofFlag struct {
	name, subject string
	jsonField     string // holds the value in the structured output of the command that makes it
	// isWellFormed reports whether some algorithm produces values of this form.
	isWellFormed func(value []byte) bool
}

var (
	signatureFlag = proofFlag{"--signature-file", "the signature", "signature", isSignature}
	macFlag       = proofFlag{"--mac-file", "the MAC", "mac", isMAC}
)

// The lengths in bytes of the values that the supported algorithms produce.
var (
	macLengths   = []int{28, 32, 48, 64}
	curveLengths = []int{64, 96, 132} // two numbers side by side
)

func isMAC(value []byte) bool { return slices.Contains(macLengths, len(value)) }

func isSignature(value []byte) bool {
	return crypto.IsSignatureLength(len(value)) || slices.Contains(curveLengths, len(value)) || isDERSignature(value)
}

// curveSignature is the ASN.1 structure of an ECDSA or SM2 signature.
type curveSignature struct{ R, S *big.Int }

func isDERSignature(value []byte) bool {
	rest, err := asn1.Unmarshal(value, new(curveSignature))
	return err == nil && len(rest) == 0
}

// signatureForAPI converts an ECDSA or SM2 signature that has r and s side by side, as in JWS, WebCrypto and PKCS #11,
// to the DER that the API takes. It returns any other signature unchanged.
func signatureForAPI(value []byte, scheme string) ([]byte, error) {
	takesDER := strings.HasPrefix(scheme, "ECDSA_") || scheme == string(crypto.SM2DSA)
	if !takesDER || !slices.Contains(curveLengths, len(value)) || isDERSignature(value) {
		return value, nil
	}
	half := len(value) / 2
	return asn1.Marshal(curveSignature{R: new(big.Int).SetBytes(value[:half]), S: new(big.Int).SetBytes(value[half:])})
}

// read reads and decodes the file at path, or stdin if path is "-".
func (f proofFlag) read(stdin io.Reader, path string) ([]byte, error) {
	if path == "" {
		return nil, clierr.UsageError("%s FILE is required", f.name)
	}
	data, err := dataio.ReadSmallInput(stdin, f.name, path)
	if err != nil {
		return nil, err
	}
	return f.decode(data)
}

// decode returns the value in data, which is binary, hex or Base64. Any other text is an error. The value may be
// malformed, which fails verification.
func (f proofFlag) decode(data []byte) ([]byte, error) {
	if _, isASCII := textfile.ASCII(data); !isASCII && !dataio.IsText(data) {
		if value := f.withoutLineEnd(data); f.isWellFormed(value) {
			return value, nil
		}
	}
	text, err := textfile.Normalize(data)
	switch {
	case err != nil:
		return nil, clierr.UsageError("%s: %s %w", f.name, f.subject, err)
	case !utf8.Valid(text), bytes.Contains(text, []byte{0}):
		return data, nil
	}
	value, err := f.decodeText(text)
	if inner, isASCII := textfile.ASCII(value); err == nil && isASCII { // encoded twice, as in a Kubernetes Secret
		if twice, err := f.decodeText(inner); err == nil && f.isWellFormed(twice) {
			return twice, nil
		}
	}
	return f.withoutLineEnd(value), err
}

// withoutLineEnd removes the line end that echo and editors add to a binary value, if the value is well-formed only
// then.
func (f proofFlag) withoutLineEnd(data []byte) []byte {
	for _, lineEnd := range []string{"", "\n", "\r\n"} {
		if value := bytes.TrimSuffix(data, []byte(lineEnd)); f.isWellFormed(value) {
			return value
		}
	}
	return data
}

// minProofHexDigits is the length from which hex digits are not taken for Base64, whose alphabet includes them.
const minProofHexDigits = 32

// decodeText decodes hex, which may have colons, or a text form of [blobtext], with white space anywhere.
func (f proofFlag) decodeText(text []byte) ([]byte, error) {
	digits := bytes.Join(bytes.Fields(textfile.StripCertutil(text)), nil)
	if v, ok := blobtext.ParseVault(digits); ok { // the key's name stands for the version
		digits = v.Base64
	}
	switch {
	case len(digits) == 0:
		return nil, clierr.UsageError("%s: %s is empty", f.name, f.subject)
	case digits[0] == '{':
		return nil, clierr.UsageError("%s: the input looks like JSON; pass only %s (jq -r .%s)",
			f.name, f.subject, f.jsonField)
	}
	hexDigits := strings.ReplaceAll(strings.Trim(string(digits), `"`), ":", "")
	if value, err := hex.DecodeString(hexDigits); err == nil && len(hexDigits) >= minProofHexDigits {
		return value, nil
	}
	first := bytes.Fields(textfile.StripCertutil(text))[0]
	if value, err := hex.DecodeString(string(first)); err == nil && f.isWellFormed(value) { // it could pass for Base64
		return nil, clierr.UsageError("%s: other text follows %s; pass only the hex digits", f.name, f.subject)
	}
	// Truncated Base64 can pass for Base64 without padding, so these forms count only for a well-formed value.
	value, _, err := blobtext.Parse(digits, make([]byte, blobtext.MaxDecodedLen(len(digits))))
	if err == nil && f.isWellFormed(value) {
		return value, nil
	}
	value, err = base64.StdEncoding.Strict().DecodeString(string(digits))
	if err != nil {
		return nil, clierr.UsageError("%s: %s is not valid Base64 or hex: %s",
			f.name, f.subject, dataio.Base64Problem(string(digits)))
	}
	return value, nil
}

// rejectedError returns the error for a value that failed verification. reason applies only to a well-formed value:
// a malformed one says nothing about the message or the key.
func (f proofFlag) rejectedError(value []byte, reason string) error {
	err := fmt.Errorf("%s is invalid: %s", f.subject, reason)
	if !f.isWellFormed(value) {
		err = fmt.Errorf("%s is malformed: no supported algorithm produces these %d bytes; check that %s holds one "+
			"complete value, encoded as Base64, hex or binary", f.subject, len(value), f.name)
	}
	return clierr.Fail(clierr.ExitVerification, err)
}
