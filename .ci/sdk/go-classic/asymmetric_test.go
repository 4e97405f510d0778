package classic

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"

	"github.com/aliyun/alibaba-cloud-sdk-go/services/kms"
	"github.com/emmansun/gmsm/sm2"
)

// algorithm is a signing or encryption algorithm, with the sizes that it has for one key spec.
type algorithm struct {
	name         string
	maxPlaintext int // in bytes; 0 for a signing algorithm
	length       int // the bytes of a signature (0 if they vary), or of the longest ciphertext
}

// keyKind is a key spec and usage, with the algorithms that such a key supports.
type keyKind struct {
	spec, usage string
	algorithms  []algorithm
}

var signingKinds = []keyKind{
	{"RSA_2048", "SIGN/VERIFY", []algorithm{
		{name: "RSA_PSS_SHA_256", length: 256}, {name: "RSA_PKCS1_SHA_256", length: 256},
	}},
	{"RSA_3072", "SIGN/VERIFY", []algorithm{
		{name: "RSA_PSS_SHA_256", length: 384}, {name: "RSA_PKCS1_SHA_256", length: 384},
	}},
	{"EC_P256", "SIGN/VERIFY", []algorithm{{name: "ECDSA_SHA_256"}}},
	{"EC_P256K", "SIGN/VERIFY", []algorithm{{name: "ECDSA_SHA_256"}}},
	{"EC_SM2", "SIGN/VERIFY", []algorithm{{name: "SM2DSA"}}},
}

var encryptionKinds = []keyKind{
	// Each algorithm has its name, the bytes of its longest plaintext, and those of its longest ciphertext.
	{"RSA_2048", "ENCRYPT/DECRYPT", []algorithm{{"RSAES_OAEP_SHA_256", 190, 256}, {"RSAES_OAEP_SHA_1", 214, 256}}},
	{"RSA_3072", "ENCRYPT/DECRYPT", []algorithm{{"RSAES_OAEP_SHA_256", 318, 384}, {"RSAES_OAEP_SHA_1", 342, 384}}},
	{"EC_SM2", "ENCRYPT/DECRYPT", []algorithm{{"SM2PKE", 6047, 6144}}},
}

// testAsymmetricKeys uses each key spec with each of its algorithms, and checks the results with local libraries.
func testAsymmetricKeys(c, _ *caller) {
	for _, p := range signingKinds {
		c.subtest("sign with "+p.spec, func() {
			key := newKeyPair(c, p)
			for _, a := range p.algorithms {
				key.checkSigning(c, a)
			}
			key.wantNoEncryption(c)
		})
	}
	for _, p := range encryptionKinds {
		c.subtest("encrypt with "+p.spec, func() {
			key := newKeyPair(c, p)
			for _, a := range p.algorithms {
				key.checkEncryption(c, a)
			}
			key.wantNoSigning(c, p.spec)
		})
	}
	unsupportedUsages := []struct{ spec, usage string }{{"EC_P256", "ENCRYPT/DECRYPT"}, {"Aliyun_AES_256", "SIGN/VERIFY"}}
	for _, wrong := range unsupportedUsages {
		request := kms.CreateCreateKeyRequest()
		request.KeySpec, request.KeyUsage = wrong.spec, wrong.usage
		wantError(c, c.client.CreateKey, request.RpcRequest, request, http.StatusBadRequest, "InvalidParameter")
	}
}

// keyPair is one version of an asymmetric key in the region.
type keyPair struct {
	alias, id, version string
	public             publicKey
}

func newKeyPair(c *caller, p keyKind) keyPair {
	c.Helper()
	created := c.createKeyOf(p.spec, p.usage)
	wantEqual(c, "KeySpec", created.KeySpec, p.spec)
	wantEqual(c, "KeyUsage", created.KeyUsage, p.usage)
	wantEqual(c, "PrimaryKeyVersion", created.PrimaryKeyVersion, "")
	wantEqual(c, "AutomaticRotation", created.AutomaticRotation, "Disabled")
	versions := c.listVersions(created.KeyId)
	if len(versions) != 1 {
		c.Fatalf("a new key has the versions %v, want one", versions)
	}
	key := keyPair{"alias/classic-" + randomHex(8), created.KeyId, versions[0].KeyVersionId, publicKey{}}
	c.createAlias(key.alias, key.id)
	key.public = c.publicKey(key.alias, key.version)
	return key
}

// publicKey fetches a public key from each node, and checks that all nodes return the same.
func (c *caller) publicKey(key, version string) publicKey {
	c.Helper()
	var text string
	for range c.region.Endpoints {
		request := kms.CreateGetPublicKeyRequest()
		request.KeyId, request.KeyVersionId = key, version
		response := must(c, c.client.GetPublicKey, request.RpcRequest, request)
		if text != "" && response.PublicKey != text {
			c.Errorf("two nodes returned different public keys:\n%s\n%s", response.PublicKey, text)
		}
		text = response.PublicKey
	}
	public, err := parsePublicKey(text)
	if err != nil {
		c.Fatal(err)
	}
	return public
}

// checkSigning signs on each node, and verifies each signature both locally and on the other nodes. A modified digest
// must not verify, and a digest of the wrong length must be rejected.
func (k keyPair) checkSigning(c *caller, a algorithm) {
	c.Helper()
	for node := range c.region.Endpoints {
		digest := k.digest(c, a.name, fmt.Sprintf("message %d for %s", node, a.name))
		request := kms.CreateAsymmetricSignRequest()
		request.KeyId, request.KeyVersionId, request.Algorithm = k.alias, k.version, a.name
		request.Digest = encode(digest)
		response := must(c, c.client.AsymmetricSign, request.RpcRequest, request)
		signature := c.decode(response.Value)
		if err := k.public.verify(a.name, digest, signature); err != nil {
			c.Errorf("%s: signature %x: %v", a.name, signature, err)
		}
		wantEqual(c, a.name+": KeyId", response.KeyId, k.id)
		wantEqual(c, a.name+": KeyVersionId", response.KeyVersionId, k.version)
		if a.length > 0 {
			wantEqual(c, a.name+": bytes of the signature", len(signature), a.length)
		} else if len(signature) > 72 { // the longest DER signature on a 256-bit curve
			c.Errorf("%s: the signature has %d bytes, want at most 72", a.name, len(signature))
		}
		// Each call goes to the next node, so these two verify the signature on the two nodes that did not sign.
		k.wantVerified(c, a.name, digest, signature, true)
		k.wantVerified(c, a.name, digest, signature, true)
		other := bytes.Clone(digest)
		other[31] ^= 1
		k.wantVerified(c, a.name, other, signature, false)
	}
	for _, length := range []int{31, 33} {
		request := kms.CreateAsymmetricSignRequest()
		request.KeyId, request.KeyVersionId, request.Algorithm = k.id, k.version, a.name
		request.Digest = encode(make([]byte, length))
		wantError(c, c.client.AsymmetricSign, request.RpcRequest, request, http.StatusBadRequest, "InvalidParameter")
	}
}

// digest hashes a message in the way that the signing algorithm requires.
func (k keyPair) digest(c *caller, algorithm, message string) []byte {
	c.Helper()
	if algorithm != "SM2DSA" {
		digest := sha256.Sum256([]byte(message))
		return digest[:]
	}
	digest, err := sm2.CalculateSM2Hash(k.public.ec, []byte(message), nil)
	if err != nil {
		c.Fatal(err)
	}
	return digest
}

func (k keyPair) wantVerified(c *caller, algorithm string, digest, signature []byte, want bool) {
	c.Helper()
	request := kms.CreateAsymmetricVerifyRequest()
	request.KeyId, request.KeyVersionId, request.Algorithm = k.id, k.version, algorithm
	request.Digest, request.Value = encode(digest), encode(signature)
	response := must(c, c.client.AsymmetricVerify, request.RpcRequest, request)
	wantEqual(c, algorithm+": the result of AsymmetricVerify", response.Value, want)
	wantEqual(c, algorithm+": KeyId", response.KeyId, k.id)
}

// checkEncryption encrypts plaintexts of three sizes, both in the region and locally with the public key, and decrypts
// them on other nodes. A corrupt ciphertext and a plaintext that is too long must be rejected.
func (k keyPair) checkEncryption(c *caller, a algorithm) {
	c.Helper()
	full := make([]byte, a.maxPlaintext)
	if _, err := rand.Read(full); err != nil {
		c.Fatal(err)
	}
	for _, text := range [][]byte{{0}, []byte("a data key of thirty-two bytes.."), full} {
		request := k.encryptRequest(a.name, text)
		response := must(c, c.client.AsymmetricEncrypt, request.RpcRequest, request)
		encrypted := c.decode(response.CiphertextBlob)
		want := a.length
		if a.name == "SM2PKE" {
			want = len(text) + 97 // SM2 adds a curve point of 65 bytes and a hash of 32
		}
		wantEqual(c, a.name+": KeyId", response.KeyId, k.id)
		wantEqual(c, a.name+": KeyVersionId", response.KeyVersionId, k.version)
		if len(encrypted) != want {
			c.Errorf("%s: %d bytes encrypt to %d bytes, want %d", a.name, len(text), len(encrypted), want)
		}
		external, err := k.public.encrypt(a.name, text)
		if err != nil {
			c.Fatal(err)
		}
		// The region's ciphertext is listed twice, so that each of the two other nodes decrypts it.
		ciphertexts := [][]byte{encrypted, encrypted, external}
		for _, ciphertext := range ciphertexts {
			request := k.decryptRequest(a.name, ciphertext)
			got := c.decode(must(c, c.client.AsymmetricDecrypt, request.RpcRequest, request).Plaintext)
			if !bytes.Equal(got, text) {
				c.Errorf("%s: decrypted %x, want %x", a.name, got, text)
			}
		}
		encrypted[len(encrypted)-1] ^= 1
		corrupt := k.decryptRequest(a.name, encrypted)
		wantError(c, c.client.AsymmetricDecrypt, corrupt.RpcRequest, corrupt, http.StatusBadRequest, "InvalidParameter")
	}
	long := k.encryptRequest(a.name, append(full, 0))
	wantError(c, c.client.AsymmetricEncrypt, long.RpcRequest, long, http.StatusBadRequest, "InvalidParameter")
}

func (k keyPair) encryptRequest(algorithm string, text []byte) *kms.AsymmetricEncryptRequest {
	request := kms.CreateAsymmetricEncryptRequest()
	request.KeyId, request.KeyVersionId, request.Algorithm = k.alias, k.version, algorithm
	request.Plaintext = encode(text)
	return request
}

func (k keyPair) decryptRequest(algorithm string, ciphertext []byte) *kms.AsymmetricDecryptRequest {
	request := kms.CreateAsymmetricDecryptRequest()
	request.KeyId, request.KeyVersionId, request.Algorithm = k.id, k.version, algorithm
	request.CiphertextBlob = encode(ciphertext)
	return request
}

// wantNoEncryption checks that a signing key is rejected by both encryption actions.
func (k keyPair) wantNoEncryption(c *caller) {
	c.Helper()
	asymmetric := k.encryptRequest("RSAES_OAEP_SHA_256", []byte("text"))
	wantError(c, c.client.AsymmetricEncrypt, asymmetric.RpcRequest, asymmetric,
		http.StatusBadRequest, "Rejected.UnsupportedOperation")
	symmetric := encryptRequest(k.id, []byte("text"), "")
	wantError(c, c.client.Encrypt, symmetric.RpcRequest, symmetric, http.StatusBadRequest, "UnsupportedOperation")
}

// wantNoSigning checks that an encryption key cannot sign. It also cannot encrypt with an algorithm of another key
// spec, or with an unknown version.
func (k keyPair) wantNoSigning(c *caller, spec string) {
	c.Helper()
	sign := kms.CreateAsymmetricSignRequest()
	sign.KeyId, sign.KeyVersionId, sign.Algorithm, sign.Digest = k.id, k.version, "RSA_PSS_SHA_256", encode(make([]byte, 32))
	wantError(c, c.client.AsymmetricSign, sign.RpcRequest, sign, http.StatusBadRequest, "Rejected.UnsupportedOperation")
	supported, unsupported := "RSAES_OAEP_SHA_256", "SM2PKE"
	if spec == "EC_SM2" {
		supported, unsupported = unsupported, supported
	}
	wrong := k.encryptRequest(unsupported, []byte("text"))
	wantError(c, c.client.AsymmetricEncrypt, wrong.RpcRequest, wrong, http.StatusBadRequest, "InvalidParameter")
	unknown := k
	unknown.version = unknownID
	unknownVersion := unknown.encryptRequest(supported, []byte("text"))
	wantError(c, c.client.AsymmetricEncrypt, unknownVersion.RpcRequest, unknownVersion,
		http.StatusNotFound, "Forbidden.KeyVersionNotFound")
}

// testAsymmetricKeyStates disables asymmetric keys, and later schedules their deletion. In both states, every node must
// immediately reject every use of them, including GetPublicKey.
func testAsymmetricKeyStates(c, _ *caller) {
	signer := newKeyPair(c, keyKind{spec: "EC_P256", usage: "SIGN/VERIFY"})
	encrypter := newKeyPair(c, keyKind{spec: "RSA_2048", usage: "ENCRYPT/DECRYPT"})
	const oaep = "RSAES_OAEP_SHA_256"
	encrypted, err := encrypter.public.encrypt(oaep, []byte("text"))
	if err != nil {
		c.Fatal(err)
	}
	wantRejected := func(code string) {
		c.Helper()
		for range c.region.Endpoints {
			encrypt, decrypt := encrypter.encryptRequest(oaep, []byte("text")), encrypter.decryptRequest(oaep, encrypted)
			wantError(c, c.client.AsymmetricEncrypt, encrypt.RpcRequest, encrypt, http.StatusConflict, code)
			wantError(c, c.client.AsymmetricDecrypt, decrypt.RpcRequest, decrypt, http.StatusConflict, code)
			signer.wantSigningRejected(c, code)
		}
	}
	for _, key := range []string{signer.id, encrypter.id} {
		c.disable(key)
	}
	wantRejected("Rejected.Disabled")
	for _, key := range []string{signer.id, encrypter.id} {
		c.enable(key)
	}
	signer.checkSigning(c, algorithm{name: "ECDSA_SHA_256"})
	for _, key := range []string{signer.id, encrypter.id} {
		c.scheduleDeletion(key)
	}
	wantRejected("Rejected.PendingDeletion")

	// A symmetric key has no public key.
	symmetric := c.createKey(nil)
	public := kms.CreateGetPublicKeyRequest()
	public.KeyId, public.KeyVersionId = symmetric.KeyId, symmetric.PrimaryKeyVersion
	wantError(c, c.client.GetPublicKey, public.RpcRequest, public, http.StatusBadRequest, "Rejected.UnsupportedOperation")
}

func (k keyPair) wantSigningRejected(c *caller, code string) {
	c.Helper()
	sign := kms.CreateAsymmetricSignRequest()
	sign.KeyId, sign.KeyVersionId, sign.Algorithm, sign.Digest = k.alias, k.version, "ECDSA_SHA_256", encode(make([]byte, 32))
	wantError(c, c.client.AsymmetricSign, sign.RpcRequest, sign, http.StatusConflict, code)
	verify := kms.CreateAsymmetricVerifyRequest()
	verify.KeyId, verify.KeyVersionId, verify.Algorithm = k.alias, k.version, "ECDSA_SHA_256"
	verify.Digest, verify.Value = encode(make([]byte, 32)), encode(make([]byte, 70))
	wantError(c, c.client.AsymmetricVerify, verify.RpcRequest, verify, http.StatusConflict, code)
	public := kms.CreateGetPublicKeyRequest()
	public.KeyId, public.KeyVersionId = k.alias, k.version
	wantError(c, c.client.GetPublicKey, public.RpcRequest, public, http.StatusConflict, code)
	version := kms.CreateCreateKeyVersionRequest()
	version.KeyId = k.alias
	wantError(c, c.client.CreateKeyVersion, version.RpcRequest, version, http.StatusConflict, code)
}
