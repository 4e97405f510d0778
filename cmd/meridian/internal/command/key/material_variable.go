package key

import (
	"bytes"
	"encoding/pem"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/dataio"
	"meridian/crypto"
	"meridian/store/textfile"
)

const pemStart = "-----BEGIN "

// decodePEM returns the DER of the only private key in a text. It passes over the other blocks that OpenSSL writes into
// the same file, such as EC PARAMETERS and certificates. The caller wipes the result.
func decodePEM(text []byte) (crypto.Secret, error) {
	var keys []*pem.Block
	var others []string
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		defer clear(block.Bytes)
		if strings.HasSuffix(block.Type, "PRIVATE KEY") {
			keys = append(keys, block)
		} else {
			others = append(others, block.Type)
		}
	}
	switch {
	case len(keys) == 0 && len(others) == 0:
		return nil, clierr.UsageError("the material is damaged PEM; check that it has its line breaks and its END line")
	case len(keys) == 0:
		return nil, clierr.UsageError("the material has no private key, only %.64q", others[0])
	case len(keys) > 1:
		return nil, clierr.UsageError("the material has %d private keys; pass only one", len(keys))
	case keys[0].Type == "ENCRYPTED PRIVATE KEY" || keys[0].Headers["Proc-Type"] != "":
		return nil, clierr.UsageError("the private key is encrypted; pipe it through: openssl pkey -in FILE")
	case keys[0].Type == "OPENSSH PRIVATE KEY":
		return nil, clierr.UsageError("the private key is in OpenSSH's format; convert it to PKCS #8 first")
	}
	return bytes.Clone(keys[0].Bytes), nil
}

// decodeVariable decodes the material of a key pair or an HMAC key. Neither has a fixed length that would reveal a
// forgotten --format, so an HMAC key accepts text as its secret only with an explicit --format raw.
func (f *materialFlags) decodeVariable(input crypto.Secret, a crypto.Algorithm) (crypto.Secret, error) {
	text, err := textfile.Normalize(input)
	defer clear(text)
	hasPEM := bytes.Contains(text, []byte(pemStart)) // OpenSSL writes the attributes around the blocks in Latin-1
	isText := err == nil && len(text) > 0 && (hasPEM || dataio.IsText(text))
	isPair := a.Kind() == crypto.KindKeyPair
	switch {
	case !isText || f.format != "raw":
	case bytes.HasPrefix(text, []byte("{")) && bytes.Contains(text, []byte(`"keys"`)):
		return nil, clierr.UsageError("the material looks like an export of Vault; name the version with --vault-version")
	case hasPEM && isPair:
		return decodePEM(text)
	case isPair:
		return nil, clierr.UsageError("the material is text, but not PEM; for encoded DER, pass --format base64 or hex")
	case !f.command.Flags().Changed("format"):
		return nil, clierr.UsageError(
			"the material is text; pass --format hex or base64 to decode it, or --format raw if the text itself is the key",
		)
	case !bytes.Equal(bytes.TrimSpace(input), input):
		return nil, clierr.UsageError(
			"the material starts or ends with white space, such as a newline; remove it, or pass the key in hex or Base64",
		)
	}
	return f.decode(input)
}
