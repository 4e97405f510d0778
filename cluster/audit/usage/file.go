package usage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"meridian/store/boltfile"
)

var (
	metaBucket     = []byte("head")
	versionsBucket = []byte("versions")
	daysBucket     = []byte("days")
	metaKey        = []byte("1")

	errCorrupt = errors.New("the file is corrupt")
)

// Key prefixes of the two indexes in a day's bucket.
const byKeyPrefix, byUserPrefix = "k", "u"

// metadata says from when the counts are complete.
type metadata struct {
	since        int64  // Unix ms; no use on this node is missing from then on
	removedAt    int64  // Unix ms; when this node noticed the last removal of a node
	removedNodes uint64 // number of removed nodes at that time
	closedBy     uint64 // the process that closed the file; 0 while it runs, or after a crash
}

func checksum(key, value []byte) uint32 {
	return crc32.Update(crc32.ChecksumIEEE(key), crc32.IEEETable, value)
}

// encodeValue returns the stored form of numbers, with a checksum that also covers key.
func encodeValue(key []byte, numbers ...uint64) (value []byte) {
	for _, n := range numbers {
		value = binary.BigEndian.AppendUint64(value, n)
	}
	return binary.BigEndian.AppendUint32(value, checksum(key, value))
}

// decodeValue fills numbers from a stored value. It returns errCorrupt if the length or checksum is wrong.
func decodeValue(key, value []byte, numbers []uint64) error {
	end := 8 * len(numbers)
	if len(value) != end+crc32.Size || binary.BigEndian.Uint32(value[end:]) != checksum(key, value[:end]) {
		return errCorrupt
	}
	for i := range numbers {
		numbers[i] = binary.BigEndian.Uint64(value[8*i:])
	}
	return nil
}

func decodeStats(key, value []byte) (useStats, error) {
	var n [2]uint64
	err := decodeValue(key, value, n[:])
	return useStats{n[0], int64(n[1])}, err
}

func readMetadata(tx *fileTx) (*metadata, error) {
	value := tx.meta.bucket.Get(metaKey) // openTables has verified the pages
	var n [4]uint64
	if err := decodeValue(metaKey, value, n[:]); err != nil {
		return nil, err
	}
	return &metadata{int64(n[0]), int64(n[1]), n[2], n[3]}, nil
}

// transact opens the file, runs f in one transaction, and closes the file again, so that no state of a corrupt file
// stays in memory. After any error that is not transient, it deletes the file and marks a gap in the counts.
func (c *Counter) transact(write bool, f func(*fileTx) error) error {
	if err := c.resolveFailedStep(); err != nil {
		return err
	}
	var id int
	checked := func(raw *bbolt.Tx) error {
		// If the newer meta page is damaged, bbolt silently returns to the commit before.
		id = raw.ID()
		if id < c.lastCommit || write && id == c.lastCommit {
			return errCorrupt
		}
		tx, err := openTables(raw, write && c.savedMeta == nil)
		if err != nil {
			return err
		}
		if c.savedMeta != nil {
			if _, err := readMetadata(tx); err != nil {
				return err
			}
		}
		return f(tx)
	}
	var err error
	if write {
		err = updateFile(c.cfg.Path, checked)
	} else {
		err = boltfile.InspectRoot(c.cfg.Path, func(tx *bbolt.Tx, _ *boltfile.Pages) error { return checked(tx) })
	}
	if err == nil {
		c.lastCommit = id
		return nil
	}
	if isTransient(err) {
		return err
	}
	c.lastCommit = 0
	c.savedMeta = nil
	c.markGap()
	if removeErr := os.Remove(c.cfg.Path); !errors.Is(removeErr, fs.ErrNotExist) {
		err = errors.Join(err, removeErr)
	}
	return fmt.Errorf("%s is being recreated: %w", c.cfg.Path, err)
}

// updateFile runs f in a write transaction on the file at path, which it creates if necessary.
func updateFile(path string, f func(*bbolt.Tx) error) error {
	err := boltfile.InspectRoot(path, func(*bbolt.Tx, *boltfile.Pages) error { return nil })
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: boltfile.LockTimeout, NoStatistics: true})
	if err != nil {
		return err
	}
	return errors.Join(boltfile.Guard(func() error { return db.Update(f) }), db.Close())
}

// isTransient reports whether err is caused by a lack of resources or by a lock timeout. Such an error does not mean
// that the file is corrupt, so the file is kept.
//
// The function compares messages because errors.Is cannot see the cause. When bbolt (as of v1.5.1) fails to grow or map
// its file, which is where ENOSPC, EDQUOT, EFBIG and ENOMEM can arise, it formats the errno with %s and does not wrap
// it: see DB.grow and DB.allocate.
func isTransient(err error) bool {
	transient := []error{
		syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM,
		bolterrors.ErrTimeout,
	}
	for _, want := range transient {
		if strings.Contains(err.Error(), want.Error()) {
			return true
		}
	}
	return false
}

// load reads the metadata from the file, if the file exists.
func (c *Counter) load() error {
	if _, err := os.Stat(c.cfg.Path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	err := c.transact(false, func(tx *fileTx) (err error) {
		c.savedMeta, err = readMetadata(tx)
		return err
	})
	if c.savedMeta != nil {
		c.meta = *c.savedMeta
	}
	return err
}

// view runs f in a read-only transaction. It does nothing if there is no file. As with transact, an error that is not
// transient deletes the file, even if f returned it.
func (c *Counter) view(f func(*fileTx) error) error {
	if c.savedMeta == nil {
		return nil
	}
	return c.transact(false, f)
}

// rowsPerStep is the number of adjacent rows that one transaction verifies or deletes: about 700 pages.
const rowsPerStep = 20_000

// runSteps repeats step, each time in a new transaction and under runExclusive, until it reports that nothing is left
// or the file is gone. It also returns nil when ctx is done.
func (c *Counter) runSteps(ctx context.Context, write bool, step func(*fileTx) (more bool, err error)) error {
	for more := true; more && ctx.Err() == nil; {
		more = false
		err := c.runExclusive(context.WithoutCancel(ctx), func() error {
			if len(c.unsaved) >= MaxUnsaved/2 { // Count cannot tell, because each step takes its counts
				c.logError(c.save())
			}
			if c.savedMeta == nil {
				return nil
			}
			return c.transact(write, func(tx *fileTx) (err error) {
				more, err = step(tx)
				return err
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}
