package cli

import (
	"fmt"
	"strings"

	"meridian/cluster/api/client"
)

// excerptBytes is how much of a string to sign is shown around a difference. It is small because the string may contain
// a plaintext, and the message should fit on one line.
const excerptBytes = 16

// signatureMismatchText explains SignatureDoesNotMatch by comparing the client's string to sign with the server's. If
// they are equal, the secret is wrong. Otherwise it shows the first byte that differs, counting from 1.
func signatureMismatchText(e *client.Error, node, keySource string) string {
	serverText, ok := e.ServerText()
	if !ok || e.Signed == "" {
		return fmt.Sprintf("Signature rejected. Check the secret of the access key%s", keySourceSuffix(keySource))
	}
	serverText = strings.TrimRight(serverText, "\r\n")
	if serverText == e.Signed {
		return fmt.Sprintf("Signature rejected: you and %s signed the same string, so the secret is wrong. Check the "+
			"secret of the access key%s", node, keySourceSuffix(keySource))
	}
	at := firstDifference(e.Signed, serverText)
	text := fmt.Sprintf(
		"Signature rejected: your string to sign differs from the node's at byte %d (you: %q, node: %q). %s",
		at+1, excerpt(e.Signed, at), excerpt(serverText, at), differenceAdvice(e.Signed, serverText, at))
	return strings.TrimSuffix(text, ".")
}

// firstDifference returns the index of the first byte in which a and b differ, or the shorter length if one is a prefix
// of the other.
func firstDifference(a, b string) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// excerpt returns the part of text around index at, with an ellipsis on each side that was cut.
func excerpt(text string, at int) string {
	from := max(0, at-excerptBytes/2)
	to := min(len(text), at+excerptBytes/2)
	shown := text[from:to]
	if from > 0 {
		shown = "…" + shown
	}
	if to < len(text) {
		shown += "…"
	}
	return shown
}

// differenceAdvice suggests the likely cause of a difference at index at between the two strings to sign.
func differenceAdvice(clientText, serverText string, at int) string {
	switch {
	case inTimestamp(clientText, at) || inTimestamp(serverText, at):
		return "Use UTC with Z."
	case strings.HasPrefix(clientText, "ACS3-HMAC-SHA256\n"):
		return "A proxy may have changed Host, a signed header or the body: connect to the node directly."
	}
	return "A proxy may have changed the request: connect to the node directly."
}

// inTimestamp reports whether index at of a V1 string to sign is within the value of Timestamp.
func inTimestamp(text string, at int) bool {
	const prefix = "Timestamp%3D"
	i := strings.Index(text, prefix)
	if i < 0 || at < i+len(prefix) {
		return false
	}
	value := text[i+len(prefix):]
	if end := strings.Index(value, "%26"); end >= 0 {
		value = value[:end]
	}
	return at <= i+len(prefix)+len(value)
}
