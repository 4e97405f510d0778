package seal

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/crypto"
)

// A node key that a Protector has encrypted is stored as a JSON object. Each case replaces fields of a valid file, and
// Load must say what is wrong with the result.
func TestNodeKeyRejectsAnInvalidEncryptedFile(t *testing.T) {
	type fields = map[string]any
	key := make([]byte, crypto.KeyBytes)
	shortKey := key[1:]
	xor := &xorProtector{key: 0xff} // flips every bit, as the function invertBits does
	// The function load changes the given fields of a valid file, writes the result, and returns the error of loading it.
	load := func(t *testing.T, p Protector, changes fields) error {
		t.Helper()
		file := fields{
			"format":     protectedFormat,
			"id":         fingerprint(key),
			"provider":   "xor",
			"ciphertext": invertBits(key),
		}
		maps.Copy(file, changes)
		text, err := json.Marshal(file)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "node.key")
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		_, err = restarted(t, NewNodeKey(path, p), p)
		return err
	}
	if err := load(t, xor, nil); err != nil {
		t.Fatalf("loading the valid file: got %v, want no error", err)
	}
	for _, tt := range []struct {
		name      string
		protector Protector
		changes   fields
		want      string
	}{
		{
			name:      "ciphertext is not Base64",
			protector: xor,
			changes:   fields{"ciphertext": "*"},
			want:      "the file is corrupt, or needs a newer build",
		},
		{
			name:      "newer format",
			protector: xor,
			changes:   fields{"format": "meridian-node-key/2"},
			want:      "the file is corrupt, or needs a newer build",
		},
		{
			name:      "another provider",
			protector: xor,
			changes:   fields{"provider": "command"},
			want:      `the file is protected by the "command" provider, but seal.type is xor`,
		},
		{
			name:      "provider that does not encrypt",
			protector: nil,
			changes:   fields{"provider": "file"},
			want:      `the file is protected by the "file" provider`,
		},
		{
			name:      "short key with a matching id",
			protector: xor,
			changes:   fields{"id": fingerprint(shortKey), "ciphertext": invertBits(shortKey)},
			want:      "it returned 31 bytes that are not the key",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if err := load(t, tt.protector, tt.changes); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want an error with %q", err, tt.want)
			}
		})
	}
}
