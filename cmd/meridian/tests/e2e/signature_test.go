package e2e

import (
	stdcrypto "crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/mldsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/decred/dcrd/dcrec/secp256k1/v4"
	secp256k1ecdsa "github.com/decred/dcrd/dcrec/secp256k1/v4/ecdsa"
	"github.com/emmansun/gmsm/sm2"
	"github.com/emmansun/gmsm/smx509"
	"github.com/rogpeppe/go-internal/testscript"

	"meridian/crypto"
)

// signedBy implements the script command "signed PEM ALGORITHM MESSAGE SIGNATURE". It verifies a signature, given in
// Base64 or as raw bytes, without using Meridian.
func signedBy(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 4 {
		ts.Fatalf("usage: signed PEM ALGORITHM MESSAGE SIGNATURE")
	}
	signature := []byte(ts.ReadFile(args[3]))
	if decoded, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(signature))); err == nil {
		signature = decoded
	}
	ts.Check(checkSignature(args[1], derOf(ts, args[0]), []byte(ts.ReadFile(args[2])), signature))
}

var errWrongSignature = errors.New("the signature is wrong")

// checkSignature verifies a signature without Meridian's own package crypto, so that the check is independent.
func checkSignature(algorithm string, der, message, signature []byte) error {
	hash := stdcrypto.SHA256
	switch {
	case strings.HasSuffix(algorithm, "384"):
		hash = stdcrypto.SHA384
	case strings.HasSuffix(algorithm, "512"):
		hash = stdcrypto.SHA512
	}
	h := hash.New()
	h.Write(message)
	digest := h.Sum(nil)
	if algorithm == "SM2DSA" {
		public, err := smx509.ParsePKIXPublicKey(der)
		if err != nil {
			return err
		}
		if !sm2.VerifyASN1WithSM2(public.(*ecdsa.PublicKey), []byte("1234567812345678"), message, signature) {
			return errWrongSignature
		}
		return nil
	}
	public, err := x509.ParsePKIXPublicKey(der)
	if err != nil && algorithm == "ECDSA_SHA_256" {
		return checkSecp256k1(der, digest, signature)
	}
	switch key := public.(type) {
	case *rsa.PublicKey:
		if strings.Contains(algorithm, "PKCS1") {
			return rsa.VerifyPKCS1v15(key, hash, digest, signature)
		}
		return rsa.VerifyPSS(key, hash, digest, signature, &rsa.PSSOptions{SaltLength: rsa.PSSSaltLengthEqualsHash})
	case ed25519.PublicKey:
		if algorithm == "ED25519_PH_SHA_512" {
			return ed25519.VerifyWithOptions(key, digest, signature, &ed25519.Options{Hash: hash})
		}
		return ed25519.VerifyWithOptions(key, message, signature, &ed25519.Options{})
	case *mldsa.PublicKey:
		return mldsa.Verify(key, message, signature, nil)
	case *ecdsa.PublicKey:
		if !ecdsa.VerifyASN1(key, digest, signature) {
			return errWrongSignature
		}
		return nil
	}
	return fmt.Errorf("a public key of type %T: %w", public, err)
}

// checkSecp256k1 verifies a signature on the curve secp256k1. It takes the public key from the last 65 bytes of its DER
// encoding, which are the uncompressed point.
func checkSecp256k1(der, digest, signature []byte) error {
	key, err := secp256k1.ParsePubKey(der[len(der)-65:])
	if err != nil {
		return err
	}
	parsed, err := secp256k1ecdsa.ParseDERSignature(signature)
	if err != nil {
		return err
	}
	if !parsed.Verify(digest, key) {
		return errWrongSignature
	}
	return nil
}

// The scripts rely on checkSignature, so it must accept a good signature and reject that of another message.
func TestCheckSignatureRejectsAnotherMessage(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	for _, spec := range crypto.KeySpecs() {
		a := crypto.AlgorithmOf(spec)
		// Skip RSA-4096, which is slow and is verified by the same code as the smaller sizes.
		if a.Kind() != crypto.KindKeyPair || a == crypto.AlgorithmRSA4096 {
			continue
		}
		pair, err := crypto.GenerateKey(a)
		if err != nil {
			t.Fatal(err)
		}
		for _, scheme := range a.SignatureSchemes() {
			input := []byte("a message")
			if !scheme.SignsMessage() {
				h, err := pair.Public().NewHash(scheme)
				if err != nil {
					t.Fatal(err)
				}
				h.Write(input)
				input = h.Sum(nil)
			}
			signature, err := pair.Sign(scheme, input)
			if err != nil {
				t.Fatal(err)
			}
			der := pair.Public().DER()
			if err := checkSignature(string(scheme), der, []byte("a message"), signature); err != nil {
				t.Errorf("%s %s: %v", spec, scheme, err)
			}
			if checkSignature(string(scheme), der, []byte("another message"), signature) == nil {
				t.Errorf("%s %s: the signature is accepted for another message", spec, scheme)
			}
		}
	}
}
