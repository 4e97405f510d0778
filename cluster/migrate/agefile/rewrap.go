package agefile

import (
	"bufio"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"filippo.io/age"

	"meridian/crypto"
)

// stanzaColumns is the length of each line of a stanza's body except the last, which is shorter.
const stanzaColumns = 64

// File is an age file whose Meridian stanzas can be replaced. Its source is never written.
type File struct {
	Keys      []*WrappedKey // at least one, in the order of the header
	IsArmored bool

	src       *io.SectionReader
	stanzas   stanzaList // of all types
	header    []byte     // the encoding of stanzas, with the MAC
	payloadAt int64      // the offset in the binary form of src
}

// WrappedKey is a Meridian stanza of a File. Its Header is not authenticated until Check or Rewrap succeeds.
type WrappedKey struct {
	crypto.Header
	stanza *age.Stanza
}

// Blob returns the ciphertext of the file key.
func (k *WrappedKey) Blob() []byte { return k.stanza.Body }

func parseWrappedKey(stanza *age.Stanza) (*WrappedKey, error) {
	if err := checkStanza(stanza); err != nil {
		return nil, corrupt(err)
	}
	blob, err := crypto.ParseBlob(stanza.Body)
	return &WrappedKey{Header: blob.Header, stanza: stanza}, err
}

// stanzaList is an identity that records the stanzas of a header, because age does not export its parser.
type stanzaList []*age.Stanza

func (l *stanzaList) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	*l = stanzas
	return nil, age.ErrIncorrectIdentity
}

// Open reads the header of a binary or armored file. It rejects a file with ErrNotAge, ErrCorrupt or ErrNoStanza.
func Open(src io.ReaderAt, size int64) (*File, error) {
	f := &File{src: io.NewSectionReader(src, 0, size)}
	buffered := bufio.NewReader(f.src)
	binary, err := removeArmor(buffered)
	if err != nil {
		return nil, err
	}
	f.IsArmored = binary != buffered
	f.header, err = age.ExtractHeader(binary)
	if err != nil {
		return nil, corruptUnlessIO(err)
	}
	f.payloadAt = int64(len(f.header)) // a header has only one valid encoding
	if _, err := age.DecryptHeader(f.header, &f.stanzas); !errors.Is(err, age.ErrIncorrectIdentity) {
		return nil, corrupt(err)
	}
	for _, stanza := range f.stanzas {
		if stanza.Type != Name {
			continue
		}
		key, err := parseWrappedKey(stanza)
		if err != nil {
			return nil, err
		}
		f.Keys = append(f.Keys, key)
	}
	if len(f.Keys) == 0 {
		return nil, ErrNoStanza
	}
	return f, nil
}

// corruptUnlessIO returns ErrCorrupt for an error of a decoder, and an error of the file system as it is.
func corruptUnlessIO(err error) error {
	if err == nil || errors.As(err, new(*fs.PathError)) {
		return err
	}
	return corrupt(err)
}

// Check unwraps key, and authenticates the header with it. In a binary file it also authenticates the last chunk, to
// detect a file that is truncated or still being written. For an armored file, Copy detects that.
func (f *File) Check(key *WrappedKey, identity Identity) error {
	fileKey, err := f.unwrap(key, identity)
	clear(fileKey)
	return err
}

// unwrap is Check that also returns the file key, which the caller clears even after an error.
func (f *File) unwrap(key *WrappedKey, identity Identity) ([]byte, error) {
	if err := checkPayloadCipher(); err != nil && !f.IsArmored {
		return nil, err
	}
	fileKey, err := identity.unwrapStanza(key.stanza)
	if err != nil {
		return nil, err
	}
	known := age.NewInjectedFileKeyIdentity(fileKey)
	_, err = age.DecryptHeader(f.header, known)
	if err == nil && !f.IsArmored {
		_, _, err = age.DecryptReaderAt(f.src, f.src.Size(), known)
	}
	return fileKey, corruptUnlessIO(err)
}

// Rewrap replaces key with a stanza in which recipient wraps the same file key. It checks the old header with from, and
// the new header with to. The File must not be used after an error.
func (f *File) Rewrap(key *WrappedKey, from Identity, recipient Recipient, to Identity) error {
	fileKey, err := f.unwrap(key, from)
	defer clear(fileKey)
	if err != nil {
		return err
	}
	wrapped, err := recipient.Wrap(fileKey)
	if err != nil {
		return err
	}
	replacement, err := parseWrappedKey(wrapped[0])
	if err != nil {
		return err
	}
	f.stanzas[slices.Index(f.stanzas, key.stanza)] = replacement.stanza
	*key = *replacement
	f.header, err = encodeHeader(f.stanzas, fileKey)
	if err != nil {
		return err
	}
	if err := f.Check(key, to); err != nil {
		return fmt.Errorf("the new header failed its check: %w", err)
	}
	return nil
}

// encodeHeader returns a header as age's specification defines it. Package age writes one only for a new file key.
func encodeHeader(stanzas []*age.Stanza, fileKey []byte) ([]byte, error) {
	header := []byte(magic + "v1\n")
	for _, stanza := range stanzas {
		header = fmt.Appendln(header, strings.Join(append([]string{"->", stanza.Type}, stanza.Args...), " "))
		body := base64.RawStdEncoding.EncodeToString(stanza.Body)
		for len(body) >= stanzaColumns {
			header = fmt.Appendln(header, body[:stanzaColumns])
			body = body[stanzaColumns:]
		}
		header = fmt.Appendln(header, body)
	}
	header = append(header, "---"...)
	macKey, err := hkdf.Key(sha256.New, fileKey, nil, "header", sha256.Size)
	if err != nil {
		return nil, err
	}
	defer clear(macKey)
	mac := hmac.New(sha256.New, macKey)
	mac.Write(header)
	return fmt.Appendf(header, " %s\n", base64.RawStdEncoding.EncodeToString(mac.Sum(nil))), nil
}

// Copy writes the file in binary form: the current header, and the payload, which it does not authenticate.
func (f *File) Copy(dst io.Writer) error {
	binary, err := removeArmor(bufio.NewReaderSize(io.NewSectionReader(f.src, 0, f.src.Size()), 256<<10))
	if err != nil {
		return err
	}
	if _, err := io.CopyN(io.Discard, binary, f.payloadAt); err != nil {
		return err
	}
	if _, err := dst.Write(f.header); err != nil {
		return err
	}
	_, err = io.Copy(dst, binary)
	return err
}
