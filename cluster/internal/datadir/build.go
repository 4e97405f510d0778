package datadir

import (
	"encoding/json"
	"time"
)

// buildRecord is what a data folder knows of the builds that ran on it.
type buildRecord struct {
	Level uint32 `json:"level"` // feature level that the build knew
	Since int64  `json:"since"` // Unix seconds from which on builds of that level ran; 0: always
	Start uint64 `json:"start"` // count of the process that wrote this
}

// RecordBuild notes that a build runs on the folder, and returns since when only
// builds have that know its feature level. A process that left no note was of the
// first release. written is when the region last was: a clock that is not set yet must
// not make the build old.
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
		last = buildRecord{} // there is none
	}
	record := buildRecord{Level: level, Since: now.Unix(), Start: start}
	if start == 1 {
		record.Since = 0
	}
	if last.Start == start-1 && last.Level >= level && last.Since < record.Since {
		record.Since = last.Since
	}
	text, err = json.Marshal(record)
	if err != nil {
		return time.Time{}, err
	}
	return time.Unix(record.Since, 0), id.Stable.Set([]byte(keyBuild), text)
}

func (id *Identity) BuildAge(now time.Time) time.Duration { return now.Sub(id.BuildSince) }
