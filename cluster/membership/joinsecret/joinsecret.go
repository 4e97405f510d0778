// Package joinsecret implements the join secret: a long-lived secret that all hosts of a region are given beforehand,
// so that they can form and join the region unattended.
//
// The secret never travels. Each side of a TLS connection proves that it has the secret with an HMAC over keying
// material exported from that connection (RFC 8446, section 7.5), so a proof is useless on any other connection. The
// region stores only a [Verifier], which says which secret it accepts and yields no proof.
//
// The package imports nothing of the project, so that clients can use it.
package joinsecret

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
)

const (
	// MinBytes is the minimum length of a secret. A host that connects to an impostor reveals one proof, against which
	// guesses can be tested offline, so the secret must be random and not a password.
	MinBytes = 32
	// minDistinctBytes rejects placeholders such as a row of x. Random hex digits have fewer once in 10^13 tries.
	minDistinctBytes = 6
)

// Secret is a join secret. It is printed as its ID.
type Secret struct{ key func() [sha256.Size]byte } // a closure hides the key from reflection

// Generate returns the text of a new secret.
func Generate() []byte {
	random := make([]byte, MinBytes)
	rand.Read(random)
	return base64.RawURLEncoding.AppendEncode(nil, random)
}

// New returns the secret with the given content, which may be text or binary.
func New(content []byte) (Secret, error) {
	if len(content) < MinBytes {
		return Secret{}, fmt.Errorf("the secret has %d bytes, but needs at least %d random bytes", len(content), MinBytes)
	}
	if len(slices.Compact(slices.Sorted(slices.Values(content)))) < minDistinctBytes {
		return Secret{}, errors.New("the secret is not random")
	}
	key := sha256.Sum256(content)
	return Secret{func() [sha256.Size]byte { return key }}, nil
}

func (s Secret) String() string { return s.Verifier().ID() }

// mac returns the HMAC of data for one purpose.
func (s Secret) mac(purpose string, data []byte) []byte {
	key := s.key()
	h := hmac.New(sha256.New, key[:])
	h.Write([]byte("meridian/join-secret/1/" + purpose + "\x00"))
	h.Write(data)
	return h.Sum(nil)
}

// Side is an end of a connection. The two ends have different proofs, so that neither can echo the other's.
type Side string

// The sides.
const (
	Client Side = "client"
	Server Side = "server"
)

// Proof returns the proof that one side of an established connection has the secret.
func (s Secret) Proof(conn *tls.Conn, side Side) ([]byte, error) {
	state := conn.ConnectionState()
	session, err := state.ExportKeyingMaterial("EXPORTER-meridian-join-secret", nil, sha256.Size)
	if err != nil {
		return nil, err
	}
	return s.mac(string(side), session), nil
}

// IsProof reports whether proof shows that one side of the connection has the secret.
func (s Secret) IsProof(proof []byte, conn *tls.Conn, side Side) bool {
	expected, err := s.Proof(conn, side)
	return err == nil && hmac.Equal(proof, expected)
}

// Verifier identifies a secret without revealing it. It is empty if there is no secret.
type Verifier []byte

// Verifier returns the value that a region stores for this secret.
func (s Secret) Verifier() Verifier { return s.mac("verifier", nil) }

// ParseVerifier parses the hex form of a verifier.
func ParseVerifier(text string) (Verifier, error) {
	v, err := hex.DecodeString(text)
	if err != nil || len(v) != sha256.Size {
		return nil, fmt.Errorf("expected %d hex digits", 2*sha256.Size)
	}
	return v, nil
}

// Hex returns the form that ParseVerifier reads.
func (v Verifier) Hex() string { return hex.EncodeToString(v) }

// ID returns a short form by which people can tell secrets apart. It is empty for an empty verifier.
func (v Verifier) ID() string { return fmt.Sprintf("%.6x", []byte(v)) }
