package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"meridian/store/durable"
)

// File is the log's file in the data folder. It also has Raft's term and vote, and what the node knows about itself.
const File = "raft.db"

var (
	// ErrNoLog: the log is missing, or cannot be read.
	ErrNoLog = errors.New("cluster: the Raft log is missing")
	// ErrInUse: another process has the data folder open.
	ErrInUse = errors.New("cluster: another process uses this data folder")
)

// openFile opens the log's file, or makes it complete with its first values: under a
// temporary name first, because the first write of a bbolt file is not
// power-safe.
func openFile(dir string, first func(raft.StableStore) error) (db *raftboltdb.BoltStore, err error) {
	path := filepath.Join(dir, File)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if err := makeFile(path, first); err != nil {
			return nil, fmt.Errorf("making %s: %w", path, err)
		}
	}
	if err = wholeFile(path); err == nil {
		db, err = raftboltdb.New(options(path))
	}
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, fmt.Errorf("%w: %s is locked; stop the other one, or give this node a folder of its own", ErrInUse, path)
	}
	if errors.Is(err, bolterrors.ErrInvalid) || errors.Is(err, bolterrors.ErrChecksum) || errors.Is(err, bolterrors.ErrVersionMismatch) {
		return nil, fmt.Errorf("%w: %s cannot be read: %w; %s", ErrNoLog, path, err, StaysAway)
	}
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", path, err)
	}
	return db, nil
}

// wholeFile finds a file that is cut short. To write, bbolt would walk all pages in a goroutine of its own, and end the process.
func wholeFile(path string) error {
	if info, err := os.Stat(path); err != nil || info.Size() == 0 {
		return err
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		info, err := os.Stat(path)
		if err == nil && info.Size() < tx.Size() {
			err = fmt.Errorf("%w: it ends after %d of %d bytes", bolterrors.ErrInvalid, info.Size(), tx.Size())
		}
		return err
	})
}

// options never has NoSync, in either place: a vote, a term or an entry that
// was answered has to be on disk.
func options(path string) raftboltdb.Options {
	return raftboltdb.Options{
		Path:                    path,
		MsgpackUseNewTimeFormat: true,
		BoltOptions: &bbolt.Options{
			Timeout:         time.Second,
			FreelistType:    bbolt.FreelistMapType,
			NoFreelistSync:  true,
			InitialMmapSize: 256 << 20,
		},
	}
}

// Make makes the log of a node that has never started, with the values that first sets.
func Make(dir string, first func(raft.StableStore) error) error {
	return makeFile(filepath.Join(dir, File), first)
}

func makeFile(path string, first func(raft.StableStore) error) error {
	fresh := path + ".new"
	if err := os.Remove(fresh); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := raftboltdb.New(options(fresh))
	if err != nil {
		return err
	}
	if err := errors.Join(first(checkedLog{db}), db.Close()); err != nil {
		return err
	}
	return errors.Join(os.Rename(fresh, path), durable.SyncDir(filepath.Dir(path)))
}
