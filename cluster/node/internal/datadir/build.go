package datadir

import (
	"encoding/json"
	"time"
)

// buildRecord is the stored history of the builds that have run on a data directory.
type buildRecord struct {
	Level uint32 `json:"level"` // the feature level that the build supports
	Since int64  `json:"since"` // Unix seconds since which only builds of that level have run
	Start uint64 `json:"start"` // sequence number of the process that wrote the record
}

// RecordBuild records that process number start runs a build that supports a feature level. It returns the time since
// which only builds that support this level have run on the directory. A process that left no record was of the first
// release. A new directory counts from its first start, because it may hold an older region: a restored one, or one
// whose hosts are being replaced.
//
// lastWrite is the timestamp of the region's last write. It is a lower bound for now, so that a clock that is not set
// yet cannot make the build look old.
func (id *Identity) RecordBuild(start uint64, level uint32, now, lastWrite time.Time) (since time.Time, err error) {
	if now.Before(lastWrite) {
		now = lastWrite
	}
	text, err := id.Stable.Bytes(keyBuild)
	if err != nil {
		return time.Time{}, err
	}
	var last buildRecord
	if json.Unmarshal(text, &last) != nil {
		last = buildRecord{} // there is no record yet
	}
	record := buildRecord{Level: level, Since: now.Unix(), Start: start}
	if last.Start == start-1 && last.Level >= level && last.Since < record.Since {
		record.Since = last.Since
	}
	text, err = json.Marshal(record)
	if err != nil {
		return time.Time{}, err
	}
	return time.Unix(record.Since, 0), id.Stable.Set([]byte(keyBuild), text)
}

// BuildAge returns for how long only builds that support this build's feature level have run on the directory.
func (id *Identity) BuildAge(now time.Time) time.Duration { return now.Sub(id.BuildSince) }
