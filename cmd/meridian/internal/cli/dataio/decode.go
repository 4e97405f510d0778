package dataio

import (
	"bytes"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/crypto/blobtext"
	"meridian/store/textfile"
)

// SuggestBatch is the advice for input that may hold many ciphertexts instead of one.
const SuggestBatch = "to decrypt or re-encrypt rows of JSON Lines, add --batch"

// DecodeBlob returns the ciphertext in data, which holds either the raw bytes or one of the text forms of [blobtext],
// with white space anywhere. Any other text is an error.
func DecodeBlob(data []byte) ([]byte, error) {
	data = textfile.StripCertutil(NormalizeIfText(data))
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
		return nil, clierr.UsageError(`the input is JSON with a "ciphertext" field; %s`, SuggestBatch)
	}
	return nil, clierr.UsageError(
		"the ciphertext is not valid Base64: %s. Pass the output of meridian encrypt, "+
			"or the CiphertextBlob of a response",
		Base64Problem(string(text)),
	)
}

// NormalizeIfText returns data as normalized ASCII if it is text, and unchanged if it is binary.
func NormalizeIfText(data []byte) []byte {
	if text, ok := textfile.ASCII(data); ok {
		return text
	}
	return data
}

// IsText reports whether data is UTF-8 that has only printable characters and white space.
func IsText(data []byte) bool {
	isUnprintable := func(r rune) bool { return !unicode.IsPrint(r) && !unicode.IsSpace(r) }
	return utf8.Valid(data) && !bytes.ContainsFunc(data, isUnprintable)
}

// Base64Problem explains why text is not valid Base64. It never quotes the text, which may be a plaintext.
func Base64Problem(text string) string {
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
