package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"meridian/store/boltfile"
	"meridian/store/durable"
)

// File is the name of the log's file in the data directory. The file also holds Raft's term and vote, and the node's
// own stable values.
const File = "raft.db"

var (
	// ErrNoLog means that the log file is missing or unreadable.
	ErrNoLog = errors.New("cluster: the Raft log is missing")
	// ErrInUse means that another process has the data directory open.
	ErrInUse = errors.New("cluster: another process is using this data directory")
)

// openFile opens the log's file in dir. If the file does not exist, it is first created with createFile.
func openFile(dir string, initialize func(raft.StableStore) error) (db *raftboltdb.BoltStore, err error) {
	path := filepath.Join(dir, File)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if err := createFile(path, initialize); err != nil {
			return nil, fmt.Errorf("creating %s: %w", path, err)
		}
	}
	if err = boltfile.Inspect(path, checkValues); err == nil {
		db, err = raftboltdb.New(boltOptions(path))
	}
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, fmt.Errorf("%w: %s is locked; stop the other process, or give this node its own directory",
			ErrInUse, path)
	}
	if errors.Is(err, boltfile.ErrCorrupt) || errors.Is(err, errValues) {
		return nil, fmt.Errorf("%w: %s cannot be read: %w; %s", ErrNoLog, path, err, RecoveryAdvice)
	}
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", path, err)
	}
	return db, nil
}

// The buckets of package raftboltdb.
const (
	entriesBucket = "logs"
	valuesBucket  = "conf"
)

var errValues = errors.New("a bucket is missing, or a stable value has a wrong checksum")

// checkValues verifies that both buckets exist and that all stable values are intact. A value with a damaged key, such
// as the vote, would otherwise read as never set.
func checkValues(tx *bbolt.Tx, _ *boltfile.Pages) error {
	values := tx.Bucket([]byte(valuesBucket))
	if values == nil || tx.Bucket([]byte(entriesBucket)) == nil {
		return errValues
	}
	return values.ForEach(func(key, stored []byte) error {
		if _, ok := verifyValue(key, stored); !ok {
			return errValues
		}
		return nil
	})
}

// boltOptions returns the options for the log's file. NoSync must never be set, here or in BoltOptions: a vote, a term
// or an entry must be on disk before Raft acknowledges it.
func boltOptions(path string) raftboltdb.Options {
	return raftboltdb.Options{
		Path:                    path,
		MsgpackUseNewTimeFormat: true,
		BoltOptions: &bbolt.Options{
			Timeout:         boltfile.LockTimeout,
			FreelistType:    bbolt.FreelistMapType,
			NoFreelistSync:  true,
			InitialMmapSize: 256 << 20,
		},
	}
}

// Create creates the log of a node that has never started. initialize sets its first stable values. Create replaces an
// existing log without checking for one.
func Create(dir string, initialize func(raft.StableStore) error) error {
	return createFile(filepath.Join(dir, File), initialize)
}

// createFile creates and initializes the file under a temporary name and then renames it, because the first write to a
// bbolt file is not safe against power loss.
func createFile(path string, initialize func(raft.StableStore) error) error {
	tempPath := path + ".new"
	if err := os.Remove(tempPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := raftboltdb.New(boltOptions(tempPath))
	if err != nil {
		return err
	}
	if err := errors.Join(initialize(checksumLog{db}), db.Close()); err != nil {
		return err
	}
	return errors.Join(os.Rename(tempPath, path), durable.SyncDir(filepath.Dir(path)))
}
