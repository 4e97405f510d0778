package store

import (
	"slices"
	"time"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// MaterialExpiries returns up to limit expiry times of imported material, the earliest first, for keys in any state. It
// reads only that many entries of an index.
func (v *View) MaterialExpiries(limit int) (ends []time.Time, err error) {
	err = v.scanDue(record.DueExpiry, timeFromMs(maxTimestampMs), limit, func(ms int64, _ [record.IDBytes]byte) {
		ends = append(ends, timeFromMs(ms))
	})
	return ends, err
}

// AccessKeyExpiries returns the sorted expiry times of the active access keys of enabled users, if they were issued for
// longer than lifetime. It reads all users, and also returns how many users and access keys it has read.
func (v *View) AccessKeyExpiries(lifetime time.Duration) (ends []time.Time, read int, err error) {
	err = catchCorruption(func() error {
		t, err := v.table(record.Region)
		if err != nil {
			return err
		}
		return t.scan(record.UserKey(""), func(key, message []byte) (bool, error) {
			u := new(storepb.User)
			if err := t.decode(key, message, u); err != nil {
				return false, err
			}
			read += 1 + len(u.AccessKeys)
			for _, k := range u.AccessKeys {
				if !u.Disabled && !k.Inactive && k.ExpiresMs > k.CreatedMs+lifetime.Milliseconds() {
					ends = append(ends, timeFromMs(k.ExpiresMs))
				}
			}
			return true, nil
		})
	})
	slices.SortFunc(ends, time.Time.Compare)
	return ends, read, err
}
