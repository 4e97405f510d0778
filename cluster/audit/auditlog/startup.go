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

	"meridian/cluster/base/disk"
	"meridian/store/durable"
)

// Reasons for starting a chain: the "why" field of [EventBegan].
const (
	BeganNew      = "new"       // there is no chain of this node and disk
	BeganCorrupt  = "damaged"   // the last chain is corrupt, or lacks records that it has signed
	BeganBehind   = "behind"    // the disk was rolled back: it lacks records of another node's checkpoint
	BeganFileLost = "file lost" // another program removed, replaced or truncated an open file
)

// Causes of lost records: the "cause" field of [EventLost].
const (
	LostPower = "power" // the host rebooted while the node was running
	LostTorn  = "torn"  // the host did not reboot, but the last write is incomplete
)

// runningPrefix starts the name of the running marker, an empty file that exists from Open to Close. A marker that Open
// finds means a crash. The rest of the name is the host's boot id, which reveals a reboot. The id is in the name
// because a name needs no data block on a full disk.
const runningPrefix = "running-"

func (l *Log) runningMarker() string { return filepath.Join(l.cfg.Dir, runningPrefix+l.cfg.BootID) }

// bootID returns the kernel's id for this boot of the host, or "" if the system has none.
func bootID() string {
	id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(id))
}

var errCorrupt = errors.New("records that were synced to disk are corrupt")

// start resumes the newest chain or begins a new one, logs the "started" event, and creates the running marker.
func (l *Log) start() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	chains, err := ListChains(l.cfg.Dir)
	if err != nil {
		return err
	}
	markers, err := l.listRunningMarkers()
	if err = errors.Join(err, l.prealloc.removeTempFiles()); err != nil {
		return err
	}
	reason := BeganNew
	if len(chains) > 0 {
		l.chain = chains[len(chains)-1]
		l.loadCheckpoints()
		// Without a boot id, every crash has to be treated as a possible power loss.
		rebooted := slices.ContainsFunc(markers, func(marker string) bool {
			return marker != l.runningMarker() || l.cfg.BootID == ""
		})
		reason, err = l.resumeChain(rebooted)
		if err != nil {
			return err
		}
	}
	if reason != "" {
		if err := l.beginChain(reason); err != nil {
			return err
		}
	}
	l.writeInternal(Changes, Fields{}.Event(EventStarted).Flag("after_crash", len(markers) > 0), modeQueue)
	return l.markRunning(markers)
}

func (l *Log) listRunningMarkers() (paths []string, err error) {
	entries, err := os.ReadDir(l.cfg.Dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), runningPrefix) {
			paths = append(paths, filepath.Join(l.cfg.Dir, e.Name()))
		}
	}
	return paths, err
}

// markRunning creates the running marker of this boot, and removes the older markers.
func (l *Log) markRunning(older []string) error {
	if err := os.WriteFile(l.runningMarker(), nil, 0o600); err != nil {
		return err
	}
	for _, path := range older {
		if path != l.runningMarker() {
			if err := os.Remove(path); err != nil {
				return err
			}
		}
	}
	return durable.SyncDir(l.cfg.Dir)
}

// resumeChain positions both writers after the last complete group of the current chain. If the chain cannot be
// continued, it returns the reason for beginning a new one; otherwise the reason is empty.
func (l *Log) resumeChain(rebooted bool) (reason string, err error) {
	node, incarnation, _ := parseChainName(l.chain)
	if node != l.cfg.Node || incarnation != hex.EncodeToString(l.cfg.Incarnation[:4]) {
		reason = BeganNew
	}
	for _, kind := range Kinds {
		if err := l.resumeStream(Stream{l.chain, kind}, rebooted); errors.Is(err, errCorrupt) {
			l.cfg.Logger.Error("The audit log is corrupt. Leaving it unchanged and starting a new audit chain.",
				"event", "audit_damaged", "error", err.Error())
			reason = BeganCorrupt
		} else if err != nil {
			return "", err
		}
	}
	return reason, durable.RemoveTempFiles(filepath.Join(l.cfg.Dir, l.chain))
}

// resumeStream positions a stream's writer after the last complete group, and logs a "lost" event if later records may
// have been lost. If the stream lacks signed records, resumeStream returns errCorrupt and leaves the files untouched.
func (l *Log) resumeStream(s Stream, rebooted bool) error {
	tail := streamTail{stream: s}
	signed := l.checkpoints[checkpointSlot{s, false}]
	if err := tail.load(filepath.Join(l.cfg.Dir, s.Chain)); err != nil {
		return err
	}
	if tail.end.lastRecord < signed.LastRecord {
		return fmt.Errorf("%w: %s", errCorrupt, RecordID(s, tail.end.lastRecord+1))
	}
	tail.end.lastSubstantive = tail.end.lastRecord
	if tail.end.lastRecord == signed.LastRecord {
		tail.end.lastSubstantive = signed.LastSubstantive
	}
	if err := l.writer(s.Kind).resume(&tail); err != nil {
		return err
	}
	cause := LostTorn
	if rebooted {
		cause = LostPower
	}
	if rebooted || tail.torn {
		lost := Fields{}.Event(EventLost).
			Text("cause", cause).Number("after", tail.end.lastRecord).Time("since", tail.lastTime)
		l.writeInternal(s.Kind, lost.Number("seen", max(tail.maxSeen, tail.end.lastRecord)), modeQueue)
	}
	return nil
}

// streamTail describes the end of a stream as it is found on disk at startup.
type streamTail struct {
	stream   Stream
	end      streamPosition // end of the last complete group
	lastTime time.Time      // time of that group's last record
	files    []tailFile
	torn     bool   // there is data after the last complete group
	maxSeen  uint64 // highest record number found, even in that data
}

// tailFile is an uncompressed file at the end of a stream.
type tailFile struct {
	File
	validBytes, size int64 // length of the valid groups, and of all data without trailing zeros
}

// load reads the stream's files from the last compressed file on. Earlier files were synced, so they cannot be torn.
// load returns errCorrupt for damage that a crash cannot explain.
func (t *streamTail) load(dir string) error {
	files, err := ListFiles(dir, t.stream.Kind)
	if err != nil {
		return err
	}
	files = DedupFiles(files)
	from := 0
	for i, f := range files {
		if f.IsCompressed() {
			from = i
		}
	}
	for i, f := range files[from:] {
		text, err := f.Read()
		if errors.Is(err, ErrUnreadable) {
			return fmt.Errorf("%w: %w", errCorrupt, err)
		} else if err != nil {
			return err
		}
		if i == 0 {
			t.end.lastRecord = f.First - 1
		}
		startsMidStream := i == 0 && f.First > 1
		validBytes := t.scanGroups(text, startsMidStream)
		switch {
		case startsMidStream && validBytes == 0, f.IsCompressed() && t.torn:
			return fmt.Errorf("%w: %s", errCorrupt, f.Path)
		case !f.IsCompressed():
			t.files = append(t.files, tailFile{f, int64(validBytes), int64(len(text))})
		}
	}
	return nil
}

// scanGroups advances t.end over the groups in text that continue the stream, and returns their length. The first
// invalid record or hash sets t.torn. If hashUnknown is set, the previous hash is not available, so the first group's
// hash is trusted.
func (t *streamTail) scanGroups(text []byte, hashUnknown bool) (validBytes int) {
	offset := 0
	number := t.end.lastRecord
	for raw := range bytes.Lines(text) {
		rec, err := ParseRecord(raw)
		t.maxSeen = max(t.maxSeen, rec.Number)
		number++
		t.torn = t.torn || err != nil || rec.Stream != t.stream || rec.Number != number
		if !t.torn && rec.HashedBytes > 0 {
			t.torn = !hashUnknown && GroupHash(t.end.hash, text[validBytes:offset+rec.HashedBytes]) != rec.Hash
			if !t.torn {
				t.end = streamPosition{lastRecord: number, hash: rec.Hash}
				t.lastTime = rec.Time
				validBytes = offset + len(raw)
				hashUnknown = false
			}
		}
		offset += len(raw)
	}
	t.torn = t.torn || validBytes < len(text)
	return validBytes
}

// resume opens the files of a tail for writing, and discards the data after the last complete group. That data is
// zeroed rather than truncated, so that the file keeps its preallocated space.
func (w *writer) resume(t *streamTail) error {
	w.headerFormatter = newHeaderFormatter(t.stream)
	w.end = t.end
	w.lastNumber = t.end.lastRecord
	w.lastSubstantive = t.end.lastSubstantive
	for _, f := range t.files {
		if f.validBytes == 0 {
			if err := os.Remove(f.Path); err != nil {
				return err
			}
			continue
		}
		fd, err := os.OpenFile(f.Path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		w.retireFile()
		w.file = &openFile{File: f.File, stream: t.stream, lastRecord: t.end.lastRecord, fd: fd, size: f.validBytes}
		if _, err := fd.WriteAt(make([]byte, f.size-f.validBytes), f.validBytes); err != nil {
			return err
		}
	}
	return nil
}

// beginChain starts a new chain and logs every known checkpoint in it, which links it to the earlier chains. The new
// chain sorts after the current one even if the clock was set back. The caller holds mu.
func (l *Log) beginChain(reason string) error {
	start := l.cfg.Now()
	if last := ChainStart(l.chain); start.UnixMilli() <= last.UnixMilli() {
		start = last.Add(time.Millisecond)
	}
	chain := chainName(l.cfg.Node, l.cfg.Incarnation, start)
	if err := os.Mkdir(filepath.Join(l.cfg.Dir, chain), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	l.chain = chain
	l.checkpointsSaved = false
	if err := errors.Join(l.saveCheckpoints(), durable.SyncDir(l.cfg.Dir)); err != nil && !disk.IsFull(err) {
		return err
	}
	for _, kind := range Kinds {
		if err := l.writer(kind).beginChain(chain, Fields{}.Event(EventBegan).Text("why", reason)); err != nil {
			return err
		}
	}
	for _, c := range l.latestCheckpointsLocked() {
		l.logCheckpoint(c)
	}
	return nil
}
