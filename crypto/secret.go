package crypto

import (
	"crypto/subtle"
	"fmt"
	"io"
	"log/slog"
)

// redacted is printed in place of any secret.
const redacted = "[redacted]"

// Secret is a byte slice that must not be disclosed. It appears as [redacted] with every fmt verb, in log/slog, and in
// JSON, XML and text encodings.
//
// Package fmt cannot call the methods of unexported fields. A struct with an unexported Secret field must therefore
// redact itself, as [XGCM] and [Keyring] do.
type Secret []byte

// Wipe overwrites the secret with zeros. It cannot erase copies that the runtime or other code has made.
func (s Secret) Wipe() { clear(s) }

// Equal compares the secret with other in constant time. The timing reveals only the lengths.
func (s Secret) Equal(other []byte) bool { return subtle.ConstantTimeCompare(s, other) == 1 }

// Format implements [fmt.Formatter]. No format reveals the secret's bytes or length.
func (s Secret) Format(f fmt.State, _ rune) { redact(f) }

// String implements [fmt.Stringer].
func (s Secret) String() string { return redacted }

// GoString implements [fmt.GoStringer].
func (s Secret) GoString() string { return redacted }

// LogValue implements [slog.LogValuer].
func (s Secret) LogValue() slog.Value { return slog.StringValue(redacted) }

// MarshalText implements [encoding.TextMarshaler], which the JSON, XML and YAML encoders use too.
func (s Secret) MarshalText() ([]byte, error) { return []byte(redacted), nil }

// MarshalJSON implements [encoding/json.Marshaler].
func (s Secret) MarshalJSON() ([]byte, error) { return []byte(`"` + redacted + `"`), nil }

// GobEncode implements [encoding/gob.GobEncoder]: gob would otherwise write the bytes.
func (s Secret) GobEncode() ([]byte, error) { return []byte(redacted), nil }

// redact writes the placeholder for a secret. Package fmt reports any write error.
func redact(f fmt.State) { _, _ = io.WriteString(f, redacted) }
