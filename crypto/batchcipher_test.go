package crypto

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
)

// forEachCipher runs test with a new key of each symmetric algorithm.
func forEachCipher(t *testing.T, test func(t *testing.T, x Cipher)) {
	for _, a := range []Algorithm{AlgorithmXAES256GCM, AlgorithmXSM4GCM} {
		t.Run(a.String(), func(t *testing.T) {
			skipUnlessAvailable(t, a)
			test(t, mustCipher(t, a, NewMaterial(a)))
		})
	}
}

// The first half of a nonce selects the subkey. A BatchCipher uses one subkey for maxMessagesPerSubkey messages, so
// their nonces must differ in the second half. It therefore starts that half with a different prefix for each message.
// The test encrypts enough messages to use up two subkeys and begin a third, and counts the distinct prefixes under
// each subkey.
func TestBatchCipherSharesASubkeyButNeverANonce(t *testing.T) {
	forEachCipher(t, func(t *testing.T, x Cipher) {
		b := NewBatchCipher(x)
		// This map has the nonce prefixes that were used with each subkey. If the cipher chose them at random, about 30
		// would repeat under each subkey, and the test would notice.
		prefixes := map[string]map[int]bool{}
		for i := range 2*maxMessagesPerSubkey + 1 {
			plaintext := fmt.Append(nil, i)
			sealed, hasPrefix := bytes.CutPrefix(b.Seal([]byte("dst"), plaintext, []byte("aad")), []byte("dst"))
			opened, err := x.Open(nil, sealed, []byte("aad"))
			if !hasPrefix || err != nil || !bytes.Equal(opened, plaintext) {
				t.Fatalf("message %d decrypts to %q, %v", i, opened, err)
			}
			half := string(sealed[:halfNonce])
			if prefixes[half] == nil {
				prefixes[half] = map[int]bool{}
			}
			prefixes[half][(int(sealed[halfNonce])<<8|int(sealed[halfNonce+1]))%noncePrefixes] = true
		}
		var counts []int
		for _, used := range prefixes {
			counts = append(counts, len(used))
		}
		slices.Sort(counts)
		if want := []int{1, maxMessagesPerSubkey, maxMessagesPerSubkey}; !slices.Equal(counts, want) {
			t.Errorf("the subkeys have %v distinct nonce prefixes, want %v", counts, want)
		}
	})
}

// A BatchCipher caches the subkey of the last message that it decrypted. It must still decrypt interleaved messages
// from several ciphers with the same key, and reject each message if it is modified or truncated.
func TestBatchCipherDecryptsMessagesInAnyOrder(t *testing.T) {
	forEachCipher(t, func(t *testing.T, x Cipher) {
		first := NewBatchCipher(x)
		second := NewBatchCipher(x)
		b := NewBatchCipher(x)
		for i, source := range []Cipher{first, first, x, second, first, second, second, b} {
			plaintext := fmt.Append(nil, i)
			sealed := source.Seal(nil, plaintext, nil)
			for at := range sealed {
				modified := slices.Clone(sealed)
				modified[at] ^= 1
				for _, invalid := range [][]byte{modified, sealed[:at]} {
					if _, err := b.Open(nil, invalid, nil); !errors.Is(err, ErrOpen) {
						t.Fatalf("message %d, damaged at byte %d: got %v, want ErrOpen", i, at, err)
					}
				}
				if opened, err := b.Open(nil, sealed, nil); err != nil || !bytes.Equal(opened, plaintext) {
					t.Fatalf("message %d decrypts to %q, %v", i, opened, err)
				}
			}
		}
	})
}

// The first half of a ciphertext's nonce selects the subkey, so a caller of Decrypt can choose it. The cipher must not
// reuse that subkey for its next encryption.
func TestBatchCipherNeverEncryptsWithASubkeyThatACallerChose(t *testing.T) {
	forEachCipher(t, func(t *testing.T, x Cipher) {
		chosen := x.Seal(nil, nil, nil)
		b := NewBatchCipher(x)
		for range 2 {
			if _, err := b.Open(nil, chosen, nil); err != nil {
				t.Fatal(err)
			}
			if bytes.HasPrefix(b.Seal(nil, nil, nil), chosen[:halfNonce]) {
				t.Fatal("the cipher encrypted with the subkey of a message that it had decrypted")
			}
		}
	})
}
