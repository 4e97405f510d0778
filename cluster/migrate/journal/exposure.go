package journal

import (
	"errors"
	"os"
	"time"

	"meridian/cluster/migrate/runfile"
)

// Exposure is a journal entry that records that a verification is about to hold the run's data keys in plaintext.
type Exposure struct {
	At time.Time `json:"at"`
}

// Exposures summarizes the [Exposure] entries of a journal.
type Exposures struct {
	Times int64     `json:"times"`
	Last  time.Time `json:"last"`
}

// add counts e and keeps the time of the latest exposure.
func (o *Exposures) add(e Exposure) {
	o.Times++
	if e.At.After(o.Last) {
		o.Last = e.At
	}
}

// RecordExposure appends an [Exposure] to the journal of a run that is not in progress, and syncs it. It first
// truncates a torn last line. It returns [runfile.ErrInUse], [ErrCorrupt] or an I/O error.
func RecordExposure(path string) (err error) {
	file, err := runfile.OpenLocked(path, os.O_RDWR)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	_, _, validBytes, err := parse(file, nil)
	if err == nil {
		err = file.Truncate(validBytes)
	}
	if err != nil {
		return err
	}
	j := Journal{file: file, size: validBytes}
	return j.append(entry{Exposure: &Exposure{At: Now()}})
}
