package actions

import (
	"encoding/base64"
	"strings"

	"meridian/cluster/api/internal/wire"
)

// strictBase64 rejects non-zero padding bits. It still skips CR and LF, which DecodeBase64 rejects.
var strictBase64 = base64.StdEncoding.Strict()

// ReasonNotBase64 is the reason given for a value that is not padded standard Base64.
const ReasonNotBase64 = "it must be standard Base64 with padding and without line breaks"

// DecodedLen returns how many bytes a padded Base64 text decodes to, or -1 if its length is not a multiple of four.
func DecodedLen(text string) int {
	if len(text)%4 != 0 {
		return -1
	}
	n := len(text) / 4 * 3
	switch {
	case strings.HasSuffix(text, "=="):
		n -= 2
	case strings.HasSuffix(text, "="):
		n--
	}
	return n
}

// base64Problem checks the decoded length of a value without decoding it, and returns the problem or "". DecodeBase64
// checks the rest.
func base64Problem(value string, low, high int64) string {
	n := int64(DecodedLen(value))
	switch {
	case n < 0:
		return ReasonNotBase64
	case n < low && low == 1:
		return "it must contain at least 1 byte"
	case n < low:
		return "it must contain at least " + Decimal(low) + " bytes"
	case high > 0 && n > high:
		return "it is longer than " + Decimal(high) + " bytes"
	}
	return ""
}

// DecodeBase64 decodes padded standard Base64 and appends the result to dst. It may write to the spare capacity of dst
// even if it fails. Line breaks, which encoding/base64 skips, are detected by the result being shorter than expected.
func DecodeBase64(dst []byte, text string) ([]byte, bool) {
	out, err := strictBase64.AppendDecode(dst, wire.UnsafeBytes(text))
	if err != nil || len(out)-len(dst) != DecodedLen(text) {
		return dst, false
	}
	return out, true
}
