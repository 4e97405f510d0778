package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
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

// A backup is
//
//	"MERIBAK1" || u32(bytes of the manifest) || manifest as JSON || SUM || dump of the state || the keyring's fingerprint of SUM || SUM
//
// where each SUM is the SHA-256 of all before it. The sums tell damage to anybody, the fingerprint forgery to who has the root key.
const (
	magicStem        = "MERIBAK"
	magic            = magicStem + "1"
	maxManifestBytes = 1 << 20
	bufferBytes      = 64 << 10
)

// Flaw is what is wrong with the content of a file. Its text follows the file's name.
type Flaw string

func (f Flaw) Error() string { return string(f) }

const (
	errNoBackup Flaw = "is not a backup of Meridian; if it is compressed or encrypted, unpack it first"
	errForged   Flaw = "was changed after the region had written it: take another copy"
)

// Named puts the name of a file before a Flaw.
func Named(name string, err error) error {
	if flaw, ok := err.(Flaw); ok {
		return fmt.Errorf("%s %w", name, flaw)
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
		_, _ = out.Write(b) // Flush tells the first error
		return out.Flush()
	}
	withSum := func(b []byte) error { return cmp.Or(write(b), write(sum.Sum(nil))) }
	if err := withSum(append(binary.BigEndian.AppendUint32([]byte(magic), uint32(len(manifest))), manifest...)); err != nil {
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

// Reader reads a backup. Errors are a Flaw, or those of its source.
type Reader struct {
	Manifest
	ring keys.Ring // nil: the fingerprint is not looked at
	in   *summing
	dump store.DumpReader
}

// summing adds up what is read through it, until ctx ends.
type summing struct {
	ctx   context.Context
	from  *bufio.Reader
	sum   hash.Hash
	bytes int64
}

func (s *summing) Read(b []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := s.from.Read(b)
	s.sum.Write(b[:n])
	s.bytes += int64(n)
	return n, err
}

// NewReader reads as far as the manifest.
func NewReader(ctx context.Context, from io.Reader) (*Reader, error) {
	r := &Reader{in: &summing{ctx: ctx, from: bufio.NewReaderSize(from, bufferBytes), sum: sha256.New()}}
	r.dump.From = r.in
	head, err := r.read(len(magic) + 4)
	switch begins := string(head[:min(len(head), len(magicStem))]); {
	case !strings.HasPrefix(magicStem, begins):
		return nil, errNoBackup
	case err != nil:
		return nil, err
	case string(head[:len(magic)]) != magic:
		return nil, Flaw(fmt.Sprintf("is damaged, or of a format that takes a newer build (%q)", head[:len(magic)]))
	}
	if err := r.readManifest(binary.BigEndian.Uint32(head[len(magic):])); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *Reader) readManifest(size uint32) error {
	if size > maxManifestBytes {
		return r.damaged("its manifest is too long")
	}
	text, err := r.read(int(size))
	if err == nil {
		err = r.readSum()
	}
	switch {
	case err != nil:
		return err
	case json.Unmarshal(text, &r.Manifest) != nil || !crypto.ValidRegion(r.Region):
		return errForged
	case r.FeatureLevel > store.FeatureLevel:
		return r.tooNew()
	}
	return nil
}

// Bytes is how many have been read.
func (r *Reader) Bytes() int64 { return r.in.bytes }

// Next returns the next record, and io.EOF when the backup has proved to be whole.
func (r *Reader) Next() (store.Record, error) {
	record, err := r.dump.Next()
	switch {
	case err == nil:
	case err == io.EOF:
		err = r.readTrailer()
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = r.cutShort()
	case errors.Is(err, store.ErrFeatureLevel):
		err = r.tooNew()
	case errors.Is(err, store.ErrDamaged):
		err = r.damaged(strings.TrimPrefix(err.Error(), store.ErrDamaged.Error()+": "))
	}
	return record, err
}

// Each calls f with each record that is left.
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

func (r *Reader) readTrailer() error {
	sum := r.in.sum.Sum(nil)
	fingerprint, err := r.read(crypto.FingerprintBytes)
	if err == nil {
		err = r.readSum()
	}
	if err == nil && r.ring != nil {
		err = authentic(r.ring, r.binding("trailer"), fingerprint, sum)
	}
	if err != nil {
		return err
	}
	_, err = r.in.from.Peek(1)
	if err == nil {
		return r.damaged("it goes on after its end")
	}
	return err
}

func authentic(ring keys.Ring, b crypto.Binding, fingerprint, sum []byte) error {
	same, err := ring.SameMaterial(b, fingerprint, sum)
	if errors.Is(err, crypto.ErrFingerprint) || err == nil && !same {
		return errForged
	}
	return err
}

func (r *Reader) readSum() error {
	want := r.in.sum.Sum(nil)
	got, err := r.read(len(want))
	if err == nil && !bytes.Equal(got, want) {
		return r.damaged("a checksum is wrong")
	}
	return err
}

func (r *Reader) read(size int) ([]byte, error) {
	b := make([]byte, size)
	n, err := io.ReadFull(r.in, b)
	if err == io.EOF || errors.Is(err, io.ErrUnexpectedEOF) {
		err = r.cutShort()
	}
	return b[:n], err
}

const takeAnother = "take another copy, or an earlier backup"

func (r *Reader) cutShort() error {
	return Flaw(fmt.Sprintf("is cut short or damaged: it ends after %d bytes, before its trailer; %s", r.Bytes(), takeAnother))
}

func (r *Reader) damaged(how string) error {
	return Flaw(fmt.Sprintf("is damaged before byte %d: %s; %s", r.Bytes(), how, takeAnother))
}

func (r *Reader) tooNew() error {
	return Flaw(fmt.Sprintf("has feature level %d, and this build knows %d: take build %s, which made it, or a newer one", r.FeatureLevel, store.FeatureLevel, r.Build))
}
