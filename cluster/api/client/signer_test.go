package client_test

import (
	"context"
	stdcrypto "crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/crypto"
	"meridian/store/storetest/must"
)

func createSigningKey(t *testing.T, c *client.Client, spec string) string {
	return must.Get(c.CreateKey(t.Context(), client.CreateKeyRequest{KeySpec: spec, KeyUsage: crypto.UsageSign})).KeyMetadata.KeyID
}

func newSigner(t *testing.T, c *client.Client, spec string) *client.Signer {
	return must.Get(c.NewSigner(t.Context(), client.SignerConfig{KeyID: createSigningKey(t, c, spec)}))
}

// selfSign returns a self-signed certificate in DER. x509.CreateCertificate verifies the signature, so a wrong one
// causes an error.
func selfSign(signer *client.Signer, algorithm x509.SignatureAlgorithm) ([]byte, error) {
	template := &x509.Certificate{
		DNSNames:           []string{"example.test"},
		NotAfter:           time.Now().Add(time.Hour),
		SignatureAlgorithm: algorithm,
	}
	return x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer)
}

// handshake runs a TLS handshake in which both sides present the certificate.
func handshake(certificate tls.Certificate, version uint16) error {
	roots := x509.NewCertPool()
	roots.AddCert(certificate.Leaf)
	config := &tls.Config{
		Certificates: []tls.Certificate{certificate},
		ServerName:   "example.test",
		RootCAs:      roots,
		ClientCAs:    roots,
		ClientAuth:   tls.RequireAndVerifyClientCert,
		MinVersion:   version,
		MaxVersion:   version,
	}
	listener := must.Get(tls.Listen("tcp", "127.0.0.1:0", config))
	defer listener.Close()
	clientConn := must.Get(net.Dial("tcp", listener.Addr().String()))
	defer clientConn.Close()
	serverConn := must.Get(listener.Accept())
	defer serverConn.Close()
	serverErr := make(chan error)
	go func() { serverErr <- serverConn.(*tls.Conn).Handshake() }()
	return errors.Join(tls.Client(clientConn, config).Handshake(), <-serverErr)
}

func TestSignerSignsCertificatesAndHandshakes(t *testing.T) {
	c := connectTest(t)
	for _, spec := range crypto.KeySpecs() {
		isSlow := spec == "RSA_3072" || spec == "RSA_4096" // RSA_2048 already covers their signature schemes.
		if isSlow || !slices.Contains(crypto.AlgorithmOf(spec).Usages(), crypto.UsageSign) {
			continue
		}
		t.Run(spec, func(t *testing.T) {
			signer, err := c.NewSigner(t.Context(), client.SignerConfig{KeyID: createSigningKey(t, c, spec)})
			if spec == "EC_P256K" || spec == "EC_SM2" {
				wantUnsupported(t, err, spec)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if spec == "RSA_2048" {
				for _, algorithm := range []x509.SignatureAlgorithm{
					x509.SHA256WithRSA, x509.SHA384WithRSA, x509.SHA512WithRSA,
					x509.SHA256WithRSAPSS, x509.SHA384WithRSAPSS, x509.SHA512WithRSAPSS,
				} {
					if _, err := selfSign(signer, algorithm); err != nil {
						t.Errorf("%v: %v", algorithm, err)
					}
				}
			}
			certificate := must.Get(signer.TLSCertificate(must.Get(selfSign(signer, 0))))
			versions := []uint16{tls.VersionTLS12, tls.VersionTLS13}
			if strings.HasPrefix(spec, "ML_DSA") { // TLS 1.2 has no ML-DSA
				versions = versions[1:]
			}
			for _, version := range versions {
				if err := handshake(certificate, version); err != nil {
					t.Errorf("%s: %v", tls.VersionName(version), err)
				}
			}
		})
	}
}

func wantUnsupported(t *testing.T, err error, text string) {
	t.Helper()
	if !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want errors.ErrUnsupported with %q", err, text)
	}
}

// A Signer implements Go's crypto.Signer. With supported options, the standard library must accept its signatures.
// Other options must fail with errors.ErrUnsupported.
func TestSignerHonorsOrRejectsEachOption(t *testing.T) {
	c := connectTest(t)
	rsaKey := newSigner(t, c, "RSA_2048")
	ecKey := newSigner(t, c, "EC_P256")
	edKey := newSigner(t, c, "ECC_NIST_EDWARDS25519")
	pss := func(salt int) *rsa.PSSOptions { return &rsa.PSSOptions{Hash: stdcrypto.SHA256, SaltLength: salt} }

	for _, salt := range []int{rsa.PSSSaltLengthAuto, rsa.PSSSaltLengthEqualsHash, 32} {
		digest := make([]byte, 32)
		signature := must.Get(rsaKey.Sign(nil, digest, pss(salt)))
		if err := rsa.VerifyPSS(rsaKey.Public().(*rsa.PublicKey), stdcrypto.SHA256, digest, signature, pss(salt)); err != nil {
			t.Errorf("salt length %d: %v", salt, err)
		}
	}
	for size, hash := range map[int]stdcrypto.Hash{1: 0, client.MaxMessageBytes: 0, 64: stdcrypto.SHA512} {
		input := make([]byte, size)
		opts := &ed25519.Options{Hash: hash}
		signature := must.Get(edKey.Sign(nil, input, opts))
		if err := ed25519.VerifyWithOptions(edKey.Public().(ed25519.PublicKey), input, signature, opts); err != nil {
			t.Errorf("Ed25519 with %d bytes: %v", size, err)
		}
	}

	for _, test := range []struct {
		signer *client.Signer
		size   int // of the input, in bytes
		opts   stdcrypto.SignerOpts
		want   string // a part of the error message
	}{
		{rsaKey, 32, pss(31), "32 bytes, not 31"},
		{rsaKey, 32, pss(33), "32 bytes, not 33"},
		{rsaKey, 32, &rsa.PSSOptions{}, "PSS and no hash"},
		{rsaKey, 20, stdcrypto.SHA1, "SHA-1"},
		{rsaKey, 32, stdcrypto.SHA3_256, "SHA3-256"},
		{rsaKey, 32, stdcrypto.Hash(0), "no hash"},
		{ecKey, 48, stdcrypto.SHA384, "ECDSA_SHA_256"},
		{ecKey, 32, pss(32), "PSS and SHA-256"},
		{ecKey, 32, nil, "name the hash"},
		{edKey, 32, stdcrypto.SHA256, "SHA-256"},
		{edKey, 32, &ed25519.Options{Context: "app"}, "context"},
		{edKey, 0, stdcrypto.Hash(0), "not 0"},
		{edKey, client.MaxMessageBytes + 1, stdcrypto.Hash(0), "not 4097"},
	} {
		_, err := test.signer.Sign(nil, make([]byte, test.size), test.opts)
		wantUnsupported(t, err, test.want)
	}
	// A digest of the wrong length is rejected by the server.
	_, err := ecKey.Sign(nil, make([]byte, 33), stdcrypto.SHA256)
	wantCode(t, err, client.CodeInvalidParameter)
}

func TestMLDSASignerHonorsItsContext(t *testing.T) {
	c := connectTest(t)
	signer := newSigner(t, c, "ML_DSA_44")
	public := signer.Public().(*mldsa.PublicKey)
	message := make([]byte, client.MaxMessageBytes+1)
	app := &mldsa.Options{Context: "app"}
	h := must.Get(crypto.NewMuHash(public, app.Context))
	h.Write(message)
	for i, test := range []struct {
		input    []byte
		opts     stdcrypto.SignerOpts
		verifyAs *mldsa.Options
	}{
		{message, nil, nil},
		{message, stdcrypto.Hash(0), nil},
		{message, (*mldsa.Options)(nil), nil},
		{message, app, app},
		{h.Sum(nil), stdcrypto.MLDSAMu, app},
	} {
		signature := must.Get(signer.Sign(nil, test.input, test.opts))
		if err := mldsa.Verify(public, message, signature, test.verifyAs); err != nil {
			t.Errorf("case %d: %v", i, err)
		}
	}
	for want, opts := range map[string]stdcrypto.SignerOpts{
		"SHA-512 digest":  stdcrypto.SHA512,
		"not 256":         &mldsa.Options{Context: strings.Repeat("c", 256)},
		"Ed25519 context": &ed25519.Options{Context: "app"},
	} {
		_, err := signer.Sign(nil, make([]byte, 64), opts)
		wantUnsupported(t, err, want)
	}
	_, err := newSigner(t, c, "ECC_NIST_EDWARDS25519").Sign(nil, []byte("message"), app)
	wantUnsupported(t, err, "ML-DSA context")
}

func TestNewSignerRejectsKeysThatCannotSign(t *testing.T) {
	c := connectTest(t)
	for _, req := range []client.CreateKeyRequest{{}, {KeySpec: "EC_P256", KeyUsage: crypto.UsageKeyAgreement}} {
		key := must.Get(c.CreateKey(t.Context(), req)).KeyMetadata
		_, err := c.NewSigner(t.Context(), client.SignerConfig{KeyID: key.KeyID})
		wantUnsupported(t, err, key.KeyUsage)
	}
	keyID := createSigningKey(t, c, "EC_P256")
	_, err := c.NewSigner(t.Context(), client.SignerConfig{KeyID: keyID, KeyVersionID: keyID})
	wantCode(t, err, client.CodeForbiddenKeyVersionNotFound)
	if _, err := c.NewSigner(t.Context(), client.SignerConfig{KeyID: keyID, Timeout: -1}); err == nil {
		t.Error("a negative timeout was accepted")
	}
}

// A Signer is created from an alias. It must keep using the same key version after the key is rotated and the alias is
// moved, because a certificate contains that version's public key. It stops only when the key is disabled.
func TestSignerKeepsItsKeyVersion(t *testing.T) {
	c := connectTest(t)
	ctx := t.Context()
	keyID := createSigningKey(t, c, "EC_P256")
	alias := "alias/signer-" + keyID
	must.Get(c.CreateAlias(ctx, client.CreateAliasRequest{AliasName: alias, KeyID: keyID}))
	signer := must.Get(c.NewSigner(ctx, client.SignerConfig{KeyID: alias}))

	must.Get(c.Call(ctx, "CreateKeyVersion", map[string]string{"KeyId": keyID, "Force": "true"}, nil))
	otherKeyID := createSigningKey(t, c, "EC_P256")
	must.Get(c.Call(ctx, "UpdateAlias", map[string]string{"AliasName": alias, "KeyId": otherKeyID}, nil))
	certificate, err := selfSign(signer, 0)
	if err != nil {
		t.Fatalf("after a rotation and a retargeted alias: %v", err)
	}

	pinned := must.Get(c.NewSigner(ctx, client.SignerConfig{KeyID: signer.KeyID(), KeyVersionID: signer.KeyVersionID()}))
	if _, err := pinned.TLSCertificate(certificate); err != nil {
		t.Errorf("a new signer for the same version: %v", err)
	}
	newest := must.Get(c.NewSigner(ctx, client.SignerConfig{KeyID: keyID}))
	if _, err := newest.TLSCertificate(certificate); err == nil {
		t.Error("a signer for the newest version accepts the certificate of the first")
	}

	must.Get(c.DisableKey(ctx, client.DisableKeyRequest{KeyID: keyID}))
	_, err = selfSign(signer, 0)
	wantCode(t, err, client.CodeRejectedDisabled)
}

func TestSignerIsCanceledOnlyByTheContextOfWithContext(t *testing.T) {
	c := connectTest(t)
	ctx, cancel := context.WithCancel(t.Context())
	signer := must.Get(c.NewSigner(ctx, client.SignerConfig{KeyID: createSigningKey(t, c, "EC_P256")}))
	cancel()
	if _, err := selfSign(signer.WithContext(ctx), 0); !errors.Is(err, context.Canceled) {
		t.Errorf("with a canceled context: got %v, want context.Canceled", err)
	}
	if _, err := selfSign(signer, 0); err != nil {
		t.Errorf("after the context of NewSigner has ended: %v", err)
	}
}

func TestSignAndVerify(t *testing.T) {
	c := connectTest(t)
	digest := sha256.Sum256([]byte("message"))
	for spec, req := range map[string]client.SignRequest{
		"EC_P256":               {Algorithm: crypto.ECDSASHA256, Digest: digest[:]},
		"EC_P256K":              {Algorithm: crypto.ECDSASHA256, Digest: digest[:]},
		"EC_SM2":                {Algorithm: crypto.SM2DSA, Digest: digest[:]},
		"ECC_NIST_EDWARDS25519": {Algorithm: crypto.Ed25519, Message: []byte("message")},
	} {
		t.Run(spec, func(t *testing.T) {
			req.KeyID = createSigningKey(t, c, spec)
			public := must.Get(c.GetPublicKey(t.Context(), client.GetPublicKeyRequest{KeyID: req.KeyID}))
			wantMetadata(t, public.ResponseMetadata)
			_, err := c.Sign(t.Context(), req) // without a key version
			wantCode(t, err, client.CodeMissingParameter)

			req.KeyVersionID = public.KeyVersionID
			signed := must.Get(c.Sign(t.Context(), req))
			wantMetadata(t, signed.ResponseMetadata)
			if spec == "EC_P256" {
				key := must.Get(x509.ParsePKIXPublicKey(public.DER)).(*ecdsa.PublicKey)
				if !ecdsa.VerifyASN1(key, digest[:], signed.Signature) {
					t.Error("crypto/ecdsa rejects the signature")
				}
			}
			for _, want := range []bool{true, false} {
				verified := must.Get(c.Verify(t.Context(), client.VerifyRequest{
					KeyID: signed.KeyID, KeyVersionID: signed.KeyVersionID, Algorithm: req.Algorithm,
					Digest: req.Digest, Message: req.Message, Signature: signed.Signature,
				}))
				wantMetadata(t, verified.ResponseMetadata)
				if verified.Valid != want {
					t.Errorf("got Valid = %t, want %t", verified.Valid, want)
				}
				signed.Signature[10] ^= 1 // The second pass verifies a corrupt signature.
			}

			// A request cannot have both a digest and a message.
			req.Digest = digest[:]
			req.Message = []byte("message")
			_, err = c.Sign(t.Context(), req)
			wantCode(t, err, client.CodeInvalidParameter)
		})
	}
}
