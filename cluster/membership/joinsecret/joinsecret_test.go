package joinsecret

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
)

func mustNew(t *testing.T, content []byte) Secret {
	t.Helper()
	s, err := New(content)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// connect returns both ends of a new TLS connection.
func connect(t *testing.T) (client, server *tls.Conn) {
	t.Helper()
	key, errKey := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	der, errCert := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), key.Public(), key)
	a, b := net.Pipe()
	client = tls.Client(a, &tls.Config{InsecureSkipVerify: true})
	server = tls.Server(b, &tls.Config{
		Certificates:           []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
		SessionTicketsDisabled: true,
	})
	done := make(chan error)
	go func() { done <- server.Handshake() }()
	if err := errors.Join(errKey, errCert, client.Handshake(), <-done); err != nil {
		t.Fatal(err)
	}
	return client, server
}

func TestProofIsValidOnlyForItsSecretSideAndConnection(t *testing.T) {
	secret := mustNew(t, Generate())
	client, server := connect(t)
	_, otherServer := connect(t)
	proof, err := secret.Proof(client, Client)
	if err != nil || !secret.IsProof(proof, server, Client) {
		t.Fatalf("the proof is not accepted: %v", err)
	}
	for name, accepted := range map[string]bool{
		"another secret":            mustNew(t, Generate()).IsProof(proof, server, Client),
		"echoed to the client":      secret.IsProof(proof, client, Server),
		"relayed to another server": secret.IsProof(proof, otherServer, Client),
		"the verifier as a proof":   secret.IsProof(secret.Verifier(), server, Client),
		"no proof":                  secret.IsProof(nil, server, Client),
		"a truncated proof":         secret.IsProof(proof[:16], server, Client),
	} {
		if accepted {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestSecretNeeds32BytesAndSixDifferentOnes(t *testing.T) {
	const text = "0123456789abcdefghijklmnopqrstuv"
	for content, want := range map[string]string{ // The values are parts of the error, or empty for a valid secret.
		text:                        "",
		text[1:]:                    "has 31 bytes",
		strings.Repeat("abcdef", 6): "",
		strings.Repeat("abcde", 7):  "not random",
	} {
		_, err := New([]byte(content))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v; want %q", content, err, want)
		}
	}
}

// A region stores a hash of its join secret (the verifier), so the derivation of that hash must never change. Printing
// a secret shows only the start of its verifier. The expected verifier comes from this command:
//
//	printf 'meridian/join-secret/1/verifier\0' | openssl mac -digest sha256 -macopt hexkey:SHA256_OF_SECRET hmac
func TestVerifierIsStable(t *testing.T) {
	secret := mustNew(t, []byte("0123456789abcdefghijklmnopqrstuv"))
	const want = "deaa679b5a5c69dd4a95fec30518da4a1ba503f7899652bf5853d86c74c76454"
	if got := secret.Verifier().Hex(); got != want {
		t.Errorf("got %s; want %s", got, want)
	}
	if got := fmt.Sprintf("%v %s", secret, secret); got != want[:12]+" "+want[:12] {
		t.Errorf("the secret is printed as %s; want %q", got, want[:12]+" "+want[:12])
	}
}

func FuzzParseVerifier(f *testing.F) {
	for _, digits := range []int{0, 62, 63, 64, 65, 66} {
		f.Add(strings.Repeat("a", digits))
	}
	f.Fuzz(func(t *testing.T, text string) {
		v, err := ParseVerifier(text)
		if err == nil && (len(text) != 64 || !bytes.EqualFold([]byte(v.Hex()), []byte(text))) {
			t.Errorf("%q is parsed as %s", text, v.Hex())
		}
	})
}
