package store

import (
	"errors"
	"math"
	"slices"

	"meridian/store/internal/record"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// CanBeReplayed reports whether applying the whole log again would recreate the stored lock-outs and issuers. Release
// 0.7.0, if built with Go 1.27, has accepted commands with characters that [Store.Apply] rejects.
func (v *View) CanBeReplayed() (bool, error) {
	issuers, errIssuers := v.allIssuers()
	lockOuts, errLockOuts := listRegionRecords[storepb.LockOut](v, record.LockOutKey, "", math.MaxInt)
	hasNewerClaim := slices.ContainsFunc(issuers, func(i *storepb.Issuer) bool {
		return workload.HasNewerCharacter(i.NameClaim)
	})
	hasNewerPerson := slices.ContainsFunc(lockOuts, func(l *storepb.LockOut) bool {
		return workload.HasNewerCharacter(l.Person)
	})
	return !hasNewerClaim && !hasNewerPerson, errors.Join(errIssuers, errLockOuts)
}
