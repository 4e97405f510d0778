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

// Checkpoint says, signed, what the hash of a stream was at a line. It is a signed note (c2sp.org/signed-note):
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
// A removal has the lines "removed WHY" and "until TIME" in place of the last two.
type Checkpoint struct {
	Stream Stream
	Lines  uint64
	Hash   Hash
	Time   time.Time // of signing
	Key    string    // that has signed it: the region's, unless somebody has made up another

	// News is the last line that holds no checkpoint. A checkpoint gets a line only if that has moved on, or they would never end.
	News    uint64
	Members []string // of the region

	Removed string    // why the lines up to here are gone; empty: it is no removal
	Until   time.Time // of the last of them

	Note string // all of this as it was signed
}

// Why lines are removed.
const (
	RemovedByKeep   = "keep"
	RemovedDiskFull = "disk full"
)

// ErrCheckpoint says that a text is none, or was changed.
var ErrCheckpoint = errors.New("not a signed checkpoint")

// MaxCheckpointsBytes bounds a file of checkpoints.
const MaxCheckpointsBytes = 16 << 20

// Key signs the checkpoints of a region.
type Key struct {
	note.Verifier
	public  string
	private ed25519.PrivateKey
}

// NewKey makes the key that follows from 32 secret bytes.
func NewKey(region string, seed []byte) (*Key, error) {
	k := &Key{private: ed25519.NewKeyFromSeed(seed)}
	var err error
	k.public, err = note.NewEd25519VerifierKey(region, k.private.Public().(ed25519.PublicKey))
	if err == nil {
		k.Verifier, err = note.NewVerifier(k.public)
	}
	return k, err
}

// Public is what [Checkpoint.Key] has.
func (k *Key) Public() string { return k.public }

// Sign implements note.Signer.
func (k *Key) Sign(message []byte) ([]byte, error) { return ed25519.Sign(k.private, message), nil }

// Signed returns a checkpoint with its key and note.
func (k *Key) Signed(c Checkpoint) (Checkpoint, error) {
	c.Key = k.public
	signed, err := note.Sign(&note.Note{Text: c.text()}, k)
	c.Note = string(signed)
	return c, err
}

func (c *Checkpoint) text() string {
	text := fmt.Sprintf("%s\n%d\n%s\ntime %s\nkey %s\n", c.Stream, c.Lines, c.Hash, c.Time.UTC().Format(TimeLayout), c.Key)
	if c.Removed != "" {
		return text + fmt.Sprintf("removed %s\nuntil %s\n", c.Removed, c.Until.UTC().Format(TimeLayout))
	}
	return text + fmt.Sprintf("news %d\n%s\n", c.News, strings.Join(append([]string{"members"}, c.Members...), " "))
}

// ParseCheckpoint reads a note that the key has signed which it names. Whether that is the right key is for the caller to judge.
func ParseCheckpoint(signed string) (Checkpoint, error) {
	text, _, _ := strings.Cut(signed, "\n\n")
	lines := strings.Split(text, "\n")
	if len(lines) < 3 {
		return Checkpoint{}, ErrCheckpoint
	}
	named := map[string]string{}
	for _, line := range lines[3:] {
		name, value, _ := strings.Cut(line, " ")
		named[name] = value
	}
	c := Checkpoint{Key: named["key"], Members: strings.Fields(named["members"]), Removed: named["removed"], Note: signed}
	var ok bool
	var errs [5]error
	c.Stream, ok = ParseStream(lines[0])
	c.Lines, errs[0] = strconv.ParseUint(lines[1], 10, 63)
	c.Hash, errs[1] = tlog.ParseHash(lines[2])
	c.Time, errs[2] = time.Parse(TimeLayout, named["time"])
	if c.Removed == "" {
		c.News, errs[3] = strconv.ParseUint(named["news"], 10, 63)
	} else {
		c.Until, errs[3] = time.Parse(TimeLayout, named["until"])
	}
	verifier, err := note.NewVerifier(c.Key)
	if !ok || c.Lines == 0 || cmp.Or(err, cmp.Or(errs[:]...)) != nil {
		return Checkpoint{}, ErrCheckpoint
	}
	if opened, err := note.Open([]byte(signed), note.VerifierList(verifier)); err != nil || opened.Text != text+"\n" {
		return Checkpoint{}, fmt.Errorf("%w: the signature of %s does not hold", ErrCheckpoint, ID(c.Stream, c.Lines))
	}
	return c, nil
}

// ParseCheckpoints reads notes that stand one behind the other, also as an editor or a mail has left them.
func ParseCheckpoints(file []byte) (all []Checkpoint, err error) {
	text, err := textfile.Normalize(file)
	if err != nil {
		return nil, fmt.Errorf("it %w", err)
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
		return all, fmt.Errorf("%w: it ends without a signature", ErrCheckpoint)
	}
	return all, nil
}

// FormatCheckpoints is the file that ParseCheckpoints reads, in the order of the notes.
func FormatCheckpoints(all []Checkpoint) []byte {
	notes := make([]string, len(all))
	for i := range all {
		notes[i] = all[i].Note
	}
	slices.Sort(notes)
	return []byte(strings.Join(notes, "\n"))
}

// Note returns the checkpoint or removal that a line holds, as it was signed.
func (m Members) Note() (signed string, ok bool) {
	if !m.Is(EventCheckpoint) && !m.Is(EventFollows) && !m.Is(EventRemoved) {
		return "", false
	}
	var line struct{ Note string }
	err := m.Decode(&line)
	return line.Note, err == nil
}
