package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"

	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
)

// The format of a backup is
//
//	"MERIBAK1" || u32(length of the manifest) || manifest as JSON || SUM ||
//	dump of the state || the keyring's fingerprint of SUM || SUM
//
// where each SUM is the SHA-256 of all preceding bytes. The sums let any reader detect corruption. The fingerprint lets
// a reader with the root key detect forgery.
const (
	magicStem        = "MERIBAK"
	magic            = magicStem + "1"
	maxManifestBytes = 1 << 20
	bufferBytes      = 64 << 10
)

// InvalidFileError describes a problem with the content of a file. The text is a predicate, such as "is damaged", to
// which [WithFileName] adds the subject.
type InvalidFileError string

func (f InvalidFileError) Error() string { return string(f) }

const (
	errNotBackup InvalidFileError = "is not a Meridian backup; if it is compressed or encrypted, " +
		"decompress or decrypt it first"
	errForged InvalidFileError = "was modified after the region wrote it: use another copy"
)

// WithFileName prefixes an [InvalidFileError] with the name of the file. It returns other errors unchanged.
func WithFileName(name string, err error) error {
	if invalid, ok := err.(InvalidFileError); ok {
		return fmt.Errorf("%s %w", name, invalid)
	}
	return err
}

// Write writes the backup of a view.
func Write(w io.Writer, m *Manifest, v *store.View, ring keys.Ring) error {
	manifest, err := json.Marshal(m)
	if err != nil {
		return err
	}
	sum := sha256.New()
	out := bufio.NewWriterSize(io.MultiWriter(w, sum), bufferBytes)
	write := func(b []byte) error {
		_, _ = out.Write(b) // Flush returns the first error
		return out.Flush()
	}
	withSum := func(b []byte) error { return cmp.Or(write(b), write(sum.Sum(nil))) }
	header := binary.BigEndian.AppendUint32([]byte(magic), uint32(len(manifest)))
	if err := withSum(append(header, manifest...)); err != nil {
		return err
	}
	if err := cmp.Or(v.Dump(out), out.Flush()); err != nil {
		return err
	}
	fingerprint, err := ring.Fingerprint(m.binding("trailer"), sum.Sum(nil))
	if err != nil {
		return err
	}
	return withSum(fingerprint)
}

// Reader reads a backup as a stream and verifies its checksums. Its errors are an [InvalidFileError] or an
// [*AbortError], or come from the source.
type Reader struct {
	Manifest
	ring keys.Ring // if nil, the trailer's fingerprint is not verified
	in   *hashingReader
	tail *tailReader
	dump store.DumpReader
}

// hashingReader hashes and counts the bytes that are read through it. It fails once ctx is done.
type hashingReader struct {
	ctx   context.Context
	from  *bufio.Reader
	sum   hash.Hash
	bytes int64
}

func (s *hashingReader) Read(b []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := s.from.Read(b)
	s.sum.Write(b[:n])
	s.bytes += int64(n)
	return n, err
}

// NewReader reads the start of a backup, up to and including the manifest. It rejects a backup whose feature level is
// too new for this build. The Reader verifies checksums only; [Check] also authenticates the backup.
func NewReader(ctx context.Context, from io.Reader) (*Reader, error) {
	r := &Reader{tail: &tailReader{from: from}}
	r.in = &hashingReader{ctx: ctx, from: bufio.NewReaderSize(r.tail, bufferBytes), sum: sha256.New()}
	r.dump.From = r.in
	if err := r.readHeader(); err != nil {
		return nil, r.explain(err)
	}
	return r, nil
}

// readHeader verifies the magic, and reads the manifest.
func (r *Reader) readHeader() error {
	header, err := r.read(len(magic) + 4)
	prefix := string(header[:min(len(header), len(magicStem))])
	switch {
	case !strings.HasPrefix(magicStem, prefix):
		return errNotBackup
	case err != nil:
		return err
	case string(header[:len(magic)]) != magic:
		return InvalidFileError(fmt.Sprintf(
			"is corrupt, or has a format that needs a newer build (%q)", header[:len(magic)]))
	}
	return r.readManifest(binary.BigEndian.Uint32(header[len(magic):]))
}

// explain replaces a failure with the node's reason if the node has aborted the backup.
func (r *Reader) explain(err error) error {
	if err == nil || err == io.EOF || r.in.ctx.Err() != nil {
		return err
	}
	return r.tail.explain(err)
}

// readManifest reads a manifest of size bytes into r.Manifest and verifies the checksum. It rejects a manifest that is
// too long or invalid, or whose feature level is above that of this build.
func (r *Reader) readManifest(size uint32) error {
	if size > maxManifestBytes {
		return r.corruptError("its manifest is too long")
	}
	text, err := r.read(int(size))
	if err == nil {
		err = r.verifyChecksum()
	}
	switch {
	case err != nil:
		return err
	case json.Unmarshal(text, &r.Manifest) != nil || !crypto.ValidRegion(r.Region):
		return errForged
	case r.FeatureLevel > store.FeatureLevel:
		return r.tooNewError()
	}
	if _, err := hex.DecodeString(r.ClusterID); err != nil {
		return errForged
	}
	return nil
}

// Bytes returns the number of bytes read so far.
func (r *Reader) Bytes() int64 { return r.in.bytes }

// Next returns the next record. It returns io.EOF only after the trailer has shown that the backup is complete.
func (r *Reader) Next() (store.Record, error) {
	record, err := r.dump.Next()
	switch {
	case err == nil:
	case err == io.EOF:
		err = r.readTrailer()
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = r.truncatedError()
	case errors.Is(err, store.ErrFeatureLevel):
		err = r.tooNewError()
	case errors.Is(err, store.ErrCorrupt):
		err = r.corruptError(strings.TrimPrefix(err.Error(), store.ErrCorrupt.Error()+": "))
	}
	return record, r.explain(err)
}

// Each calls f with each remaining record, and stops at the first error.
func (r *Reader) Each(f func(store.Record) error) error {
	for {
		record, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = f(record)
		}
		if err != nil {
			return err
		}
	}
}

// readTrailer verifies the final checksum and, if r has a keyring, the fingerprint. It returns io.EOF if they are valid
// and nothing follows them.
func (r *Reader) readTrailer() error {
	sum := r.in.sum.Sum(nil)
	fingerprint, err := r.read(crypto.FingerprintBytes)
	if err == nil {
		err = r.verifyChecksum()
	}
	if err == nil && r.ring != nil {
		err = verifyFingerprint(r.ring, r.binding("trailer"), fingerprint, sum)
	}
	if err != nil {
		return err
	}
	_, err = r.in.from.Peek(1)
	if err == nil {
		return r.corruptError("there is extra data after its end")
	}
	return err
}

// verifyFingerprint returns errForged unless fingerprint is the keyring's fingerprint of sum.
func verifyFingerprint(ring keys.Ring, b crypto.Binding, fingerprint, sum []byte) error {
	same, err := ring.SameMaterial(b, fingerprint, sum)
	if errors.Is(err, crypto.ErrFingerprint) || err == nil && !same {
		return errForged
	}
	return err
}

// verifyChecksum reads a SUM and compares it with the hash of all preceding bytes.
func (r *Reader) verifyChecksum() error {
	want := r.in.sum.Sum(nil)
	got, err := r.read(len(want))
	if err == nil && !bytes.Equal(got, want) {
		return r.corruptError("a checksum does not match")
	}
	return err
}

// read reads exactly size bytes. If the backup ends before that, it returns the bytes that it got and an error.
func (r *Reader) read(size int) ([]byte, error) {
	b := make([]byte, size)
	n, err := io.ReadFull(r.in, b)
	if err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF) {
		err = r.truncatedError()
	}
	return b[:n], err
}

const corruptAdvice = "use another copy or an earlier backup"

func (r *Reader) truncatedError() error {
	return InvalidFileError(fmt.Sprintf("is truncated or corrupt: it ends after %d bytes, before its trailer; %s",
		r.Bytes(), corruptAdvice))
}

func (r *Reader) corruptError(detail string) error {
	return InvalidFileError(fmt.Sprintf("is corrupt before byte %d: %s; %s", r.Bytes(), detail, corruptAdvice))
}

func (r *Reader) tooNewError() error {
	return InvalidFileError(fmt.Sprintf(
		"has feature level %d, but this build supports only up to %d: use build %s, which created it, or a newer build",
		r.FeatureLevel, store.FeatureLevel, r.Build))
}

// Stream is a backup that a node is writing, with the keyring of the backup's own state. That keyring verifies the
// backup even if the region's keyring has been rotated meanwhile.
type Stream struct {
	io.ReadCloser
	Keyring *keys.Keyring
}

// Close ends the stream and wipes the keyring.
func (s *Stream) Close() error {
	defer s.Keyring.Close()
	return s.ReadCloser.Close()
}
