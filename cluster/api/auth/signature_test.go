package auth

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"testing"
)

func TestHexSignatureNeedsItsExactLength(t *testing.T) {
	mac := sha256.Sum256(nil)
	signature := hex.EncodeToString(mac[:])
	repeated := strings.Repeat(signature, 3)
	for length := range len(repeated) {
		want := length == len(signature)
		if got := equalHex(mac[:], repeated[:length]); got != want {
			t.Errorf("%d digits: accepted is %t, want %t", length, got, want)
		}
	}
}
