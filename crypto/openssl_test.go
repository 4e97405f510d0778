//go:build openssl

package crypto

import (
	"bytes"
	"encoding/hex"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/emmansun/gmsm/sm2"
	"github.com/emmansun/gmsm/sm3"
)

// These tests exchange keys, signatures and ciphertexts with the openssl command, in the encodings of the API. Run them
// with go test -tags openssl ./crypto -run OpenSSL.

// openssl runs the openssl command in a temporary directory.
type openssl struct {
	t   *testing.T
	dir string
}

func newOpenSSL(t *testing.T) openssl {
	t.Helper()
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Fatalf("the build tag openssl needs the openssl command: %v", err)
	}
	return openssl{t, t.TempDir()}
}

func (o openssl) path(name string) string { return filepath.Join(o.dir, name) }

func (o openssl) write(name string, data []byte) {
	o.t.Helper()
	if err := os.WriteFile(o.path(name), data, 0o600); err != nil {
		o.t.Fatal(err)
	}
}

func (o openssl) read(name string) []byte {
	o.t.Helper()
	data, err := os.ReadFile(o.path(name))
	if err != nil {
		o.t.Fatal(err)
	}
	return data
}

// run returns the output of openssl, and whether it succeeded.
func (o openssl) run(args ...string) ([]byte, bool) {
	cmd := exec.Command("openssl", args...)
	cmd.Dir = o.dir
	out, err := cmd.CombinedOutput()
	return out, err == nil
}

func (o openssl) must(args ...string) {
	o.t.Helper()
	if out, ok := o.run(args...); !ok {
		o.t.Fatalf("openssl %q failed: %s", args, out)
	}
}

// keys writes both halves of a key pair for openssl: private.pem and public.pem.
func (o openssl) keys(k *PrivateKey) {
	o.t.Helper()
	if slices.Contains(k.Algorithm().SignatureSchemes(), MLDSA) {
		if known, _ := o.run("list", "-signature-algorithms"); !bytes.Contains(known, []byte("ML-DSA")) {
			o.t.Skip("ML-DSA needs OpenSSL 3.5")
		}
	}
	private, err := k.PKCS8()
	if err != nil {
		o.t.Fatal(err)
	}
	o.write("private.der", private)
	o.write("public.der", k.Public().DER())
	o.must("pkey", "-inform", "DER", "-in", "private.der", "-out", "private.pem")
	o.must("pkey", "-pubin", "-inform", "DER", "-in", "public.der", "-out", "public.pem")
}

// signatureOptions returns the options of openssl pkeyutl for a scheme.
func signatureOptions(s SignatureScheme) []string {
	switch s {
	case Ed25519, MLDSA:
		return []string{"-rawin"}
	case Ed25519ph:
		return []string{"-rawin", "-pkeyopt", "instance:Ed25519ph"}
	}
	options := []string{"-pkeyopt", "digest:" + s.Hash().String()}
	if strings.Contains(string(s), "PSS") {
		options = append(options, "-pkeyopt", "rsa_padding_mode:pss", "-pkeyopt", "rsa_pss_saltlen:digest")
	}
	return options
}

func TestOpenSSLSignatures(t *testing.T) {
	eachPair(t, func(t *testing.T, k *PrivateKey) {
		if k.Algorithm() == AlgorithmSM2 {
			t.Skip("covered by TestOpenSSLSM2Signatures, because openssl computes the SM2 digest itself")
		}
		o := newOpenSSL(t)
		o.keys(k)
		for _, s := range verifyingSchemes(k.Algorithm()) {
			if s != Ed25519ph {
				o.exchangeSignatures(k, s)
			}
		}
	})
}

func TestOpenSSLEd25519ph(t *testing.T) {
	o := newOpenSSL(t)
	version, _ := o.run("version")
	if bytes.HasPrefix(version, []byte("OpenSSL 3.0.")) || bytes.HasPrefix(version, []byte("OpenSSL 3.1.")) {
		t.Skipf("Ed25519ph needs OpenSSL 3.2, and this is %s", version)
	}
	k := testPair(t, AlgorithmEd25519)
	o.keys(k)
	o.exchangeSignatures(k, Ed25519ph)
}

// exchangeSignatures checks that OpenSSL and this package verify each other's signatures. It also checks that OpenSSL
// rejects a signature with a flipped bit.
func (o openssl) exchangeSignatures(k *PrivateKey, s SignatureScheme) {
	t := o.t
	input := signedInput(s)
	o.write("input", input)
	if s == Ed25519ph { // OpenSSL hashes the input itself
		input = hashMessage(s, input)
	}
	pkeyutl := append([]string{"pkeyutl", "-in", "input"}, signatureOptions(s)...)
	verify := slices.Concat(pkeyutl, []string{"-verify", "-pubin", "-inkey", "public.pem", "-sigfile", "signature"})
	signature := mustSign(t, k, s, input)
	o.write("signature", signature)
	o.must(verify...)
	signature[len(signature)-1] ^= 1
	o.write("signature", signature)
	if out, ok := o.run(verify...); ok {
		t.Errorf("%s: OpenSSL accepts a changed signature: %s", s, out)
	}
	o.must(append(pkeyutl, "-sign", "-inkey", "private.pem", "-out", "signature")...)
	if !verifies(t, k.Public(), s, input, o.read("signature")) {
		t.Errorf("%s: a signature of OpenSSL does not verify", s)
	}
}

func TestOpenSSLSM2Signatures(t *testing.T) {
	k := testPair(t, AlgorithmSM2)
	o := newOpenSSL(t)
	o.keys(k)
	message := []byte("a message")
	za, err := sm2.CalculateZA(k.public.impl.(*sm2Public).key, []byte("1234567812345678"))
	if err != nil {
		t.Fatal(err)
	}
	digest := sm3.Sum(append(za, message...))
	o.write("message", message)
	id := []string{"-rawin", "-digest", "sm3", "-pkeyopt", "distid:1234567812345678"}
	o.write("signature", mustSign(t, k, SM2DSA, digest[:]))
	o.must(append([]string{
		"pkeyutl", "-verify", "-pubin", "-inkey", "public.pem", "-in", "message", "-sigfile", "signature",
	}, id...)...)
	o.must(append([]string{"pkeyutl", "-sign", "-inkey", "private.pem", "-in", "message", "-out", "signature"}, id...)...)
	if !verifies(t, k.Public(), SM2DSA, digest[:], o.read("signature")) {
		t.Error("a signature of openssl does not verify")
	}
}

// encryptionOptions are the options of openssl pkeyutl for each RSA encryption scheme.
var encryptionOptions = map[EncryptionScheme][]string{
	RSAESOAEPSHA256: {"-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:sha256", "-pkeyopt", "rsa_mgf1_md:sha256"},
	RSAESOAEPSHA1:   {"-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:sha1", "-pkeyopt", "rsa_mgf1_md:sha1"},
	RSAESPKCS1v15:   {"-pkeyopt", "rsa_padding_mode:pkcs1"},
}

func TestOpenSSLRSAEncryption(t *testing.T) {
	for _, a := range []Algorithm{AlgorithmRSA2048, AlgorithmRSA3072, AlgorithmRSA4096} {
		k := testPair(t, a)
		o := newOpenSSL(t)
		o.keys(k)
		material := counting(0x30, 32)
		o.write("material", material)
		for s, options := range encryptionOptions {
			o.must(append([]string{
				"pkeyutl", "-encrypt", "-pubin", "-inkey", "public.pem", "-in", "material", "-out", "ciphertext",
			}, options...)...)
			if got, err := k.DecryptImport(s, o.read("ciphertext"), 32); err != nil || !got.Equal(material) {
				t.Errorf("%v, %s: importing openssl's ciphertext gave %d bytes, %v; want the material", a, s, len(got), err)
			}
			if s == RSAESPKCS1v15 {
				continue
			}
			if got, err := k.Decrypt(s, o.read("ciphertext")); err != nil || !got.Equal(material) {
				t.Errorf("%v, %s: openssl's ciphertext decrypts to %d bytes, %v; want the material", a, s, len(got), err)
			}
			o.write("ciphertext", mustEncrypt(t, k.Public(), s, material))
			o.must(append([]string{
				"pkeyutl", "-decrypt", "-inkey", "private.pem", "-in", "ciphertext", "-out", "plaintext",
			}, options...)...)
			if !bytes.Equal(o.read("plaintext"), material) {
				t.Errorf("%v, %s: openssl decrypts to something else", a, s)
			}
		}
	}
}

// openssl and this package decrypt each other's SM2 ciphertexts. The test converts the package's ciphertexts to ASN.1
// (GM/T 0009), which openssl expects. The API simply concatenates the same parts.
func TestOpenSSLSM2Encryption(t *testing.T) {
	k := testPair(t, AlgorithmSM2)
	o := newOpenSSL(t)
	o.keys(k)
	for _, size := range []int{1, 32, 1000} {
		text := counting(0x30, size)
		o.write("text", text)
		o.must("pkeyutl", "-encrypt", "-pubin", "-inkey", "public.pem", "-in", "text", "-out", "ciphertext")
		if got, err := k.Decrypt(SM2PKE, o.read("ciphertext")); err != nil || !got.Equal(text) {
			t.Errorf("%d bytes: openssl's ciphertext decrypts to %d bytes, %v; want the plaintext", size, len(got), err)
		}
		der, err := sm2.PlainCiphertext2ASN1(mustEncrypt(t, k.Public(), SM2PKE, text), sm2.C1C3C2)
		if err != nil {
			t.Fatal(err)
		}
		o.write("ciphertext", der)
		o.must("pkeyutl", "-decrypt", "-inkey", "private.pem", "-in", "ciphertext", "-out", "plaintext")
		if !bytes.Equal(o.read("plaintext"), text) {
			t.Errorf("%d bytes: openssl decrypts to something else", size)
		}
	}
}

// openssl reads the package's public keys, and writes them back in the same encoding.
func TestOpenSSLPublicKeys(t *testing.T) {
	eachPair(t, func(t *testing.T, k *PrivateKey) {
		o := newOpenSSL(t)
		o.keys(k)
		o.must("pkey", "-pubin", "-in", "public.pem", "-outform", "DER", "-out", "again.der")
		o.must("pkey", "-in", "private.pem", "-pubout", "-outform", "DER", "-out", "derived.der")
		for _, name := range []string{"again.der", "derived.der"} {
			p, err := ParsePublicKey(k.Algorithm(), o.read(name))
			if err != nil || !bytes.Equal(p.DER(), k.Public().DER()) {
				t.Errorf("%s: got the error %v, or a different key; want the original key", name, err)
			}
		}
	})
}

func TestOpenSSLSharedSecrets(t *testing.T) {
	for _, a := range []Algorithm{AlgorithmECP256, AlgorithmECP384, AlgorithmECP521} {
		k := testPair(t, a)
		o := newOpenSSL(t)
		o.keys(k)
		o.must("genpkey", "-algorithm", "EC", "-pkeyopt", "group:"+strings.TrimPrefix(a.info().curveName, "NIST "),
			"-out", "peer.pem")
		o.must("pkey", "-in", "peer.pem", "-pubout", "-outform", "DER", "-out", "peer.der")
		o.must("pkeyutl", "-derive", "-inkey", "peer.pem", "-peerkey", "public.pem", "-out", "secret")
		peer, err := ParsePublicKey(a, o.read("peer.der"))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := k.SharedSecret(peer); err != nil || !got.Equal(o.read("secret")) {
			t.Errorf("%v: the secret is %x, %v; OpenSSL has %x", a, []byte(got), err, o.read("secret"))
		}
	}
}

func TestOpenSSLMACs(t *testing.T) {
	o := newOpenSSL(t)
	message := counting(0, 4096)
	o.write("message", message)
	for a, digest := range map[Algorithm]string{
		AlgorithmHMAC224: "SHA224", AlgorithmHMAC256: "SHA256", AlgorithmHMAC384: "SHA384", AlgorithmHMAC512: "SHA512",
	} {
		material := NewMaterial(a)
		k, err := NewMACKey(a, material)
		if err != nil {
			t.Fatal(err)
		}
		o.must("mac", "-digest", digest, "-macopt", "hexkey:"+hex.EncodeToString(material), "-binary",
			"-in", "message", "-out", "mac", "HMAC")
		if got := k.Sum(nil, message); !bytes.Equal(got, o.read("mac")) {
			t.Errorf("%v: the MAC is %x; OpenSSL has %x", a, got, o.read("mac"))
		}
	}
}
