package store

import (
	"context"
	"errors"
	"os"

	"go.etcd.io/bbolt"

	"meridian/store/boltfile"
)

// Salvage repairs a closed state file whose list of free pages is damaged. It copies the records into a new file,
// verifies that, and moves it to path. The original is never written to, and remains as originalPath. Salvage returns
// ErrCorrupt if anything else is damaged. Even after an error or a crash, path holds the original or the verified copy.
func Salvage(ctx context.Context, path, originalPath string) error {
	s := &Store{cfg: Config{Path: path}.withDefaults()}
	err := boltfile.InspectWithoutFreelist(path, func(tx *bbolt.Tx, pages *boltfile.Pages) error {
		v := &View{tx: tx, pages: pages, caches: newRecordCaches()}
		if err := v.load(); err != nil {
			return err
		}
		if err := v.checkRecords(ctx); err != nil { // much cheaper than a copy that fails
			return err
		}
		if err := s.removeTemporaryFiles(); err != nil {
			return err
		}
		err := s.copyIntoNewFile(ctx, v)
		if err == nil {
			err = os.Link(path, originalPath)
		}
		if err != nil {
			return errors.Join(err, s.discardNewFile())
		}
		return s.moveIntoPlace()
	})
	return asCorrupt(err)
}
