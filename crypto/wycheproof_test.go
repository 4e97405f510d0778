package crypto

import (
	"bytes"
	"compress/gzip"
	"crypto/aes"
	"crypto/cipher"
	"crypto/fips140"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"hash"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/emmansun/gmsm/sm4"

	"meridian/store/storetest/tier"
)

// wycheproofFile holds the fields that the tests need from a file of Project Wycheproof.
type wycheproofFile struct {
	NumberOfTests int               `json:"numberOfTests"`
	TestGroups    []wycheproofGroup `json:"testGroups"`
}

type wycheproofGroup struct {
	KeySize         int                `json:"keySize"` // bits
	IVSize          int                `json:"ivSize"`  // bits
	TagSize         int                `json:"tagSize"` // bits
	Hash            string             `json:"sha"`
	MaskHash        string             `json:"mgfSha"`
	PublicKeyDER    hexBytes           `json:"publicKeyDer"`
	PrivateKeyPKCS8 hexBytes           `json:"privateKeyPkcs8"`
	PrivateSeed     hexBytes           `json:"privateSeed"`
	Tests           []wycheproofVector `json:"tests"`

	private *PrivateKey // cached after parsing
	public  *PublicKey
}

type wycheproofVector struct {
	ID      int      `json:"tcId"`
	Comment string   `json:"comment"`
	Flags   []string `json:"flags"`
	Result  string   `json:"result"`

	Key, IV, AAD, Msg, CT, Tag, Label, Sig, IKM, Salt, Info, OKM hexBytes
	Ctx, Mu                                                      hexBytes
	Seed, EK, M, C, K                                            hexBytes
	Size                                                         int
}

type hexBytes []byte

func (h *hexBytes) UnmarshalText(text []byte) (err error) {
	*h, err = hex.DecodeString(string(text))
	return err
}

// verdict is the package's response to a vector.
type verdict string

const (
	accepted verdict = "accepted"
	rejected verdict = "rejected"
	// unsupported means that the vector needs parameters that the package does not offer.
	unsupported verdict = "unsupported"
)

// TestWycheproof runs the vectors of Project Wycheproof in testdata. Each supported vector must be accepted or rejected
// as its file says. The number of supported vectors is fixed for each file, so that none is skipped unnoticed.
func TestWycheproof(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	for _, f := range []struct {
		name     string
		applied  int  // the number of vectors that are supported
		approved bool // FIPS 140-only mode allows the algorithm
		check    func(*testing.T, *wycheproofGroup, *wycheproofVector) verdict
	}{
		{"aes_gcm", 197, true, checkAESGCM},
		{"rsa_oaep_2048_sha1_mgf1sha1", 29, false, checkOAEP},
		{"rsa_oaep_2048_sha256_mgf1sha256", 29, true, checkOAEP},
		{"rsa_oaep_3072_sha256_mgf1sha256", 29, true, checkOAEP},
		{"rsa_oaep_misc", 18, true, checkOAEP},
		{"rsa_pkcs1_2048", 59, false, checkPKCS1Import},
		{"rsa_pkcs1_3072", 60, false, checkPKCS1Import},
		{"rsa_pkcs1_2048_sig_gen", 24, true, checkPKCS1Sign},
		{"rsa_pkcs1_3072_sig_gen", 24, true, checkPKCS1Sign},
		{"rsa_signature_2048_sha256", 257, true, checkVerify(RSAPKCS1SHA256)},
		{"rsa_signature_3072_sha256", 258, true, checkVerify(RSAPKCS1SHA256)},
		{"rsa_pss_2048_sha256_mgf1_32", 108, true, checkVerify(RSAPSSSHA256)},
		{"rsa_pss_3072_sha256_mgf1_32", 108, true, checkVerify(RSAPSSSHA256)},
		{"rsa_pss_misc", 6, true, checkVerify(RSAPSSSHA256)},
		{"rsa_pss_misc", 6, true, checkVerify(RSAPSSSHA384)},
		{"rsa_pss_misc", 6, true, checkVerify(RSAPSSSHA512)},
		{"ecdsa_secp256r1_sha256", 484, true, checkVerify(ECDSASHA256)},
		{"ecdsa_secp256k1_sha256", 476, false, checkVerify(ECDSASHA256)},
		{"mldsa_65_verify", 203, true, checkMLDSAVerify},
		{"mldsa_65_sign_seed", 105, true, checkMLDSASign},
		{"hmac_sha1", 170, false, checkHMAC(sha1.New)},
		{"hmac_sha256", 174, true, checkHMAC(sha256.New)},
		{"hkdf_sha256", 86, true, checkHKDF},
		{"sm4_gcm", 104, false, checkSM4GCM},
		{"mlkem_768", 201, true, checkDecapsulation},
		{"mlkem_768_encaps", 265, true, checkEncapsulationKey},
	} {
		t.Run(f.name, func(t *testing.T) {
			file, err := readWycheproof(f.name)
			if err != nil {
				t.Fatal(err)
			}
			count := map[verdict]int{}
			for i := range file.TestGroups {
				g := &file.TestGroups[i]
				for j := range g.Tests {
					v := &g.Tests[j]
					got := f.check(t, g, v)
					count[got]++
					if want := v.want(); got != want && got != unsupported {
						t.Errorf("vector %d (%s, %s %v) is %s, want %s", v.ID, v.Comment, v.Result, v.Flags, got, want)
					}
				}
			}
			if seen := count[accepted] + count[rejected] + count[unsupported]; seen == 0 || seen != file.NumberOfTests {
				t.Errorf("%d vectors were seen, the file says that it has %d", seen, file.NumberOfTests)
			}
			applied := count[accepted] + count[rejected]
			if fips140.Enforced() {
				if !f.approved && applied != 0 {
					t.Errorf("%d vectors could be run in FIPS 140-only mode, which approves none of them", applied)
				}
				return
			}
			if applied != f.applied {
				t.Errorf("%d vectors apply (%v), want %d", applied, count, f.applied)
			}
		})
	}
}

// acceptable gives the expected verdict for the vectors that Wycheproof lets an implementation either accept or reject.
// The map's keys are the flags with which Wycheproof labels such vectors.
var acceptable = map[string]verdict{
	// A PKCS #1 v1.5 signature whose DigestInfo omits the NULL parameter. Only old software writes that, and accepting
	// it has enabled forgeries.
	"MissingNull": rejected,
}

// otherSalts is the prefix of the comment field in certain PSS vectors: those that are invalid only because their salt
// does not have 32 bytes. The package must accept them. It signs with a salt of 32 bytes, but verifies signatures with
// a salt of any length.
const otherSalts = "s_len changed to "

// want returns the verdict that the vector demands.
func (v *wycheproofVector) want() verdict {
	switch v.Result {
	case "valid":
		return accepted
	case "invalid":
		if strings.HasPrefix(v.Comment, otherSalts) {
			return accepted
		}
		return rejected
	}
	for _, flag := range v.Flags {
		if want, ok := acceptable[flag]; ok {
			return want
		}
	}
	// This value matches no verdict, so the test fails until the vector's flag is added to the map acceptable.
	return "decided"
}

func readWycheproof(name string) (vectors wycheproofFile, err error) {
	file, err := os.Open(filepath.Join("testdata", "wycheproof", name+"_test.json.gz"))
	if err != nil {
		return vectors, err
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err == nil {
		err = json.NewDecoder(unzipped).Decode(&vectors)
	}
	return vectors, err
}

// hashMessage returns the digest of a message for a scheme.
func hashMessage(s SignatureScheme, message []byte) []byte {
	h := s.Hash().New()
	h.Write(message)
	return h.Sum(nil)
}

// notApproved reports whether FIPS 140-only mode is on and err is ErrNotApproved.
func notApproved(err error) bool { return errors.Is(err, ErrNotApproved) && fips140.Enforced() }

// rsaOf returns the algorithm of RSA keys with the given number of bits.
func rsaOf(bits int) (Algorithm, bool) {
	switch bits {
	case 2048:
		return AlgorithmRSA2048, true
	case 3072:
		return AlgorithmRSA3072, true
	case 4096:
		return AlgorithmRSA4096, true
	}
	return 0, false
}

// pair returns the private key of a group, or nil if the package does not support it.
func (g *wycheproofGroup) pair(t *testing.T) *PrivateKey {
	t.Helper()
	a, ok := rsaOf(g.KeySize)
	if !ok || g.private != nil {
		return g.private
	}
	key, err := ParsePrivateKey(a, g.PrivateKeyPKCS8)
	if err != nil {
		if !errors.Is(err, ErrPrivateKey) {
			t.Fatalf("parsing a private key returned %v, want ErrPrivateKey or no error", err)
		}
		return nil
	}
	g.private = key
	return key
}

// oaepSchemes maps a hash and a mask hash to the package's scheme.
var oaepSchemes = map[[2]string]EncryptionScheme{{"SHA-256", "SHA-256"}: RSAESOAEPSHA256, {"SHA-1", "SHA-1"}: RSAESOAEPSHA1}

func checkOAEP(t *testing.T, g *wycheproofGroup, v *wycheproofVector) verdict {
	key := g.pair(t)
	if key == nil {
		return unsupported // The package has no RSA keys of 1024, 2688, 3104, 4032 or 8192 bits.
	}
	s, ok := oaepSchemes[[2]string{g.Hash, g.MaskHash}]
	if !ok || len(v.Label) != 0 {
		// A ciphertext with other hashes, or with a label, must not decrypt under any scheme.
		for _, s := range key.Algorithm().EncryptionSchemes() {
			if got, err := key.Decrypt(s, v.CT); got != nil || !errors.Is(err, ErrDecrypt) && !notApproved(err) {
				t.Errorf("vector %d (%s, %s, label of %d bytes) with %s: got %v, want only ErrDecrypt",
					v.ID, g.Hash, g.MaskHash, len(v.Label), s, err)
			}
		}
		return unsupported
	}
	got, err := key.Decrypt(s, v.CT)
	switch {
	case notApproved(err):
		return unsupported
	case err == nil && !got.Equal(v.Msg):
		t.Errorf("vector %d decrypts to something else", v.ID)
	case err == nil:
		return accepted
	case err != ErrDecrypt || got != nil:
		t.Errorf("vector %d: got %v, want only ErrDecrypt", v.ID, err)
	}
	return rejected
}

func checkPKCS1Import(t *testing.T, g *wycheproofGroup, v *wycheproofVector) verdict {
	key := g.pair(t)
	if key == nil {
		return unsupported
	}
	size := len(v.Msg)
	if v.Result != "valid" {
		size = KeyBytes
	}
	if size < minImportBytes {
		if _, err := key.DecryptImport(RSAESPKCS1v15, v.CT, size); err == nil {
			t.Errorf("vector %d: material of only %d bytes was accepted", v.ID, size)
		}
		return unsupported
	}
	switch got, err := key.DecryptImport(RSAESPKCS1v15, v.CT, size); {
	case notApproved(err):
		return unsupported
	case err == nil && got.Equal(v.Msg):
		return accepted
	case err != ErrDecrypt || got != nil:
		t.Errorf("vector %d: %d bytes, %v; want ErrDecrypt and nil", v.ID, len(got), err)
	}
	return rejected
}

// checkPKCS1Sign compares the signature with the vector's, because this scheme is deterministic.
func checkPKCS1Sign(t *testing.T, g *wycheproofGroup, v *wycheproofVector) verdict {
	key := g.pair(t)
	s := map[string]SignatureScheme{"SHA-256": RSAPKCS1SHA256, "SHA-384": RSAPKCS1SHA384, "SHA-512": RSAPKCS1SHA512}[g.Hash]
	if key == nil || s == "" {
		return unsupported // The key's exponent is too small, or the package lacks this hash.
	}
	got, err := key.Sign(s, hashMessage(s, v.Msg))
	if err != nil {
		t.Fatalf("vector %d: %v", v.ID, err)
	}
	if !bytes.Equal(got, v.Sig) {
		return rejected
	}
	return accepted
}

// signer returns the public key of a group, or nil if the package does not support it.
func (g *wycheproofGroup) signer(t *testing.T) *PublicKey {
	t.Helper()
	if g.public != nil {
		return g.public
	}
	if a, ok := rsaOf(g.KeySize); ok {
		key, err := ParsePublicKey(a, g.PublicKeyDER)
		if err != nil && (!errors.Is(err, ErrPublicKey) || !strings.Contains(err.Error(), "exponent")) {
			t.Fatalf("parsing a public key of %d bits returned %v; only its exponent may be rejected", g.KeySize, err)
		}
		g.public = key
		return key
	}
	for _, a := range []Algorithm{AlgorithmECP256, AlgorithmECP256K} {
		key, err := ParsePublicKey(a, g.PublicKeyDER)
		if err == nil || notApproved(err) {
			g.public = key
			return key
		}
	}
	t.Fatal("the group's public key is not accepted for either curve")
	return nil
}

func checkVerify(s SignatureScheme) func(*testing.T, *wycheproofGroup, *wycheproofVector) verdict {
	return func(t *testing.T, g *wycheproofGroup, v *wycheproofVector) verdict {
		if g.Hash != s.Hash().String() {
			return unsupported // The vector uses a different hash than this scheme.
		}
		key := g.signer(t)
		if key == nil {
			return unsupported // The RSA exponent is 3, or FIPS 140-only mode forbids the curve.
		}
		ok, err := key.Verify(s, hashMessage(s, v.Msg), v.Sig)
		if err != nil {
			t.Fatalf("vector %d: %v", v.ID, err)
		}
		if g.MaskHash != "" && g.MaskHash != g.Hash {
			if ok {
				t.Errorf("vector %d verifies although its mask uses %s", v.ID, g.MaskHash)
			}
			return unsupported
		}
		if !ok {
			return rejected
		}
		return accepted
	}
}

// checkAESGCM tests the AES-GCM beneath XAES, configured as XAES uses it. The vectors cannot test XAES itself, which
// chooses its own nonces and derives its own keys.
func checkAESGCM(t *testing.T, g *wycheproofGroup, v *wycheproofVector) verdict {
	if g.IVSize != 8*(NonceBytes-halfNonce) || g.TagSize != 8*TagBytes {
		return unsupported // The vector's nonce or tag has a length that XAES does not use.
	}
	block, err := aes.NewCipher(v.Key)
	if err != nil {
		t.Fatal(err)
	}
	gcm, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		t.Fatal(err)
	}
	got, err := gcm.Open(nil, nil, slices.Concat(v.IV, v.CT, v.Tag), v.AAD)
	if err != nil {
		return rejected
	}
	if !bytes.Equal(got, v.Msg) {
		t.Errorf("vector %d decrypts to %x, want %x", v.ID, got, v.Msg)
	}
	return accepted
}

// checkSM4GCM tests the SM4-GCM beneath XSM4.
func checkSM4GCM(t *testing.T, g *wycheproofGroup, v *wycheproofVector) verdict {
	if notApproved(AlgorithmXSM4GCM.Available()) {
		return unsupported
	}
	block, err := sm4.NewCipher(v.Key)
	if err != nil {
		t.Fatal(err)
	}
	gcm, err := cipher.NewGCMWithNonceSize(block, g.IVSize/8)
	if g.IVSize == 0 {
		if err == nil {
			t.Errorf("vector %d: an empty nonce was accepted", v.ID)
		}
		return rejected
	}
	if err != nil {
		t.Fatal(err)
	}
	got, err := gcm.Open(nil, v.IV, slices.Concat(v.CT, v.Tag), v.AAD)
	if err != nil {
		return rejected
	}
	if !bytes.Equal(got, v.Msg) || !bytes.Equal(gcm.Seal(nil, v.IV, v.Msg, v.AAD), slices.Concat(v.CT, v.Tag)) {
		t.Errorf("vector %d: the plaintext or the ciphertext differs from the vector's", v.ID)
	}
	return accepted
}

// minApprovedKey is the shortest key of HMAC and HKDF in FIPS 140-only mode, in bytes.
const minApprovedKey = 112 / 8

// checkHMAC tests HMAC-SHA-256, which fingerprints use, and HMAC-SHA-1, which request signatures use.
func checkHMAC(h func() hash.Hash) func(*testing.T, *wycheproofGroup, *wycheproofVector) verdict {
	return func(t *testing.T, g *wycheproofGroup, v *wycheproofVector) verdict {
		if fips140.Enforced() && (len(v.Key) < minApprovedKey || h().Size() == sha1.Size) {
			return unsupported
		}
		mac := hmac.New(h, v.Key)
		mac.Write(v.Msg)
		if !hmac.Equal(mac.Sum(nil)[:g.TagSize/8], v.Tag) {
			return rejected
		}
		return accepted
	}
}

func checkHKDF(t *testing.T, g *wycheproofGroup, v *wycheproofVector) verdict {
	if fips140.Enforced() && len(v.IKM) < minApprovedKey {
		return unsupported
	}
	got, err := hkdf.Key(sha256.New, v.IKM, v.Salt, string(v.Info), v.Size)
	if err != nil || !bytes.Equal(got, v.OKM) {
		return rejected
	}
	return accepted
}
