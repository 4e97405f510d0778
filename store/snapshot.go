package store

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	"meridian/store/storepb"
)

// A snapshot has the format
//
//	"MERISNP1" || u64(database length) || database || u32(trailer length) || trailer || checksum
//
// The database is a bbolt file, the trailer is a storepb.SnapshotTrailer, and the checksum is the SHA-256 of all
// preceding bytes.
const (
	snapshotMagic   = "MERISNP1"
	maxTrailerBytes = 4096
)

// Persist writes the state as a snapshot to w.
func (v *View) Persist(w io.Writer) error {
	sum := sha256.New()
	out := io.MultiWriter(w, sum)
	size := v.tx.Size()
	if _, err := out.Write(binary.BigEndian.AppendUint64([]byte(snapshotMagic), uint64(size))); err != nil {
		return fmt.Errorf("store: snapshot: %w", err)
	}
	n, err := v.tx.WriteTo(out)
	if err != nil {
		return fmt.Errorf("store: snapshot: %w", err)
	}
	if n != size {
		return fmt.Errorf("store: snapshot: wrote %d bytes of %d", n, size)
	}
	trailer, err := encode(v.trailer(size))
	if err != nil {
		return err
	}
	if _, err := out.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(trailer))), trailer...)); err != nil {
		return fmt.Errorf("store: snapshot: %w", err)
	}
	if _, err := w.Write(sum.Sum(nil)); err != nil {
		return fmt.Errorf("store: snapshot: %w", err)
	}
	return nil
}

// trailer returns the snapshot trailer that describes the view's state. size is the length of the database.
func (v *View) trailer(size int64) *storepb.SnapshotTrailer {
	t := &storepb.SnapshotTrailer{
		AppliedIndex:  v.state.AppliedIndex,
		AppliedTerm:   v.state.AppliedTerm,
		StateHash:     v.state.StateHash,
		DatabaseBytes: uint64(size),
	}
	if r, ok := v.Region(); ok {
		t.ClusterId = r.ClusterID
		t.DataEpoch = r.DataEpoch
		t.FeatureLevel = r.FeatureLevel
	}
	return t
}

// readSnapshot copies a snapshot's database to w, verifies the snapshot's framing and checksum, and returns the
// trailer. It returns ErrSnapshot for an incomplete or modified snapshot, and wraps the errors of r and w.
func readSnapshot(r io.Reader, w io.Writer) (*storepb.SnapshotTrailer, error) {
	sum := sha256.New()
	in := io.TeeReader(r, sum)
	size, err := readHeader(in)
	if err != nil {
		return nil, err
	}
	if n, err := io.CopyN(w, in, int64(size)); errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w: ends after %d of %d bytes", ErrSnapshot, n, size)
	} else if err != nil {
		return nil, fmt.Errorf("store: snapshot: %w", err)
	}
	trailer, err := readTrailer(in)
	if err != nil {
		return nil, err
	}
	var want [sha256.Size]byte
	if err := readFull(r, want[:], "checksum"); err != nil {
		return nil, err
	}
	if [sha256.Size]byte(sum.Sum(nil)) != want {
		return nil, fmt.Errorf("%w: checksum mismatch", ErrSnapshot)
	}
	if n, err := io.ReadFull(r, make([]byte, 1)); n > 0 {
		return nil, fmt.Errorf("%w: unexpected data after the end", ErrSnapshot)
	} else if !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("store: snapshot: %w", err)
	}
	if trailer.DatabaseBytes != size {
		return nil, fmt.Errorf("%w: the trailer does not match the database", ErrSnapshot)
	}
	return trailer, nil
}

// snapshotHeaderBytes is the length of the magic and the database length, which precede the database.
const snapshotHeaderBytes = len(snapshotMagic) + 8

// readHeader reads a snapshot's header and returns the length of the database.
func readHeader(r io.Reader) (size uint64, err error) {
	header := make([]byte, snapshotHeaderBytes)
	if err := readFull(r, header, "header"); err != nil {
		return 0, err
	}
	if string(header[:len(snapshotMagic)]) != snapshotMagic {
		return 0, fmt.Errorf("%w: unknown format %q", ErrSnapshot, header[:len(snapshotMagic)])
	}
	size = binary.BigEndian.Uint64(header[len(snapshotMagic):])
	if size > 1<<62 {
		return 0, fmt.Errorf("%w: database of %d bytes", ErrSnapshot, size)
	}
	return size, nil
}

func readTrailer(r io.Reader) (*storepb.SnapshotTrailer, error) {
	var length [4]byte
	if err := readFull(r, length[:], "trailer"); err != nil {
		return nil, err
	}
	n := binary.BigEndian.Uint32(length[:])
	if n > maxTrailerBytes {
		return nil, fmt.Errorf("%w: trailer of %d bytes", ErrSnapshot, n)
	}
	encoded := make([]byte, n)
	if err := readFull(r, encoded, "trailer"); err != nil {
		return nil, err
	}
	trailer := new(storepb.SnapshotTrailer)
	if err := proto.Unmarshal(encoded, trailer); err != nil {
		return nil, fmt.Errorf("%w: trailer: %v", ErrSnapshot, err)
	}
	return trailer, nil
}

// readFull fills b from r. If the stream ends early, it returns ErrSnapshot and names the truncated part.
func readFull(r io.Reader, b []byte, what string) error {
	switch _, err := io.ReadFull(r, b); {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: truncated in its %s", ErrSnapshot, what)
	case err != nil:
		return fmt.Errorf("store: snapshot: %w", err)
	}
	return nil
}

// SnapshotIndex returns the index of the last entry that a snapshot includes. It reads only the header and the trailer,
// and does not verify the content; [Store.Restore] does that.
func SnapshotIndex(r io.ReaderAt) (uint64, error) {
	size, err := readHeader(io.NewSectionReader(r, 0, int64(snapshotHeaderBytes)))
	if err != nil {
		return 0, err
	}
	trailer, err := readTrailer(io.NewSectionReader(r, int64(snapshotHeaderBytes)+int64(size), 4+maxTrailerBytes))
	if err != nil {
		return 0, err
	}
	return trailer.AppliedIndex, nil
}
