package auditlog

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"meridian/cluster/disk"
	"meridian/store/durable"
)

// Why a chain begins.
const (
	BeganNew      = "new"       // there is none of this node and disk
	BeganDamaged  = "damaged"   // the last one lacks what it has signed
	BeganBehind   = "behind"    // it lacks what another node holds a checkpoint of: the disk has gone back
	BeganFileLost = "file lost" // another program removed, replaced or truncated an open file
)

// Why lines are lost.
const (
	LostPower = "power" // the host has started anew while the node ran
	LostTorn  = "torn"  // it has not, but the last write is not whole
)

// runningPrefix begins the name of a file that is there from Open to Close, and which ends in the run of the host. A name needs no
// room on a full disk.
const runningPrefix = "running-"

func (t *Trail) runningMarker() string { return filepath.Join(t.cfg.Dir, runningPrefix+t.cfg.Boot) }

// bootID is empty where the system does not tell.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

var errDamaged = errors.New("lines are damaged that were synced")

func (t *Trail) start() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	chains, err := Chains(t.cfg.Dir)
	if err != nil {
		return err
	}
	markers, err := t.markers()
	if err = errors.Join(err, t.spares.sweep()); err != nil {
		return err
	}
	why := BeganNew
	if len(chains) > 0 {
		t.chain = chains[len(chains)-1]
		t.load()
		rebooted := slices.ContainsFunc(markers, func(m string) bool { return m != t.runningMarker() || t.cfg.Boot == "" })
		why, err = t.resume(rebooted)
		if err != nil {
			return err
		}
	}
	if why != "" {
		if err := t.begin(why); err != nil {
			return err
		}
	}
	t.owe(Changes, Members{}.Event(EventStarted).Flag("after_crash", len(markers) > 0), owed)
	return t.markRunning(markers)
}

func (t *Trail) markers() (paths []string, err error) {
	entries, err := os.ReadDir(t.cfg.Dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), runningPrefix) {
			paths = append(paths, filepath.Join(t.cfg.Dir, e.Name()))
		}
	}
	return paths, err
}

func (t *Trail) markRunning(older []string) error {
	if err := os.WriteFile(t.runningMarker(), nil, 0o600); err != nil {
		return err
	}
	for _, path := range older {
		if path != t.runningMarker() {
			if err := os.Remove(path); err != nil {
				return err
			}
		}
	}
	return durable.SyncDir(t.cfg.Dir)
}

// resume goes on behind the last whole group of each stream, and returns why the chain ends there, if it does.
func (t *Trail) resume(rebooted bool) (why string, err error) {
	if node, incarnation, _ := splitChain(t.chain); node != t.cfg.Node || incarnation != hex.EncodeToString(t.cfg.Incarnation[:4]) {
		why = BeganNew
	}
	for _, kind := range Kinds {
		if err := t.resumeStream(Stream{t.chain, kind}, rebooted); errors.Is(err, errDamaged) {
			t.cfg.Logger.Error("The audit trail is damaged. It stays as it is, and a new chain begins.", "event", "audit_damaged", "error", err.Error())
			why = BeganDamaged
		} else if err != nil {
			return "", err
		}
	}
	return why, durable.Sweep(filepath.Join(t.cfg.Dir, t.chain))
}

// resumeStream changes nothing unless the stream has all that was signed.
func (t *Trail) resumeStream(s Stream, rebooted bool) error {
	tail := tail{stream: s}
	signed := t.held[heldAs{s, false}]
	if err := tail.find(filepath.Join(t.cfg.Dir, s.Chain)); err != nil {
		return err
	}
	if tail.end.lines < signed.Lines {
		return fmt.Errorf("%w: %s", errDamaged, ID(s, tail.end.lines+1))
	}
	tail.end.news = tail.end.lines
	if tail.end.lines == signed.Lines {
		tail.end.news = signed.News
	}
	if err := t.writer(s.Kind).resume(&tail); err != nil {
		return err
	}
	cause := LostTorn
	if rebooted {
		cause = LostPower
	}
	if rebooted || tail.torn {
		lost := Members{}.Event(EventLost).Text("cause", cause).Number("after", tail.end.lines).Time("since", tail.time)
		t.owe(s.Kind, lost.Number("seen", max(tail.seen, tail.end.lines)), owed)
	}
	return nil
}

// tail is how a stream ends.
type tail struct {
	stream Stream
	end    mark
	time   time.Time // of the last line
	files  []tailFile
	torn   bool   // something stands behind the last whole group
	seen   uint64 // the highest line there
}

// tailFile is one that is not packed.
type tailFile struct {
	File
	whole, size int64 // bytes of groups that count, and of all
}

// find reads from the last packed file on: those before were synced.
func (t *tail) find(dir string) error {
	files, err := Files(dir, t.stream.Kind)
	if err != nil {
		return err
	}
	files = Distinct(files)
	from := 0
	for i, f := range files {
		if f.Packed() {
			from = i
		}
	}
	for i, f := range files[from:] {
		text, err := f.Read()
		if errors.Is(err, ErrUnreadable) {
			return fmt.Errorf("%w: %w", errDamaged, err)
		} else if err != nil {
			return err
		}
		if i == 0 {
			t.end.lines = f.First - 1
		}
		whole := t.follow(text, i == 0 && f.First > 1)
		switch {
		case i == 0 && f.First > 1 && whole == 0, f.Packed() && t.torn:
			return fmt.Errorf("%w: %s", errDamaged, f.Path)
		case !f.Packed():
			t.files = append(t.files, tailFile{f, int64(whole), int64(len(text))})
		}
	}
	return nil
}

// follow goes through the groups of a file, and returns the bytes of those that continue the stream.
func (t *tail) follow(text []byte, hashUnknown bool) (whole int) {
	at := 0
	number := t.end.lines
	for raw := range bytes.Lines(text) {
		l, err := ParseLine(raw)
		t.seen = max(t.seen, l.Number)
		number++
		t.torn = t.torn || err != nil || l.Stream != t.stream || l.Number != number
		if !t.torn && l.Hashed > 0 {
			t.torn = !hashUnknown && GroupHash(t.end.hash, text[whole:at+l.Hashed]) != l.Hash
			if !t.torn {
				t.end = mark{lines: number, hash: l.Hash}
				t.time = l.Time
				whole = at + len(raw)
				hashUnknown = false
			}
		}
		at += len(raw)
	}
	t.torn = t.torn || whole < len(text)
	return whole
}

// resume takes the files of a tail over, without what does not count. That is overwritten: the room stays the file's.
func (w *writer) resume(t *tail) error {
	w.head, w.end, w.number, w.news = headOf(t.stream), t.end, t.end.lines, t.end.news
	for _, f := range t.files {
		if f.whole == 0 {
			if err := os.Remove(f.Path); err != nil {
				return err
			}
			continue
		}
		fd, err := os.OpenFile(f.Path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		w.leaveFile()
		w.file = &openFile{File: f.File, stream: t.stream, last: t.end.lines, fd: fd, size: f.whole}
		if _, err := fd.WriteAt(make([]byte, f.size-f.whole), f.whole); err != nil {
			return err
		}
	}
	return nil
}

// begin starts a new chain, which names the checkpoints that are held.
func (t *Trail) begin(why string) error {
	begun := t.cfg.Now()
	if last := Begun(t.chain); begun.UnixMilli() <= last.UnixMilli() {
		begun = last.Add(time.Millisecond)
	}
	chain := chainName(t.cfg.Node, t.cfg.Incarnation, begun)
	if err := os.Mkdir(filepath.Join(t.cfg.Dir, chain), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	t.chain = chain
	t.saved = false
	if err := errors.Join(t.save(), durable.SyncDir(t.cfg.Dir)); err != nil && !disk.IsFull(err) {
		return err
	}
	for _, kind := range Kinds {
		if err := t.writer(kind).begin(chain, Members{}.Event(EventBegan).Text("why", why)); err != nil {
			return err
		}
	}
	for _, c := range t.checkpoints() {
		t.note(c)
	}
	return nil
}
