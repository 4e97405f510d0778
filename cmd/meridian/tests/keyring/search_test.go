//go:build faults

package keyring

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// search recovers key material from the raw bytes of files. It ignores their structure, so it also finds old log
// entries and free pages.
type search struct {
	t         testing.TB
	region    string
	clusterID []byte

	copies   map[string]seal.Wrapped           // keys wrapped under a root, recovery or provider key, by ciphertext
	keyrings map[string]*storepb.KeyringRecord // keyrings encrypted under one of those wrapped keys, by ciphertext
	secrets  map[string][]string               // for each byte string that may be a wrapped secret, the files with it
}

// newSearch returns an empty search. Call addFiles before recover.
func newSearch(t testing.TB, region, hexClusterID string) *search {
	clusterID, err := hex.DecodeString(hexClusterID)
	must.OK(t, err)
	return &search{
		t:         t,
		region:    region,
		clusterID: clusterID,
		copies:    map[string]seal.Wrapped{},
		keyrings:  map[string]*storepb.KeyringRecord{},
		secrets:   map[string][]string{},
	}
}

// addFiles reads all files below a directory, and keeps everything that looks like a keyring or a wrapped secret.
func (s *search) addFiles(dir string) {
	must.OK(s.t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var text []byte
		if err == nil && entry.Type().IsRegular() {
			text, err = os.ReadFile(path)
		}
		if errors.Is(err, fs.ErrNotExist) { // a running node has just renamed the file
			return nil
		}
		s.addCopies(text)
		s.addKeyrings(text)
		s.addSecrets(path, text)
		return err
	}))
}

// occurrences yields, for each place where the prefix occurs, the rest of the text from that place on.
func occurrences(text []byte, prefix string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for {
			i := bytes.Index(text, []byte(prefix))
			if i < 0 || !yield(text[i:]) {
				return
			}
			text = text[i+1:]
		}
	}
}

// parseThreeFields decodes a message from the start of text, which must begin with the fields 1, 2 and 3.
func parseThreeFields(text []byte, m proto.Message) bool {
	size := 0
	for want := protowire.Number(1); want <= 3; want++ {
		number, _, n := protowire.ConsumeField(text[size:])
		if n < 0 || number != want {
			return false
		}
		size += n
	}
	return proto.Unmarshal(text[:size], m) == nil
}

func (s *search) addCopies(text []byte) {
	for _, providerField := range []string{"\x0a\x04file", "\x0a\x06holder"} {
		for rest := range occurrences(text, providerField) {
			if w := new(storepb.WrappedKeyring); parseThreeFields(rest, w) {
				s.copies[string(w.Ciphertext)] = seal.Wrapped{
					Provider:   w.Provider,
					KeyID:      w.KeyId,
					Ciphertext: w.Ciphertext,
				}
			}
		}
	}
}

func (s *search) addKeyrings(text []byte) {
	for rest := range occurrences(text, "\x08") { // the protobuf tag of a KeyringRecord's first field
		if k := new(storepb.KeyringRecord); parseThreeFields(rest, k) && k.Epoch > 0 && len(k.Ciphertext) > 100 {
			s.keyrings[string(k.Ciphertext)] = k
		}
	}
}

func (s *search) addSecrets(path string, text []byte) {
	const size = crypto.WrapOverhead + crypto.KeyBytes
	// A wrapped secret begins with its format, 1, and the three high bytes of its KEK's number, which are 0.
	for rest := range occurrences(text, "\x01\x00\x00\x00") {
		if len(rest) < size || rest[4] == 0 {
			continue
		}
		if secret := string(rest[:size]); !slices.Contains(s.secrets[secret], path) {
			s.secrets[secret] = append(s.secrets[secret], path)
		}
	}
}

// openKeyrings decrypts every keyring found so far that the given key can decrypt. It returns each one's key-encryption
// keys (KEKs) in encoded form.
func (s *search) openKeyrings(key seal.Provider) (encoded [][]byte) {
	regionAAD := seal.KeyringAAD(s.region, s.clusterID)
	for _, w := range s.copies {
		keks, err := key.Unwrap(s.t.Context(), w, regionAAD)
		if err == nil {
			encoded = append(encoded, keks)
		}
		if err == nil || errors.Is(err, seal.ErrOtherKey) {
			continue
		}
		for _, k := range s.keyrings {
			aad := binary.BigEndian.AppendUint64(slices.Clone(regionAAD), k.Generation)
			aad = binary.BigEndian.AppendUint32(aad, k.Epoch)
			sum := sha256.Sum256(k.Ciphertext)
			generationKey, err := key.Unwrap(s.t.Context(), w, slices.Concat(aad, sum[:]))
			if err != nil {
				continue
			}
			cipher, err := crypto.NewXAES(generationKey)
			must.OK(s.t, err)
			plaintext, err := cipher.Open(nil, k.Ciphertext, aad)
			must.OK(s.t, err)
			content := new(storepb.KeyringContent)
			must.OK(s.t, proto.Unmarshal(plaintext, content))
			encoded = append(encoded, content.Keks)
		}
	}
	slices.SortFunc(encoded, bytes.Compare)
	return slices.CompactFunc(encoded, bytes.Equal)
}

// recover acts as an attacker who has the given key, such as a root key or a recovery key. It returns the files from
// which that attacker can unwrap the key material for the given ciphertext.
func (s *search) recover(key seal.Provider, c harness.Ciphertext) (files []string) {
	blob, err := crypto.ParseBlob(c.Blob)
	must.OK(s.t, err)
	binding := crypto.MaterialBinding(s.region, blob.KeyID, blob.VersionID, blob.Algorithm)
	for _, encoded := range s.openKeyrings(key) {
		keks, err := crypto.ParseKeyring(encoded)
		must.OK(s.t, err)
		for secret, paths := range s.secrets {
			material, err := keks.Unwrap(binding, []byte(secret))
			if err != nil {
				continue
			}
			cipher, err := crypto.NewCipher(blob.Algorithm, material)
			must.OK(s.t, err)
			plaintext, err := blob.Open(nil, cipher, crypto.Context{})
			if err != nil || !bytes.Equal(plaintext, c.Plaintext) {
				s.t.Fatalf("the material in %v does not decrypt the ciphertext: %v", paths, err)
			}
			files = append(files, paths...)
		}
		keks.Close()
	}
	slices.Sort(files)
	return slices.Compact(files)
}
