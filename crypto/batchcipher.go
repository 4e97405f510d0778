package crypto

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
)

const (
	// maxMessagesPerSubkey is how many messages a BatchCipher encrypts before it draws another subkey.
	maxMessagesPerSubkey = 1024
	// noncePrefixes is the number of values of the 14 bits by which a BatchCipher tells GCM nonces apart. At most one
	// in 16 is ever in use, so few messages have to be encrypted twice.
	noncePrefixes = 16 * maxMessagesPerSubkey
)

// BatchCipher is a [Cipher] for the messages of one request. Deriving and expanding a subkey costs more than encrypting
// a short message, so its messages share the first half of the nonce, and thereby the subkey. The output is ordinary
// XAES-256-GCM or XSM4-GCM, but the shared half shows which ciphertexts were created together. A BatchCipher is not
// safe for concurrent use.
//
// The specification (c2sp.org/XAES-256-GCM) allows 2^80 messages per key at a collision risk of 2^-32, because two
// random nonces are equal with probability 2^-192. Two nonces with the same first half would be equal with probability
// 2^-96, and 1,024 messages per subkey would then reach that risk after 2^55 messages. A BatchCipher therefore
// never returns two messages with the same subkey and the same second half: it discards such a ciphertext and encrypts
// again. Every nonce is still uniformly distributed, and those of different draws of the first half are independent.
// So no pair of messages collides with a probability above 2^-192, and the specification's bound holds.
//
// The FIPS 140-3 module still generates the second half of each AES nonce, and a subkey stays far below the 2^32
// encryptions that SP 800-38D section 8.3 allows with random nonces.
type BatchCipher struct {
	x *XGCM
	// The two subkeys are separate because the sender of a ciphertext chooses the one that decrypts it.
	encryption, decryption subkey
	encrypted              int // messages under the encryption subkey
	usedPrefixes           [noncePrefixes / 8]byte
}

// NewBatchCipher returns a BatchCipher with the key of c.
func NewBatchCipher(c Cipher) *BatchCipher { return &BatchCipher{x: c.base()} }

// Format implements [fmt.Formatter] and redacts the keys.
func (b *BatchCipher) Format(f fmt.State, _ rune) { redact(f) }

// Algorithm implements [Cipher].
func (b *BatchCipher) Algorithm() Algorithm { return b.x.algorithm }

func (b *BatchCipher) base() *XGCM { return b.x }

// Seal implements [Cipher].
func (b *BatchCipher) Seal(dst, plaintext, aad []byte) []byte {
	w := getWorkspace()
	defer w.release()
	return b.seal(w, dst, plaintext, aad)
}

func (b *BatchCipher) seal(w *workspace, dst, plaintext, aad []byte) []byte {
	if b.encryption.gcm == nil || b.encrypted == maxMessagesPerSubkey {
		rand.Read(w.half[:])
		b.encryption = b.x.deriveSubkey(w)
		b.encrypted = 0
		clear(b.usedPrefixes[:])
	}
	b.encrypted++
	start := len(dst)
	for {
		dst = b.encryption.seal(w, dst[:start], plaintext, aad)
		if b.claimNonce(dst[start+halfNonce:]) {
			return dst
		}
	}
}

// claimNonce marks the prefix of a GCM nonce as used, and reports whether it was free. Nonces with different prefixes
// are different.
func (b *BatchCipher) claimNonce(nonce []byte) bool {
	prefix := binary.BigEndian.Uint16(nonce) % noncePrefixes
	bit := byte(1) << (prefix % 8)
	isFree := b.usedPrefixes[prefix/8]&bit == 0
	b.usedPrefixes[prefix/8] |= bit
	return isFree
}

// Open implements [Cipher]. It reuses the subkey of the previous message if the nonce has the same first half.
func (b *BatchCipher) Open(dst, sealed, aad []byte) ([]byte, error) {
	w := getWorkspace()
	defer w.release()
	return b.open(w, dst, sealed, aad)
}

func (b *BatchCipher) open(w *workspace, dst, sealed, aad []byte) ([]byte, error) {
	if len(sealed) < Overhead {
		return nil, ErrOpen
	}
	copy(w.half[:], sealed)
	if b.decryption.gcm == nil || b.decryption.half != w.half {
		b.decryption = b.x.deriveSubkey(w)
	}
	return b.decryption.open(dst, sealed, aad)
}
