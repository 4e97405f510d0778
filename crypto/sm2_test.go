package crypto

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/emmansun/gmsm/sm2"
	"github.com/emmansun/gmsm/sm3"
)

// sm2Standard is the key pair of the examples of GB/T 32918.5, appendices A to C.
func sm2Standard(t *testing.T) *PrivateKey {
	t.Helper()
	skipUnlessAvailable(t, AlgorithmSM2)
	k, err := ParsePrivateKey(AlgorithmSM2, mustHex(t, "3945208f7b2144b13f36e38ac6d39f95889393692860b51a42fb81ef4df7c5b8"))
	if err != nil {
		t.Fatal(err)
	}
	const point = "04" +
		"09f9df311e5421a150dd7d161e4bc5c672179fad1833fc076bb08ff356f35020" +
		"ccea490ce26775a52dc6ea718cc1aa600aed05fbf35e084a6632f6072da9ad13"
	if der := hex.EncodeToString(k.Public().DER()); !strings.HasSuffix(der, point) {
		t.Errorf("the public key is %s, published %s", der, point)
	}
	return k
}

// TestSM3Standard runs the examples of GB/T 32905, appendix A.
func TestSM3Standard(t *testing.T) {
	for text, want := range map[string]string{
		"abc":                      "66c7f0f462eeedd9d1f2d46bdc10e4e24167c4875cf2f7a2297da02b8f4ba8e0",
		strings.Repeat("abcd", 16): "debe9ff92275b8a138604889c18e5a4d6fdb70e5387e5765293dcba39c0c5732",
	} {
		sum := sm3.Sum([]byte(text))
		if got := hex.EncodeToString(sum[:]); got != want {
			t.Errorf("SM3 of %q is %s; want %s", text, got, want)
		}
	}
}

// TestSM2SignatureStandard checks the digest and the signature of the example in GB/T 32918.5, appendix A.2.
func TestSM2SignatureStandard(t *testing.T) {
	k := sm2Standard(t)
	za, err := sm2.CalculateZA(k.public.impl.(*sm2Public).key, []byte("1234567812345678"))
	if err != nil {
		t.Fatal(err)
	}
	if got := hex.EncodeToString(za); got != "b2e14c5c79c6df5b85f4fe7ed8db7a262b9da7e07ccb0ea9f4747b8ccda8a4f3" {
		t.Errorf(`Z(A) is %s; want "b2e14c5c79c6df5b85f4fe7ed8db7a262b9da7e07ccb0ea9f4747b8ccda8a4f3"`, got)
	}
	digest := sm3.Sum(append(za, "message digest"...))
	if got := hex.EncodeToString(digest[:]); got != "f0b43e94ba45accaace692ed534382eb17e6ab5a19ce7b31f4486fdfc0d28640" {
		t.Errorf(`the digest is %s; want "f0b43e94ba45accaace692ed534382eb17e6ab5a19ce7b31f4486fdfc0d28640"`, got)
	}
	signature := mustHex(t, "3046"+
		"022100f5a03b0648d2c4630eeac513e1bb81a15944da3827d5b74143ac7eaceee720b3"+
		"022100b1b6aa29df212fd8763182bc0d421ca1bb9038fd1f7f42d4840b69c485bbc1aa")
	if !verifies(t, k.Public(), SM2DSA, digest[:], signature) {
		t.Error("the published signature does not verify")
	}
	// The library derives its nonce from the key and the digest too, so it cannot reproduce the published signature.
	own, err := k.Sign(SM2DSA, digest[:])
	if err != nil {
		t.Fatal(err)
	}
	if !verifies(t, k.Public(), SM2DSA, digest[:], own) {
		t.Error("a new signature of the published digest does not verify")
	}
}

// TestSM2EncryptionStandard runs the example of GB/T 32918.5, appendix C.2.
func TestSM2EncryptionStandard(t *testing.T) {
	k := sm2Standard(t)
	ciphertext := mustHex(t, "04"+
		"04ebfc718e8d1798620432268e77feb6415e2ede0e073c0f4f640ecd2e149a73"+
		"e858f9d81e5430a57b36daab8f950a3c64e6ee6a63094d99283aff767e124df0"+
		"59983c18f809e262923c53aec295d30383b54e39d609d160afcb1908d0bd8766"+
		"21886ca989ca9c7d58087307ca93092d651efa")
	got, err := k.Decrypt(SM2PKE, ciphertext)
	if err != nil || string(got) != "encryption standard" {
		t.Errorf(`decrypts to %q, %v; want "encryption standard" and no error`, []byte(got), err)
	}
	nonce, err := sm2.NewPrivateKey(mustHex(t, "59276e27d506861a16680f3ad9c02dccef3cc1fa3cdbe4ce6d54b80deac1bc21"))
	if err != nil {
		t.Fatal(err)
	}
	again, err := k.public.impl.(*sm2Public).encryptWith(nonce, []byte("encryption standard"))
	if err != nil || !bytes.Equal(again, ciphertext) {
		t.Errorf("with the published nonce: %x, %v; want %x and no error", again, err, ciphertext)
	}
}

// This package and the third-party SM2 library decrypt each other's ciphertexts. Very short plaintexts are left out,
// because the library mishandles them.
func TestSM2EncryptionWithTheLibrary(t *testing.T) {
	k := testPair(t, AlgorithmSM2)
	private, public := k.impl.(*sm2Private).key, k.public.impl.(*sm2Public).key
	for _, size := range []int{16, 32, 33, 100, maxSM2Plaintext} {
		text := counting(byte(size), size)
		if got, err := sm2.Decrypt(private, mustEncrypt(t, k.Public(), SM2PKE, text)); err != nil || !bytes.Equal(got, text) {
			t.Errorf("%d bytes: the library decrypts to %d bytes, %v; want the plaintext", size, len(got), err)
		}
		ciphertext, err := sm2.Encrypt(rand.Reader, public, text, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := k.Decrypt(SM2PKE, ciphertext); err != nil || !got.Equal(text) {
			t.Errorf("%d bytes: the library's ciphertext decrypts to %d bytes, %v; want the plaintext", size, len(got), err)
		}
	}
}

// SM2 XORs the plaintext with a derived mask. For a one-byte plaintext, each of two rare cases occurs once in 256
// times: the mask is zero, or the encrypted byte is zero. Encryption must never use a zero mask, but decryption must
// accept an encrypted byte of zero.
func TestSM2SmallestPlaintexts(t *testing.T) {
	k := testPair(t, AlgorithmSM2)
	zeros := 0
	for i := 0; i < 1000 || zeros == 0; i++ {
		plaintext := []byte{byte(i)}
		ciphertext := mustEncrypt(t, k.Public(), SM2PKE, plaintext)
		if ciphertext[sm2Overhead] == 0 {
			zeros++
		}
		if ciphertext[sm2Overhead] == plaintext[0] {
			t.Fatalf("plaintext %d is not encrypted: its mask is 0", i)
		}
		if got, err := k.Decrypt(SM2PKE, ciphertext); err != nil || !got.Equal(plaintext) {
			t.Fatalf("byte %d, C2 %x: Decrypt returned %v; want %v and no error",
				i, ciphertext[sm2Overhead:], err, plaintext)
		}
	}
}

// SM2 XORs the plaintext with a derived mask. GB/T 32918.4, step B4, requires rejecting a ciphertext whose mask is all
// zeros, even if its hash C3 is correct.
func TestSM2MaskOfZerosIsRejected(t *testing.T) {
	k := testPair(t, AlgorithmSM2)
	for { // try ephemeral keys until one gives a zero mask for a one-byte plaintext
		sender, err := GenerateKey(AlgorithmSM2)
		if err != nil {
			t.Fatal(err)
		}
		private, public := sender.impl.(*sm2Private), k.public.impl.(*sm2Public)
		shared := sm2SharedPoint(public.key, private.scalar)
		if sm3.Kdf(shared, 1)[0] != 0 {
			continue
		}
		if ciphertext, err := public.encryptWith(private.key, []byte("m")); ciphertext != nil || err != nil {
			t.Errorf("encrypted to %x, %v; want nil and no error", ciphertext, err)
		}
		// Build that ciphertext by hand: the ephemeral public key, the hash C3, and the unmasked plaintext.
		der := sender.Public().DER()
		c3 := sm3.Sum(slices.Concat(shared[:32], []byte("m"), shared[32:]))
		ciphertext := append(append(der[len(der)-pointBytes:], c3[:]...), 'm')
		if got, err := k.Decrypt(SM2PKE, ciphertext); got != nil || !errors.Is(err, ErrDecrypt) {
			t.Errorf("decrypts to %q, %v; want nil and ErrDecrypt", []byte(got), err)
		}
		return
	}
}

// Decrypt accepts an SM2 ciphertext in the API's encoding: an uncompressed point, then C3, then C2. It rejects a
// compressed point and the order C1, C2, C3, although the SM2 library reads both. It also rejects invalid points and
// lengths.
func TestSM2CiphertextsOfOtherForms(t *testing.T) {
	k := testPair(t, AlgorithmSM2)
	public := k.public.impl.(*sm2Public).key
	text := []byte("a text that is long enough")
	encrypt := func(opts *sm2.EncrypterOpts) []byte {
		ciphertext, err := sm2.Encrypt(rand.Reader, public, text, opts)
		if err != nil {
			t.Fatal(err)
		}
		return ciphertext
	}
	for name, ciphertext := range map[string][]byte{
		"compressed":      encrypt(sm2.NewPlainEncrypterOpts(sm2.MarshalCompressed, sm2.C1C3C2)),
		"C1 || C2 || C3":  encrypt(sm2.NewPlainEncrypterOpts(sm2.MarshalUncompressed, sm2.C1C2C3)),
		"no plaintext":    encrypt(nil)[:sm2Overhead],
		"above the limit": make([]byte, 6145),
	} {
		wantErrDecrypt(t, k, SM2PKE, name, ciphertext)
	}
	ours := encrypt(sm2.NewPlainEncrypterOpts(sm2.MarshalUncompressed, sm2.C1C3C2))
	if got, err := k.Decrypt(SM2PKE, ours); err != nil || !got.Equal(text) {
		t.Errorf("the API's encoding does not decrypt: %v", err)
	}
	offCurve := bytes.Clone(ours)
	offCurve[pointBytes-1] ^= 1
	wantErrDecrypt(t, k, SM2PKE, "a point off the curve", offCurve)
	wantErrDecrypt(t, k, SM2PKE, "a point of zeros", append(append([]byte{4}, make([]byte, 64)...), ours[pointBytes:]...))
	// An otherwise valid ciphertext is rejected if its plaintext is one byte above the API's limit.
	long, err := sm2.Encrypt(rand.Reader, public, make([]byte, maxSM2Plaintext+1), nil)
	if err != nil {
		t.Fatal(err)
	}
	wantErrDecrypt(t, k, SM2PKE, "6048 bytes", long)
}

// Decrypt accepts the ASN.1 encoding that openssl writes, and rejects any change to it.
func TestSM2CiphertextInASN1(t *testing.T) {
	k := sm2Standard(t)
	text := []byte("a data key")
	der, err := sm2.PlainCiphertext2ASN1(mustEncrypt(t, k.Public(), SM2PKE, text), sm2.C1C3C2)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := k.Decrypt(SM2PKE, der); err != nil || !got.Equal(text) {
		t.Errorf("Decrypt returned %d bytes, %v; want the plaintext and no error", len(got), err)
	}
	for at := range der {
		bad := bytes.Clone(der)
		bad[at] ^= 1
		if _, err := k.Decrypt(SM2PKE, bad); !errors.Is(err, ErrDecrypt) {
			t.Errorf("with byte %d changed: %v; want ErrDecrypt", at, err)
		}
		if _, err := k.Decrypt(SM2PKE, der[:at]); !errors.Is(err, ErrDecrypt) {
			t.Errorf("cut to %d bytes: %v; want ErrDecrypt", at, err)
		}
	}
}
