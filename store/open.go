package store

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"meridian/store/durable"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// fileFormat is the version of the state file's layout that this build writes.
const fileFormat = 1

// DefaultInitialMmapSize is enough for about twenty million keys. It reserves address space, not memory.
const DefaultInitialMmapSize = 16 << 30

// lockTimeout is how long Open waits for the file lock, which an exiting process may still hold.
const lockTimeout = time.Second

// newSuffix is appended to the state file's path to name a replacement file while it is written. Open removes such a
// file if a crash left it behind.
const newSuffix = ".new"

// Config describes the state file of one node.
type Config struct {
	// Path is the path of the state file. Open creates a missing directory with mode 0700.
	Path string
	// InitialMmapSize is the address space reserved for the file, in bytes. When the file outgrows it, a write has to
	// wait for all readers, including snapshots. The default is DefaultInitialMmapSize.
	InitialMmapSize int
	// MaxSize limits the file's size in bytes. The default is no limit.
	MaxSize int
	// OpenFile opens the database files. The default is os.OpenFile; tests replace it to inject faults.
	OpenFile func(name string, flag int, perm os.FileMode) (*os.File, error)
	// Logger receives events that concern the file. By default they are discarded.
	Logger *slog.Logger
}

// Open opens a node's state file, or creates an empty one. It takes constant time because it does not verify the
// records; [Store.Check] does that. Once it has locked the state file, it removes the temporary files of an
// interrupted restore or check.
//
// Open returns ErrCorrupt if the file should be moved away and the state rebuilt. It can also return ErrFeatureLevel,
// ErrLocked or an operating system error.
func Open(cfg Config) (*Store, error) {
	if cfg.Path == "" {
		return nil, errors.New("store: no state file path")
	}
	if cfg.InitialMmapSize == 0 {
		cfg.InitialMmapSize = DefaultInitialMmapSize
	}
	if cfg.OpenFile == nil {
		cfg.OpenFile = os.OpenFile
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Store{cfg: cfg}
	if err := s.prepareFile(); err != nil {
		return nil, err
	}
	db, err := s.openDatabase(cfg.Path, readWrite)
	if err != nil {
		return nil, err
	}
	if err := s.removeTemporaryFiles(); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	if err := catchCorruption(func() error { return addMissingBuckets(db) }); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	if err := s.install(db); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return s, nil
}

// prepareFile creates the state file if it does not exist. The file is created under another name and renamed once it
// is synced, because bbolt's own initialization is not safe against power loss.
func (s *Store) prepareFile() error {
	dir := filepath.Dir(s.cfg.Path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	switch _, err := os.Stat(s.cfg.Path); {
	case err == nil:
		return nil
	case !errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("store: %w", err)
	}
	// Without a state file there is no lock to take, and no restore or check can be in progress.
	if err := s.removeTemporaryFiles(); err != nil {
		return err
	}
	if err := s.createFile(s.newPath()); err != nil {
		return err
	}
	return s.moveIntoPlace()
}

// removeTemporaryFiles removes the files of a restore or check that a crash interrupted. If the state file exists, the
// caller must hold its lock, because the files may otherwise belong to a running process.
func (s *Store) removeTemporaryFiles() error {
	if err := removeFile(s.cfg.Path + checkSuffix); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	switch err := os.Remove(s.newPath()); {
	case err == nil:
		s.cfg.Logger.Warn("removed an incomplete state file", "path", s.newPath())
	case !errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("store: %w", err)
	}
	return nil
}

// removeFile removes a file. A missing file is not an error.
func removeFile(path string) error {
	if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// newPath returns the path at which a replacement for the state file is written.
func (s *Store) newPath() string { return s.cfg.Path + newSuffix }

// moveIntoPlace durably renames the file at newPath, which must already be synced, over the state file.
func (s *Store) moveIntoPlace() error {
	if err := os.Rename(s.newPath(), s.cfg.Path); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	if err := durable.SyncDir(filepath.Dir(s.cfg.Path)); err != nil {
		return fmt.Errorf("store: sync directory: %w", err)
	}
	return nil
}

// createFile creates and syncs a state file with all buckets and an empty state.
func (s *Store) createFile(path string) error {
	db, err := s.openDatabase(path, readWrite)
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		for id := range record.NumBuckets {
			if _, err := tx.CreateBucket([]byte(id.Name())); err != nil {
				return err
			}
		}
		meta, err := openTable(tx, record.Meta)
		if err != nil {
			return err
		}
		a := &applier{state: &storepb.StateRecord{Format: fileFormat}}
		a.tables[record.Meta] = meta
		return a.saveState()
	})
	if err == nil {
		err = db.Sync()
	}
	if err := errors.Join(err, db.Close()); err != nil {
		return fmt.Errorf("store: create state file: %w", err)
	}
	return nil
}

// openMode selects whether a bbolt file is opened for writing.
type openMode uint8

const (
	readWrite openMode = iota
	readOnly
)

// minFileBytes is the size of bbolt's two meta pages at the smallest page size.
const minFileBytes = 2 * 4096

// openDatabase opens or creates a bbolt file. It reports the errors and panics that a corrupt file causes in bbolt as
// ErrCorrupt.
func (s *Store) openDatabase(path string, mode openMode) (db *bbolt.DB, err error) {
	// a file that is being created does not exist yet
	if info, err := os.Stat(path); err == nil && info.Size() < minFileBytes {
		return nil, corruptf("file of %d bytes", info.Size())
	}
	var file *os.File
	// The free list is stored in the file. Without it bbolt would scan every page when it opens the file. That takes a
	// third of a second for a million keys, and runs in a separate goroutine, where a corrupt page crashes the process.
	options := &bbolt.Options{
		Timeout:         lockTimeout,
		FreelistType:    bbolt.FreelistMapType,
		InitialMmapSize: s.cfg.InitialMmapSize,
		MaxSize:         s.cfg.MaxSize,
		NoStatistics:    true,
		ReadOnly:        mode == readOnly,
		PreLoadFreelist: true, // checkPages needs it; a writable database always loads it
		OpenFile: func(name string, flag int, perm os.FileMode) (*os.File, error) {
			f, err := s.cfg.OpenFile(name, flag, perm)
			file = f
			return f, err
		},
	}
	err = catchCorruption(func() (err error) {
		db, err = bbolt.Open(path, 0o600, options)
		return err
	})
	switch {
	case err == nil:
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, ErrLocked
	case errors.Is(err, bolterrors.ErrInvalid),
		errors.Is(err, bolterrors.ErrChecksum),
		errors.Is(err, bolterrors.ErrVersionMismatch):
		return nil, corruptf("%v", err)
	default:
		if errors.Is(err, ErrCorrupt) && file != nil {
			file.Close() // bbolt panicked with the file open and locked
		}
		return nil, fmt.Errorf("store: open %s: %w", path, err)
	}
	if err := catchCorruption(func() error { return checkNotTruncated(db, file) }); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// checkNotTruncated returns ErrCorrupt if the file ends before the database's last page.
func checkNotTruncated(db *bbolt.DB, file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return db.View(func(tx *bbolt.Tx) error {
		if info.Size() < tx.Size() {
			return corruptf("file of %d bytes ends before its last page at %d", info.Size(), tx.Size())
		}
		return nil
	})
}

// install makes db the store's database, and resets the caches, the recent hashes and the applied position. It returns
// ErrFeatureLevel for a state that is too new. The shared view of the previous database must already be released, and
// install does not close that database.
func (s *Store) install(db *bbolt.DB) error {
	caches := newRecordCaches()
	v, err := openView(db, caches)
	if err != nil {
		return err
	}
	defer v.Close()
	if err := checkStateSupported(v); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.db = db
	s.caches = caches
	s.hashes = []indexHash{{v.state.AppliedIndex, [32]byte(v.state.StateHash)}}
	s.applied.Store(&logPosition{v.state.AppliedIndex, v.state.AppliedTerm})
	return nil
}

// addMissingBuckets creates the ImportTokens bucket, which files of earlier builds lack. If the bucket is missing
// although the state record counts tokens, the file is corrupt.
func addMissingBuckets(db *bbolt.DB) error {
	missing := false
	err := db.View(func(tx *bbolt.Tx) error {
		missing = tx.Bucket([]byte(record.ImportTokens.Name())) == nil
		return nil
	})
	if err != nil || !missing {
		return err
	}
	return db.Update(func(tx *bbolt.Tx) error {
		meta, err := openTable(tx, record.Meta)
		if err != nil {
			return err
		}
		state, err := loadState(meta)
		if err != nil {
			return err
		}
		if state.ImportTokens != 0 {
			return corruptf("bucket %s is missing but should have %d records", record.ImportTokens.Name(), state.ImportTokens)
		}
		_, err = tx.CreateBucket([]byte(record.ImportTokens.Name()))
		return err
	})
}

// checkStateSupported returns ErrFeatureLevel if the state's file format or feature level is too new for this build.
func checkStateSupported(v *View) error {
	if v.state.Format > fileFormat {
		return fmt.Errorf("%w: file format %d", ErrFeatureLevel, v.state.Format)
	}
	if r, ok := v.Region(); ok && r.FeatureLevel > FeatureLevel {
		return fmt.Errorf("%w: feature level %d", ErrFeatureLevel, r.FeatureLevel)
	}
	return nil
}
