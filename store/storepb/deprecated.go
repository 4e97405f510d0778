package storepb

import "time"

// Ended is the former name of [AccessKey.Expired].
//
// Deprecated: Use [AccessKey.Expired].
func (k *AccessKey) Ended(now time.Time) bool {
	return k.Expired(now)
}
