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

// checkpointSlot is the key of Log.checkpoints. The log keeps only the latest checkpoint and the latest removal of each
// stream.
type checkpointSlot struct {
	stream  Stream
	removal bool
}

// ErrSealed is returned when the region's signing key is needed while the node is sealed.
var ErrSealed = errors.New("the audit log's key is unavailable while the node is sealed")

// loadCheckpoints reads the current chain's CHECKPOINTS file. A failure is only logged, because the records and the
// other nodes have copies of the checkpoints. The caller holds mu.
func (l *Log) loadCheckpoints() {
	all, err := ReadCheckpoints(filepath.Join(l.cfg.Dir, l.chain))
	l.checkpointsSaved = err == nil
	if !l.checkpointsSaved {
		l.cfg.Logger.Warn("Cannot read the latest checkpoints of the audit log.",
			"event", "audit_checkpoints_lost", "error", err.Error())
	}
	for _, c := range all {
		l.checkpoints[checkpointSlot{c.Stream, c.RemovalReason != ""}] = c
	}
}

// saveCheckpoints replaces the current chain's CHECKPOINTS file if it is out of date. The caller holds mu.
func (l *Log) saveCheckpoints() error {
	if l.checkpointsSaved {
		return nil
	}
	text := FormatCheckpoints(slices.Collect(maps.Values(l.checkpoints)))
	err := l.cfg.Watchdog("audit log: checkpoints", func() error {
		return durable.WriteFile(filepath.Join(l.cfg.Dir, l.chain, CheckpointsFile), text, 0o600)
	})
	l.checkpointsSaved = err == nil
	return err
}

// Checkpoint syncs both streams and signs a checkpoint for each one that has new records. It saves the checkpoints in
// CHECKPOINTS, and logs those that cover new substantive records. While the node is sealed, it syncs without signing.
func (l *Log) Checkpoint() (err error) {
	var streams [len(Kinds)]Stream
	var ends [len(Kinds)]streamPosition
	var errs [len(Kinds)]error
	for i, kind := range Kinds {
		streams[i], ends[i], errs[i] = l.writer(kind).sync()
	}
	key := l.cfg.Key()
	l.mu.Lock()
	defer l.mu.Unlock()
	var toLog []Checkpoint
	for i, end := range ends {
		if key == nil || errs[i] != nil || end.lastRecord <= l.checkpoints[checkpointSlot{streams[i], false}].LastRecord {
			continue
		}
		c, err := key.SignCheckpoint(Checkpoint{
			Stream:          streams[i],
			LastRecord:      end.lastRecord,
			Hash:            end.hash,
			LastSubstantive: end.lastSubstantive,
			Time:            l.cfg.Now(),
			Members:         l.cfg.Members(),
		})
		errs[i] = err
		if err == nil && l.storeCheckpoint(c) {
			toLog = append(toLog, c)
		}
	}
	// Save before logging, so that CHECKPOINTS is never behind a checkpoint in a record.
	err = l.saveCheckpoints()
	for _, c := range toLog {
		l.logCheckpoint(c)
	}
	return errors.Join(append(errs[:], err)...)
}

// storeCheckpoint keeps c in memory if it is later than the checkpoint in its slot. It reports whether c covers new
// substantive records and so should be logged. The caller holds mu.
func (l *Log) storeCheckpoint(c Checkpoint) (needsRecord bool) {
	slot := checkpointSlot{c.Stream, c.RemovalReason != ""}
	before := l.checkpoints[slot]
	if c.LastRecord <= before.LastRecord {
		return false
	}
	l.checkpoints[slot] = c
	l.checkpointsSaved = false
	return c.LastSubstantive > before.LastSubstantive
}

// logCheckpoint writes c as a record. The checkpoint of a live chain goes to the stream of its own kind, so that
// frequent checkpoints of uses do not crowd out changes. The checkpoint of an ended chain goes to Changes as a
// "follows" event. The caller holds mu.
func (l *Log) logCheckpoint(c Checkpoint) {
	if l.hasEnded(c.Stream.Chain) {
		l.writeInternal(Changes, Fields{}.Event(EventFollows).Text("note", c.Note), modeQueue)
	} else {
		l.writeInternal(c.Stream.Kind, Fields{}.Event(EventCheckpoint).Text("note", c.Note), modeQueueCheckpoint)
	}
}

// hasEnded reports whether a chain is an earlier chain of this node, or belongs to a node that is not a member. The
// caller holds mu.
func (l *Log) hasEnded(chain string) bool {
	node := NodeOf(chain)
	return chain != l.chain && (node == l.cfg.Node || !slices.Contains(l.cfg.Members(), node))
}

// LatestCheckpoints returns the latest checkpoint of every stream that the node knows of, including its own streams. It
// omits removals.
func (l *Log) LatestCheckpoints() []Checkpoint {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.latestCheckpointsLocked()
}

// LastRemoved returns the number of the last record of a stream whose removal the log has signed, or 0.
func (l *Log) LastRemoved(s Stream) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.checkpoints[checkpointSlot{s, true}].LastRecord
}

// latestCheckpointsLocked returns the stored checkpoints, except those of removals, sorted by their notes.
func (l *Log) latestCheckpointsLocked() (all []Checkpoint) {
	for slot, c := range l.checkpoints {
		if !slot.removal {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b Checkpoint) int { return cmp.Compare(a.Note, b.Note) })
	return all
}

// AddCheckpoints stores and logs checkpoints that another node has sent. It does not verify their signatures, so they
// must come from [ParseCheckpoint] or [ParseCheckpoints]. It stops with an error at a removal or a checkpoint of
// another key, and returns [ErrSealed] while the node is sealed.
//
// If a checkpoint of this node's current chain does not match the local files, a new chain starts.
func (l *Log) AddCheckpoints(all []Checkpoint) error {
	key := l.cfg.Key()
	if key == nil {
		return ErrSealed
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range all {
		if c.Key != key.Public() || c.RemovalReason != "" {
			return fmt.Errorf("%w of this region: %s", ErrInvalidCheckpoint, RecordID(c.Stream, c.LastRecord))
		}
		if c.Stream.Chain == l.chain {
			if err := l.checkRollback(c); err != nil {
				return err
			}
		} else if l.storeCheckpoint(c) {
			l.logCheckpoint(c)
		}
	}
	return nil
}

// checkRollback compares the local files with a checkpoint of the current chain that came from another node. If the
// signed record is missing or has another hash, the disk was rolled back, and checkRollback starts a new chain. The
// caller holds mu.
func (l *Log) checkRollback(c Checkpoint) error {
	latest := l.checkpoints[checkpointSlot{c.Stream, false}]
	lastRemoved := l.checkpoints[checkpointSlot{c.Stream, true}].LastRecord
	if c.Hash == latest.Hash || c.LastRecord <= lastRemoved {
		return nil
	}
	rec, err := readRecord(filepath.Join(l.cfg.Dir, l.chain), c.Stream.Kind, c.LastRecord)
	if err != nil || rec.Hash == c.Hash {
		return err
	}
	if f := cmp.Or(l.changes.failure.Load(), l.uses.failure.Load()); f != nil {
		return f
	}
	l.cfg.Logger.Error(
		"Another node holds a checkpoint of audit records that this node has lost. Starting a new audit chain.",
		"event", "audit_behind", "line", RecordID(c.Stream, c.LastRecord))
	l.checkpoints[checkpointSlot{c.Stream, false}] = c
	return l.beginChain(BeganBehind)
}

// readRecord returns the record with the given number, or the zero Record if the chain's files do not have it.
func readRecord(chainDir string, kind Kind, number uint64) (Record, error) {
	files, err := ListFiles(chainDir, kind)
	files = slices.DeleteFunc(files, func(f File) bool { return f.First > number })
	if err != nil || len(files) == 0 {
		return Record{}, err
	}
	text, err := files[len(files)-1].Read()
	for raw := range bytes.Lines(text) {
		if rec, err := ParseRecord(raw); err == nil && rec.Number == number {
			return rec, nil
		}
	}
	return Record{}, err
}

// expireCheckpoints drops the checkpoints that are older than KeepChanges and belong to a superseded chain that has no
// local directory.
func (l *Log) expireCheckpoints(now time.Time, localChains []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for slot, c := range l.checkpoints {
		expired := now.Sub(c.Time) > l.cfg.KeepChanges
		if expired && !slices.Contains(localChains, c.Stream.Chain) && l.isSuperseded(c.Stream.Chain) {
			delete(l.checkpoints, slot)
			l.checkpointsSaved = false
		}
	}
}

// isSuperseded reports whether a chain has ended, or its node is known to have a later chain. The caller holds mu.
func (l *Log) isSuperseded(chain string) bool {
	for slot := range l.checkpoints {
		other := slot.stream.Chain
		if NodeOf(other) == NodeOf(chain) && ChainStart(other).After(ChainStart(chain)) {
			return true
		}
	}
	return l.hasEnded(chain)
}
