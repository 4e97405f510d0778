package protocol

// Signature names a scheme by which requests are signed.
type Signature uint8

const (
	// SignatureV1 is the older scheme, an HMAC over the parameters. It is the zero value.
	SignatureV1 Signature = iota
	// SignatureV3 is ACS3-HMAC-SHA256, which signs host and body as well.
	SignatureV3
)

// String returns the scheme's name in the configuration.
func (s Signature) String() string {
	if s == SignatureV3 {
		return "v3"
	}
	return "v1"
}

// ParseSignature parses a scheme's name in the configuration.
func ParseSignature(word string) (s Signature, ok bool) {
	for _, s := range []Signature{SignatureV1, SignatureV3} {
		if word == s.String() {
			return s, true
		}
	}
	return 0, false
}

// ValidAccessKeyID reports whether id may name an access key: 1 to 128 of A-Z a-z 0-9 . _ -.
func ValidAccessKeyID(id string) bool {
	for _, c := range []byte(id) {
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '.', c == '_', c == '-':
		default:
			return false
		}
	}
	return len(id) >= 1 && len(id) <= 128
}
