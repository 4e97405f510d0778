package datadir

import (
	"encoding/json"
	"time"
)

// buildNote is what a data folder knows of the builds that ran on it.
type buildNote struct {
	Level uint32 `json:"level"` // feature level that the build knew
	Since int64  `json:"since"` // Unix seconds from which on builds of that level ran; 0: always
	Start uint64 `json:"start"` // count of the process that wrote this
}

// NoteBuild notes that a build runs on the folder, and returns since when only
// builds have that know its feature level. A process that left no note was of the
// first release. written is when the region last was: a clock that is not set yet must
// not make the build old.
func (id *Identity) NoteBuild(start uint64, level uint32, now, written time.Time) (since time.Time, err error) {
	if now.Before(written) {
		now = written
	}
	text, err := id.Stable.Bytes(identityBuild)
	if err != nil {
		return time.Time{}, err
	}
	var last buildNote
	if json.Unmarshal(text, &last) != nil {
		last = buildNote{} // there is none
	}
	note := buildNote{Level: level, Since: now.Unix(), Start: start}
	if start == 1 {
		note.Since = 0
	}
	if last.Start == start-1 && last.Level >= level && last.Since < note.Since {
		note.Since = last.Since
	}
	text, err = json.Marshal(note)
	if err != nil {
		return time.Time{}, err
	}
	return time.Unix(note.Since, 0), id.Stable.Set([]byte(identityBuild), text)
}

func (id *Identity) BuildAge(now time.Time) time.Duration { return now.Sub(id.BuildSince) }
