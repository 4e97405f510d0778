package crypto

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/emmansun/gmsm/sm4"
)

// Sizes of XAES-256-GCM in bytes. XSM4-GCM differs only in the key size.
const (
	KeyBytes   = 32 // the key, which is the material of a key version
	NonceBytes = 24 // the nonce that precedes each ciphertext
	TagBytes   = 16 // the tag that follows each ciphertext

	// Overhead is the number of bytes that encryption adds to a plaintext.
	Overhead = NonceBytes + TagBytes

	xsm4KeyBytes = 16
)

// halfNonce is the length of the nonce's first half, from which the subkey is derived. The second half is the
// AES-256-GCM nonce. The cryptographic module generates that itself, because in FIPS 140-only mode it accepts no
// external nonce (SP 800-38D, IG C.H scenario 2).
const halfNonce = NonceBytes / 2

// ErrOpen means that a ciphertext was modified, or was encrypted with another key, header or context. The causes are
// indistinguishable.
var ErrOpen = errors.New("crypto: cannot decrypt the message with this key and context")

// XGCM is a cipher for XAES-256-GCM (C2SP XAES-256-GCM) or XSM4-GCM. Each message is encrypted with its own subkey,
// derived from half of a random 192-bit nonce, so there is no practical limit on the number of messages per key. The
// key schedule and the CMAC subkey are computed once. An XGCM is safe for concurrent use. See also [BatchCipher].
//
// XSM4-GCM is Meridian's own construction. It is not standardized and is outside FIPS 140. It is XAES-256-GCM with the
// block cipher SM4 (GB/T 32907) in place of AES-256. Each message is encrypted with SM4-GCM (RFC 8998) under its own
// key Kx, which is the CMAC of four fixed bytes and half of the nonce:
//
//	L  = SM4(K, 0^128)
//	K1 = L doubled in GF(2^128), as in CMAC
//	Kx = SM4(K, (0x00 || 0x01 || "X" || 0x00 || nonce[0:12]) XOR K1)
//	nonce || SM4-GCM(Kx, nonce[12:24], plaintext, aad)
//
// The key K has 16 bytes, the nonce 24 and the tag 16. SM4 takes a key of one block, so there is one CMAC where
// XAES-256-GCM has two.
type XGCM struct {
	algorithm Algorithm
	block     cipher.Block
	k1        [aes.BlockSize]byte // CMAC subkey, SP 800-38B section 6.1
}

// Format implements [fmt.Formatter] and redacts the key.
func (x *XGCM) Format(f fmt.State, _ rune) { redact(f) }

// NewXAES returns an XAES-256-GCM cipher for a 32-byte key. It does not retain the slice.
func NewXAES(key []byte) (*XGCM, error) { return newXGCM(AlgorithmXAES256GCM, key) }

func newXGCM(a Algorithm, key []byte) (*XGCM, error) {
	if err := a.Available(); err != nil {
		return nil, err
	}
	if len(key) != a.MaterialBytes() {
		return nil, fmt.Errorf("crypto: an %v key has %d bytes, not %d", a, a.MaterialBytes(), len(key))
	}
	var block cipher.Block
	if a == AlgorithmXSM4GCM {
		block = must(sm4.NewCipher(key))
	} else {
		block = must(aes.NewCipher(key))
	}
	x := &XGCM{algorithm: a, block: block}
	block.Encrypt(x.k1[:], x.k1[:]) // L

	// K1 is L doubled in GF(2^128), without a branch on key bits.
	var carry byte
	for i := len(x.k1) - 1; i >= 0; i-- {
		carry, x.k1[i] = x.k1[i]>>7, x.k1[i]<<1|carry
	}
	x.k1[len(x.k1)-1] ^= -carry & 0b10000111
	return x, nil
}

// Algorithm implements [Cipher].
func (x *XGCM) Algorithm() Algorithm { return x.algorithm }

// Seal implements [Cipher].
func (x *XGCM) Seal(dst, plaintext, aad []byte) []byte {
	w := getWorkspace()
	defer w.release()
	return x.seal(w, dst, plaintext, aad)
}

// seal encrypts plaintext under a random nonce, and appends the nonce, the ciphertext and the tag to dst.
func (x *XGCM) seal(w *workspace, dst, plaintext, aad []byte) []byte {
	rand.Read(w.half[:])
	k := x.deriveSubkey(w)
	return k.seal(w, dst, plaintext, aad)
}

// Open implements [Cipher].
func (x *XGCM) Open(dst, sealed, aad []byte) ([]byte, error) {
	w := getWorkspace()
	defer w.release()
	return x.open(w, dst, sealed, aad)
}

// open authenticates and decrypts the output of seal, and appends the plaintext to dst. Every failure is ErrOpen.
func (x *XGCM) open(w *workspace, dst, sealed, aad []byte) ([]byte, error) {
	if len(sealed) < Overhead {
		return nil, ErrOpen
	}
	copy(w.half[:], sealed)
	k := x.deriveSubkey(w)
	return k.open(dst, sealed, aad)
}

func (x *XGCM) base() *XGCM { return x }

// A subkey encrypts and decrypts the messages whose nonces begin with half.
type subkey struct {
	half [halfNonce]byte
	gcm  cipher.AEAD
}

// deriveSubkey derives a subkey with CMAC in counter mode (SP 800-108r1 section 4.1), with a 16-bit counter, the label
// "X", and w.half as the context.
func (x *XGCM) deriveSubkey(w *workspace) subkey {
	x.deriveBlock(w.subkey[:aes.BlockSize], 1, &w.half)
	if x.algorithm == AlgorithmXSM4GCM {
		block := must(sm4.NewCipher(w.subkey[:sm4.BlockSize]))
		return subkey{w.half, must(cipher.NewGCM(block))}
	}
	x.deriveBlock(w.subkey[aes.BlockSize:], 2, &w.half)
	block := must(aes.NewCipher(w.subkey[:]))
	return subkey{w.half, must(cipher.NewGCMWithRandomNonce(block))}
}

// seal encrypts plaintext with a random second half of the nonce, and appends the whole nonce, the ciphertext and the
// tag to dst.
func (k *subkey) seal(w *workspace, dst, plaintext, aad []byte) []byte {
	start := len(dst)
	dst = slices.Grow(dst, len(plaintext)+Overhead)
	// Write our part of the nonce last, so that GCM detects a forbidden overlap before anything is overwritten.
	if k.gcm.NonceSize() > 0 { // SM4
		rand.Read(w.nonce[:])
		dst = k.gcm.Seal(dst[:start+NonceBytes], w.nonce[:], plaintext, aad)
		copy(dst[start+halfNonce:], w.nonce[:])
	} else { // the module generates the second half and writes it before the ciphertext
		dst = k.gcm.Seal(dst[:start+halfNonce], nil, plaintext, aad)
	}
	copy(dst[start:], k.half[:])
	return dst
}

// open authenticates and decrypts a message of at least Overhead bytes that begins with k.half.
func (k *subkey) open(dst, sealed, aad []byte) ([]byte, error) {
	// AES-GCM with random nonces has NonceSize 0 and reads the second half of the nonce from the ciphertext.
	split := halfNonce + k.gcm.NonceSize()
	dst, err := k.gcm.Open(dst, sealed[halfNonce:split], sealed[split:], aad)
	if err != nil {
		return nil, ErrOpen
	}
	return dst, nil
}

// must panics if err is not nil. It is for cipher and mode constructors, which fail only for a wrong key or block size.
func must[T any](value T, err error) T {
	if err != nil {
		panic("crypto: " + err.Error())
	}
	return value
}

// deriveBlock writes one block of the subkey to m: the CMAC of the counter, the label and the half nonce.
func (x *XGCM) deriveBlock(m []byte, counter byte, half *[halfNonce]byte) {
	m[0], m[1], m[2], m[3] = 0, counter, 'X', 0
	copy(m[4:], half[:])
	subtle.XORBytes(m, m, x.k1[:])
	x.block.Encrypt(m, m)
}

// A workspace holds the scratch buffers of one operation. Workspaces are pooled because buffers that are passed through
// the cipher interfaces escape to the heap.
type workspace struct {
	half   [halfNonce]byte              // the first half of the nonce
	nonce  [NonceBytes - halfNonce]byte // the second half; used only for SM4
	subkey [KeyBytes]byte
	aad    []byte
}

// maxPooledAADBytes is the capacity of the largest AAD buffer that is returned to the pool. Larger buffers are rare.
const maxPooledAADBytes = 16 << 10

var workspacePool = sync.Pool{New: func() any { return &workspace{aad: make([]byte, 0, 256)} }}

func getWorkspace() *workspace { return workspacePool.Get().(*workspace) }

// release wipes the subkey. Unless the AAD buffer is too large to keep, it also wipes that buffer and returns the
// workspace to the pool.
func (w *workspace) release() {
	clear(w.subkey[:])
	if cap(w.aad) > maxPooledAADBytes {
		return
	}
	clear(w.aad)
	w.aad = w.aad[:0]
	workspacePool.Put(w)
}
