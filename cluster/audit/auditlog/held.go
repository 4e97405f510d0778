package auditlog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"meridian/store/durable"
)

// heldAs is the place of a checkpoint, which a later one takes.
type heldAs struct {
	stream  Stream
	removal bool
}

// ErrSealed says that the region's key is not there yet.
var ErrSealed = errors.New("the audit trail has no key while the node is sealed")

// load takes the checkpoints of the chain's file. What is lost of them, lines and other nodes have.
func (t *Trail) load() {
	all, err := ReadCheckpoints(filepath.Join(t.cfg.Dir, t.chain))
	t.saved = err == nil
	if !t.saved {
		t.cfg.Logger.Warn("The last checkpoints of the audit trail can't be read.", "event", "audit_checkpoints_lost", "error", err.Error())
	}
	for _, c := range all {
		t.held[heldAs{c.Stream, c.Removed != ""}] = c
	}
}

func (t *Trail) save() error {
	if t.saved {
		return nil
	}
	text := FormatCheckpoints(slices.Collect(maps.Values(t.held)))
	err := t.cfg.Watched("audit trail: checkpoints", func() error {
		return durable.WriteFile(filepath.Join(t.cfg.Dir, t.chain, CheckpointsFile), text, 0o600)
	})
	t.saved = err == nil
	return err
}

// Checkpoint syncs what was written, and signs that if it is new.
func (t *Trail) Checkpoint() (err error) {
	var streams [len(Kinds)]Stream
	var ends [len(Kinds)]mark
	var errs [len(Kinds)]error
	for i, kind := range Kinds {
		streams[i], ends[i], errs[i] = t.writer(kind).sync()
	}
	key := t.cfg.Key()
	t.mu.Lock()
	defer t.mu.Unlock()
	var news []Checkpoint
	for i, end := range ends {
		if key == nil || errs[i] != nil || end.lines <= t.held[heldAs{streams[i], false}].Lines {
			continue
		}
		c, err := key.Signed(Checkpoint{Stream: streams[i], Lines: end.lines, Hash: end.hash, News: end.news, Time: t.cfg.Now(), Members: t.cfg.Members()})
		errs[i] = err
		if err == nil && t.hold(c) {
			news = append(news, c)
		}
	}
	err = t.save() // first: the file never lacks what a line has
	for _, c := range news {
		t.note(c)
	}
	return errors.Join(append(errs[:], err)...)
}

// hold keeps a checkpoint unless a later one is held, and reports whether it deserves a line.
func (t *Trail) hold(c Checkpoint) (news bool) {
	as := heldAs{c.Stream, c.Removed != ""}
	before := t.held[as]
	if c.Lines <= before.Lines {
		return false
	}
	t.held[as], t.saved = c, false
	return c.News > before.News
}

// note gives a checkpoint its line: in the stream of its own kind, so that those of uses push no change out.
func (t *Trail) note(c Checkpoint) {
	if t.ended(c.Stream.Chain) {
		t.owe(Changes, Members{}.Event(EventFollows).Text("note", c.Note), owed)
	} else {
		t.owe(c.Stream.Kind, Members{}.Event(EventCheckpoint).Text("note", c.Note), quiet)
	}
}

// ended reports whether a chain is a former one of this node, or that of a node that is no member.
func (t *Trail) ended(chain string) bool {
	node := NodeOf(chain)
	return chain != t.chain && (node == t.cfg.Node || !slices.Contains(t.cfg.Members(), node))
}

// Held returns the last checkpoint of each stream that the node knows of, its own too.
func (t *Trail) Held() []Checkpoint {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.checkpoints()
}

func (t *Trail) checkpoints() (all []Checkpoint) {
	for as, c := range t.held {
		if !as.removal {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b Checkpoint) int { return cmp.Compare(a.Note, b.Note) })
	return all
}

// Hold keeps checkpoints that another node has sent. If the node's own chain does not have what one of them says, a new one begins.
func (t *Trail) Hold(all []Checkpoint) error {
	key := t.cfg.Key()
	if key == nil {
		return ErrSealed
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range all {
		if c.Key != key.Public() || c.Removed != "" {
			return fmt.Errorf("%w of this region: %s", ErrCheckpoint, ID(c.Stream, c.Lines))
		}
		if c.Stream.Chain == t.chain {
			if err := t.compare(c); err != nil {
				return err
			}
		} else if t.hold(c) {
			t.note(c)
		}
	}
	return nil
}

// compare begins a new chain unless this one has a checkpoint's line.
func (t *Trail) compare(c Checkpoint) error {
	if own := t.held[heldAs{c.Stream, false}]; c.Hash == own.Hash || c.Lines <= t.held[heldAs{c.Stream, true}].Lines {
		return nil
	}
	if l, err := lineAt(filepath.Join(t.cfg.Dir, t.chain), c.Stream.Kind, c.Lines); err != nil || l.Hash == c.Hash {
		return err
	}
	if f := cmp.Or(t.changes.failure.Load(), t.uses.failure.Load()); f != nil {
		return f
	}
	t.cfg.Logger.Error("Another node holds a checkpoint of lines that this one has lost. A new chain of the audit trail begins.",
		"event", "audit_behind", "line", ID(c.Stream, c.Lines))
	t.held[heldAs{c.Stream, false}] = c
	return t.begin(BeganBehind)
}

// lineAt returns a line; none if it is not there.
func lineAt(chainDir string, kind Kind, number uint64) (Line, error) {
	files, err := Files(chainDir, kind)
	files = slices.DeleteFunc(files, func(f File) bool { return f.First > number })
	if err != nil || len(files) == 0 {
		return Line{}, err
	}
	text, err := files[len(files)-1].Read()
	for raw := range bytes.Lines(text) {
		if l, err := ParseLine(raw); err == nil && l.Number == number {
			return l, nil
		}
	}
	return Line{}, err
}

// forget drops what is held of chains that have ended, are not here, and are older than changes are kept.
func (t *Trail) forget(now time.Time, here []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for as, c := range t.held {
		if now.Sub(c.Time) > t.cfg.KeepChanges && !slices.Contains(here, c.Stream.Chain) && t.replaced(c.Stream.Chain) {
			delete(t.held, as)
			t.saved = false
		}
	}
}

// replaced reports whether a chain has ended, or its node has a later one.
func (t *Trail) replaced(chain string) bool {
	for as := range t.held {
		if other := as.stream.Chain; NodeOf(other) == NodeOf(chain) && Begun(other).After(Begun(chain)) {
			return true
		}
	}
	return t.ended(chain)
}
