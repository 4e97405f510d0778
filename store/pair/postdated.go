package pair

import (
	"slices"

	"meridian/store/storepb"
)

// The taker of a handover rejects the writes that are dated before it, because they may be replays. A client whose clock
// is ahead dates its writes later, so the giver remembers those dates for each access key, and passes them on.

// maxPostdated bounds the access keys that have a date of their own. One date stands for all further ones.
const maxPostdated = 128

// AddPostdated returns a new list that covers a write, without the dates that have passed.
func AddPostdated(all []*storepb.PostdatedWrite, accessKeyID string, datedMs, now int64) []*storepb.PostdatedWrite {
	all = slices.DeleteFunc(slices.Clone(all), func(w *storepb.PostdatedWrite) bool { return w.DatedMs <= now })
	if len(all) >= maxPostdated {
		accessKeyID = ""
	}
	latest := &storepb.PostdatedWrite{AccessKeyId: accessKeyID, DatedMs: max(datedMs, LatestDate(all, accessKeyID))}
	all = slices.DeleteFunc(all, func(w *storepb.PostdatedWrite) bool { return w.AccessKeyId == accessKeyID })
	return append(all, latest)
}

// LatestDate returns the latest date that a list has for an access key's writes, or 0.
func LatestDate(all []*storepb.PostdatedWrite, accessKeyID string) (ms int64) {
	for _, w := range all {
		if w.AccessKeyId == accessKeyID || w.AccessKeyId == "" {
			ms = max(ms, w.DatedMs)
		}
	}
	return ms
}
