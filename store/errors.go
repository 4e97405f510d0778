package store

import (
	"errors"
	"fmt"
)

var (
	// ErrKeyNotFound means that the key does not exist, is soft-deleted or was destroyed.
	ErrKeyNotFound = errors.New("store: key not found")
	// ErrVersionNotFound means that the key has no such version.
	ErrVersionNotFound = errors.New("store: key version not found")
	// ErrAliasNotFound means that the region has no such alias.
	ErrAliasNotFound = errors.New("store: alias not found")
	// ErrTokenNotFound means that the import token does not exist or was already used.
	ErrTokenNotFound = errors.New("store: import token not found")

	// ErrCorrupt means that the state file fails a checksum or consistency check. The file must be moved away and the
	// state rebuilt from a snapshot or from the other nodes.
	ErrCorrupt = errors.New("store: state file is corrupt")
	// ErrFeatureLevel means that the state has a higher feature level or a newer file format than this build supports.
	ErrFeatureLevel = errors.New("store: state needs a newer version of Meridian")
	// ErrUnknownCommand means that a command has a newer version or fields that this build does not know. Skipping a
	// committed command would make this node diverge from the others, so the node must stop.
	ErrUnknownCommand = errors.New("store: command needs a newer version of Meridian")
	// ErrLocked means that another process has the state file open.
	ErrLocked = errors.New("store: state file is in use by another process")
	// ErrClosed means that the store was closed.
	ErrClosed = errors.New("store: closed")
	// ErrSnapshot means that a snapshot stream is truncated, modified, or not a snapshot at all.
	ErrSnapshot = errors.New("store: not a complete snapshot")
	// ErrForeignSnapshot means that a snapshot belongs to another cluster or another data epoch.
	ErrForeignSnapshot = errors.New("store: snapshot belongs to another cluster")
)

// EntryError reports a log entry that could not be applied. The entry's whole batch was rolled back.
type EntryError struct {
	Index uint64 // log index of the entry
	Err   error
}

func (e *EntryError) Error() string {
	return fmt.Sprintf("store: entry %d: %v", e.Index, e.Err)
}

func (e *EntryError) Unwrap() error { return e.Err }

// wentBackError reports a state that is older than one that was committed. bbolt falls back to the previous state if
// the newest meta page is damaged.
func wentBackError(index, applied uint64) error {
	return corruptf("the state went back from index %d to %d", applied, index)
}

// corruptf returns an error that wraps ErrCorrupt and describes the corrupt record or page.
func corruptf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}
