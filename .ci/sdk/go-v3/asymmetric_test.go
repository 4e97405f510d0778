package v3

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net/http"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
	"github.com/tjfoc/gmsm/sm2"
	smx509 "github.com/tjfoc/gmsm/x509"
)

const (
	encryptDecrypt = "ENCRYPT/DECRYPT"
	signVerify     = "SIGN/VERIFY"
)

// keyUse is a key spec and usage, with one algorithm that such a key supports.
type keyUse struct{ spec, usage, algorithm string }

var keyUses = []keyUse{
	{"RSA_2048", signVerify, "RSA_PSS_SHA_256"}, {"RSA_2048", signVerify, "RSA_PKCS1_SHA_256"},
	{"RSA_3072", signVerify, "RSA_PSS_SHA_256"}, {"RSA_3072", signVerify, "RSA_PKCS1_SHA_256"},
	{"EC_P256", signVerify, "ECDSA_SHA_256"}, {"EC_P256K", signVerify, "ECDSA_SHA_256"}, {"EC_SM2", signVerify, "SM2DSA"},
	{"RSA_2048", encryptDecrypt, "RSAES_OAEP_SHA_256"}, {"RSA_2048", encryptDecrypt, "RSAES_OAEP_SHA_1"},
	{"RSA_3072", encryptDecrypt, "RSAES_OAEP_SHA_256"}, {"RSA_3072", encryptDecrypt, "RSAES_OAEP_SHA_1"},
	{"EC_SM2", encryptDecrypt, "SM2PKE"},
}

// testAsymmetricKeys uses each key spec with each of its algorithms, on each node. The standard library checks the
// results for RSA and P-256. Those for SM2 are checked with tjfoc/gmsm, which Alibaba Cloud's SDKs use and the server
// does not. Signatures on secp256k1 are not checked locally here, but in the tests of the other SDKs.
func testAsymmetricKeys(c, _ *caller) {
	keys := make(map[keyUse]keyPair) // one for each spec and usage
	for _, u := range keyUses {
		kind := keyUse{u.spec, u.usage, ""}
		if _, ok := keys[kind]; !ok {
			keys[kind] = newKeyPair(c, u.spec, u.usage)
		}
		for range c.clients {
			if u.usage == signVerify {
				keys[kind].checkSigning(c, u.algorithm)
			} else {
				keys[kind].checkEncryption(c, u.algorithm)
			}
		}
	}
}

// keyPair is one version of an asymmetric key in the region.
type keyPair struct {
	alias, id, version string
	der                []byte // its public key, as a SubjectPublicKeyInfo
}

func newKeyPair(c *caller, spec, usage string) keyPair {
	c.Helper()
	created := c.createKey(&kms.CreateKeyRequest{KeySpec: &spec, KeyUsage: &usage})
	wantField(c, "KeySpec", created.KeySpec, spec)
	wantField(c, "KeyUsage", created.KeyUsage, usage)
	wantField(c, "PrimaryKeyVersion", created.PrimaryKeyVersion, "")
	key := keyPair{alias: "alias/v3-" + randomHex(8), id: tea.StringValue(created.KeyId)}
	c.createAlias(key.alias, key.id)
	versions := c.versions(key.alias)
	if len(versions) != 1 {
		c.Fatalf("a new key has the versions %v, want one", versions)
	}
	key.version = versions[0]
	key.der = key.public(c)
	return key
}

// public fetches the public key from each node, and checks that all nodes return the same.
func (k keyPair) public(c *caller) (der []byte) {
	c.Helper()
	for range c.clients {
		response := must(c, (*kms.Client).GetPublicKey,
			&kms.GetPublicKeyRequest{KeyId: &k.id, KeyVersionId: &k.version}).Body
		block, _ := pem.Decode([]byte(tea.StringValue(response.PublicKey)))
		if block == nil || block.Type != "PUBLIC KEY" || (der != nil && !bytes.Equal(block.Bytes, der)) {
			c.Fatalf("the public key is not PEM, or differs between nodes: %s", tea.StringValue(response.PublicKey))
		}
		der = block.Bytes
	}
	return der
}

// checkSigning signs a digest, and verifies the signature locally and on each node. A random signature, one with a
// trailing byte, and a modified digest must not verify.
func (k keyPair) checkSigning(c *caller, algorithm string) {
	c.Helper()
	digest := k.digest(c, algorithm, c.random(100))
	response := must(c, (*kms.Client).AsymmetricSign, &kms.AsymmetricSignRequest{
		KeyId: &k.alias, KeyVersionId: &k.version, Algorithm: &algorithm, Digest: encode(digest)}).Body
	wantField(c, "KeyId", response.KeyId, k.id)
	wantField(c, "KeyVersionId", response.KeyVersionId, k.version)
	if err := verify(k.der, algorithm, digest, c.decode(response.Value)); err != nil {
		c.Errorf("%s: %v", algorithm, err)
	}
	for range c.clients {
		k.wantVerified(c, algorithm, digest, response.Value, true)
	}
	k.wantVerified(c, algorithm, digest, encode(c.random(70)), false)
	k.wantVerified(c, algorithm, digest, encode(append(c.decode(response.Value), 0)), false)
	digest[0] ^= 1
	k.wantVerified(c, algorithm, digest, response.Value, false)
	wantError(c, (*kms.Client).AsymmetricSign, &kms.AsymmetricSignRequest{
		KeyId: &k.id, KeyVersionId: &k.version, Algorithm: &algorithm, Digest: encode(digest[1:])},
		http.StatusBadRequest, "InvalidParameter")
}

func (k keyPair) wantVerified(c *caller, algorithm string, digest []byte, signature *string, want bool) {
	c.Helper()
	response := must(c, (*kms.Client).AsymmetricVerify, &kms.AsymmetricVerifyRequest{
		KeyId: &k.alias, KeyVersionId: &k.version, Algorithm: &algorithm, Digest: encode(digest), Value: signature}).Body
	if response.Value == nil || *response.Value != want {
		c.Errorf("%s: AsymmetricVerify returned %v, want %v", algorithm, response, want)
	}
}

// digest hashes a message with the hash function of the given signing algorithm.
func (k keyPair) digest(c *caller, algorithm string, message []byte) []byte {
	c.Helper()
	if algorithm != "SM2DSA" {
		digest := sha256.Sum256(message)
		return digest[:]
	}
	// The library drops the digest's leading zeros, so the result may be too short.
	short, err := k.sm2(c).Sm3Digest(message, nil)
	if err != nil {
		c.Fatal(err)
	}
	digest := make([]byte, 32)
	copy(digest[32-len(short):], short)
	return digest
}

func (k keyPair) sm2(c *caller) *sm2.PublicKey {
	c.Helper()
	key, err := smx509.ParseSm2PublicKey(k.der)
	if err != nil {
		c.Fatal(err)
	}
	return key
}

// verify checks a signature locally. It skips secp256k1, which the standard library cannot parse.
func verify(der []byte, algorithm string, digest, signature []byte) error {
	if algorithm == "SM2DSA" {
		return verifySM2(der, digest, signature)
	}
	const secp256k1 = "\x06\x05\x2b\x81\x04\x00\x0a" // the curve's object identifier, 1.3.132.0.10, in DER
	if algorithm == "ECDSA_SHA_256" && bytes.Contains(der, []byte(secp256k1)) {
		return nil
	}
	key, err := x509.ParsePKIXPublicKey(der)
	switch key := key.(type) {
	case *rsa.PublicKey:
		if algorithm == "RSA_PSS_SHA_256" {
			return rsa.VerifyPSS(key, crypto.SHA256, digest, signature, nil)
		}
		return rsa.VerifyPKCS1v15(key, crypto.SHA256, digest, signature)
	case *ecdsa.PublicKey:
		if ecdsa.VerifyASN1(key, digest, signature) {
			return nil
		}
		return errors.New("the signature is wrong")
	default:
		return fmt.Errorf("a public key of type %T (%v)", key, err)
	}
}

func verifySM2(der, digest, signature []byte) error {
	key, err := smx509.ParseSm2PublicKey(der)
	if err != nil {
		return err
	}
	var parts struct{ R, S *big.Int }
	if rest, err := asn1.Unmarshal(signature, &parts); err != nil || len(rest) > 0 {
		return fmt.Errorf("the signature is not a pair of numbers in DER: %v", err)
	}
	if !sm2.Verify(key, digest, parts.R, parts.S) {
		return errors.New("the signature is wrong")
	}
	return nil
}

// checkEncryption decrypts one ciphertext from the region and one that was encrypted locally. Both must be rejected
// once a bit is flipped.
func (k keyPair) checkEncryption(c *caller, algorithm string) {
	c.Helper()
	text := []byte("a data key of thirty-two bytes..")
	encrypted := must(c, (*kms.Client).AsymmetricEncrypt, &kms.AsymmetricEncryptRequest{
		KeyId: &k.alias, KeyVersionId: &k.version, Algorithm: &algorithm, Plaintext: encode(text)}).Body.CiphertextBlob
	local := k.encryptLocally(c, algorithm, text)
	for _, blob := range [][]byte{c.decode(encrypted), local} {
		request := &kms.AsymmetricDecryptRequest{KeyId: &k.id, KeyVersionId: &k.version, Algorithm: &algorithm, CiphertextBlob: encode(blob)}
		if got := c.decode(must(c, (*kms.Client).AsymmetricDecrypt, request).Body.Plaintext); !bytes.Equal(got, text) {
			c.Errorf("%s: decrypted %x, want %x", algorithm, got, text)
		}
		blob[len(blob)-1] ^= 1
		request.CiphertextBlob = encode(blob)
		wantError(c, (*kms.Client).AsymmetricDecrypt, request, http.StatusBadRequest, "InvalidParameter")
	}
}

// encryptLocally encrypts with the public key, without calling the region.
func (k keyPair) encryptLocally(c *caller, algorithm string, text []byte) []byte {
	c.Helper()
	if algorithm != "SM2PKE" {
		return encryptOAEP(c, k.der, algorithm, text)
	}
	encrypted, err := sm2.Encrypt(k.sm2(c), text, rand.Reader, sm2.C1C3C2)
	if err != nil {
		c.Fatal(err)
	}
	return encrypted
}

// encryptOAEP encrypts locally with an RSA public key in DER.
func encryptOAEP(c *caller, der []byte, algorithm string, text []byte) []byte {
	c.Helper()
	key, err := x509.ParsePKIXPublicKey(der)
	public, ok := key.(*rsa.PublicKey)
	if err != nil || !ok {
		c.Fatalf("a public key of type %T (%v)", key, err)
	}
	hash := sha256.New()
	if algorithm == "RSAES_OAEP_SHA_1" {
		hash = sha1.New()
	}
	encrypted, err := rsa.EncryptOAEP(hash, rand.Reader, public, text, nil)
	if err != nil {
		c.Fatal(err)
	}
	return encrypted
}
