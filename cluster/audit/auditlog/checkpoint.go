package auditlog

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/sumdb/note"
	"golang.org/x/mod/sumdb/tlog"

	"meridian/store/textfile"
)

// Checkpoint is a signed statement of a stream's hash at one record. It is a signed note (c2sp.org/signed-note):
//
//	CHAIN/uses
//	1234
//	BASE64 OF THE HASH
//	time 2026-12-25T22:00:05.000000Z
//	key cn-hangzhou+1a2b3c4d+BASE64
//	news 1231
//	members hz-1 hz-2 hz-3
//
//	— cn-hangzhou BASE64
//
// A removal is a checkpoint which states that all records up to its own were deleted. Its note has the lines
// "removed REASON" and "until TIME" in place of "news" and "members".
type Checkpoint struct {
	Stream     Stream
	LastRecord uint64    // number of the last record covered
	Hash       Hash      // hash of the group that ends with that record
	Time       time.Time // when the checkpoint was signed
	Key        string    // public key of the signer; the region's key, unless the checkpoint is forged

	// LastSubstantive is the number of the last record that is not merely a logged checkpoint. A checkpoint is logged
	// only if this number has advanced. Otherwise each logged checkpoint would cause another, forever.
	LastSubstantive uint64
	Members         []string // ids of the region's members at the time of signing

	RemovalReason string    // why the records were deleted; empty unless this is a removal
	Until         time.Time // for a removal, the time of the last deleted record

	Note string // the complete signed note
}

// Reasons for a removal: the configured retention, or a lack of disk space.
const (
	RemovedByKeep   = "keep"
	RemovedDiskFull = "disk full"
)

// ErrInvalidCheckpoint is returned for a checkpoint that is malformed or whose signature is invalid.
var ErrInvalidCheckpoint = errors.New("not a signed checkpoint")

// MaxCheckpointsBytes is the maximum size of a file of checkpoints.
const MaxCheckpointsBytes = 16 << 20

// SigningKey is the Ed25519 key that signs a region's checkpoints.
type SigningKey struct {
	note.Verifier
	public  string
	private ed25519.PrivateKey
}

// NewSigningKey derives a region's signing key from a secret seed. It panics unless the seed has 32 bytes.
func NewSigningKey(region string, seed []byte) (*SigningKey, error) {
	k := &SigningKey{private: ed25519.NewKeyFromSeed(seed)}
	var err error
	k.public, err = note.NewEd25519VerifierKey(region, k.private.Public().(ed25519.PublicKey))
	if err == nil {
		k.Verifier, err = note.NewVerifier(k.public)
	}
	return k, err
}

// Public returns the public key in the form that [Checkpoint.Key] uses.
func (k *SigningKey) Public() string { return k.public }

// Sign implements note.Signer.
func (k *SigningKey) Sign(message []byte) ([]byte, error) {
	return ed25519.Sign(k.private, message), nil
}

// SignCheckpoint signs c and returns it with Key and Note set.
func (k *SigningKey) SignCheckpoint(c Checkpoint) (Checkpoint, error) {
	c.Key = k.public
	signed, err := note.Sign(&note.Note{Text: c.noteText()}, k)
	c.Note = string(signed)
	return c, err
}

// noteText returns the part of the note that the signature covers.
func (c *Checkpoint) noteText() string {
	text := fmt.Sprintf("%s\n%d\n%s\ntime %s\nkey %s\n",
		c.Stream, c.LastRecord, c.Hash, c.Time.UTC().Format(TimeLayout), c.Key)
	if c.RemovalReason != "" {
		return text + fmt.Sprintf("removed %s\nuntil %s\n", c.RemovalReason, c.Until.UTC().Format(TimeLayout))
	}
	return text + fmt.Sprintf("news %d\n%s\n", c.LastSubstantive, strings.Join(append([]string{"members"}, c.Members...), " "))
}

// ParseCheckpoint parses a signed note and verifies its signature with the public key that the note itself names. The
// caller must check that this key is the region's.
func ParseCheckpoint(signed string) (Checkpoint, error) {
	text, _, _ := strings.Cut(signed, "\n\n")
	lines := strings.Split(text, "\n")
	if len(lines) < 3 {
		return Checkpoint{}, ErrInvalidCheckpoint
	}
	fields := map[string]string{}
	for _, line := range lines[3:] {
		name, value, _ := strings.Cut(line, " ")
		fields[name] = value
	}
	c := Checkpoint{
		Key:           fields["key"],
		Members:       strings.Fields(fields["members"]),
		RemovalReason: fields["removed"],
		Note:          signed,
	}
	var ok bool
	var errs [5]error
	c.Stream, ok = ParseStream(lines[0])
	c.LastRecord, errs[0] = strconv.ParseUint(lines[1], 10, 63)
	c.Hash, errs[1] = tlog.ParseHash(lines[2])
	c.Time, errs[2] = time.Parse(TimeLayout, fields["time"])
	if c.RemovalReason == "" {
		c.LastSubstantive, errs[3] = strconv.ParseUint(fields["news"], 10, 63)
	} else {
		c.Until, errs[3] = time.Parse(TimeLayout, fields["until"])
	}
	verifier, err := note.NewVerifier(c.Key)
	if !ok || c.LastRecord == 0 || cmp.Or(err, cmp.Or(errs[:]...)) != nil {
		return Checkpoint{}, ErrInvalidCheckpoint
	}
	opened, err := note.Open([]byte(signed), note.VerifierList(verifier))
	if err != nil || opened.Text != text+"\n" {
		return Checkpoint{}, fmt.Errorf("%w: the signature of %s is invalid",
			ErrInvalidCheckpoint, RecordID(c.Stream, c.LastRecord))
	}
	return c, nil
}

// ParseCheckpoints parses a file of concatenated notes. It tolerates the changes to encoding and line endings that
// editors and mail programs make. With an error, it also returns the checkpoints that precede the invalid note.
func ParseCheckpoints(file []byte) (all []Checkpoint, err error) {
	text, err := textfile.Normalize(file)
	if err != nil {
		return nil, fmt.Errorf("the file %w", err)
	}
	var signed strings.Builder
	for line := range bytes.Lines(text) {
		line = bytes.TrimSuffix(line, []byte("\n"))
		if len(line) == 0 && signed.Len() == 0 {
			continue
		}
		signed.Write(line)
		signed.WriteByte('\n')
		if bytes.HasPrefix(line, []byte("— ")) {
			c, err := ParseCheckpoint(signed.String())
			if err != nil {
				return all, err
			}
			all = append(all, c)
			signed.Reset()
		}
	}
	if signed.Len() > 0 {
		return all, fmt.Errorf("%w: the file ends without a signature", ErrInvalidCheckpoint)
	}
	return all, nil
}

// FormatCheckpoints returns the notes, sorted, as a file that [ParseCheckpoints] can read.
func FormatCheckpoints(all []Checkpoint) []byte {
	notes := make([]string, len(all))
	for i := range all {
		notes[i] = all[i].Note
	}
	slices.Sort(notes)
	return []byte(strings.Join(notes, "\n"))
}

// SignedNote returns the note of the checkpoint or removal that a record body carries, without verifying it. ok is
// false for other events.
func (f Fields) SignedNote() (signed string, ok bool) {
	if !f.IsEvent(EventCheckpoint) && !f.IsEvent(EventFollows) && !f.IsEvent(EventRemoved) {
		return "", false
	}
	var fields struct{ Note string }
	err := f.Decode(&fields)
	return fields.Note, err == nil
}
