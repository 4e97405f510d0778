package pairing

import (
	"context"
	"fmt"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/store"
)

// CheckRejoin returns an error unless Here may be the survivor of a rejoin.
func (rs Regions) CheckRejoin() error {
	here := rs.Here
	there := rs.There
	switch {
	case here.Client.Explain:
		return nil
	case here.wasUnpairedFrom(there) && !there.isActive() && !there.HasTakenOver():
		return nil // the regions have changed their copies since, so only a merge can pair them again
	case !HasPartner(here.status) && HasPartner(there.status):
		return fmt.Errorf("%s is not paired, but %s is: run meridian region rejoin in %[2]s", here.ID, there.ID)
	case !HasPartner(here.status):
		return clierr.Fail(clierr.ExitNotFound, fmt.Errorf("%s is not paired: run meridian region pair", here.ID))
	case here.HasTakenOver(), here.isActive() && !there.HasTakenOver():
		return nil
	case there.isActive() || there.HasTakenOver():
		return fmt.Errorf("%s is in the state %s and %s in the state %s, so %[3]s has the newer data: run meridian "+
			"region rejoin there. To overwrite that data instead, first run meridian region takeover --lost %[3]s here",
			here.ID, here.status.State, there.ID, there.status.State)
	}
	return nil
}

func (r *Region) wasUnpairedFrom(other *Region) bool {
	return r.status.State == protocol.PairEnded && r.status.Partner == other.ID
}

// HasTakenOver reports whether the region had taken over when Inspect asked it.
func (r *Region) HasTakenOver() bool {
	return r.status.State == protocol.PairSurvivor || r.status.State == protocol.PairMerging
}

// NeedRejoin reports whether a rejoin has yet to start. That is not so if one is in progress in both regions, or if
// they are paired and agree.
func (rs Regions) NeedRejoin() bool {
	if rs.ArePaired() {
		return rs.Here.status.Mismatch != "" || rs.There.status.Mismatch != ""
	}
	hereHasStarted := rs.Here.isActive() || rs.Here.status.State == protocol.PairMerging
	thereHasStarted := rs.There.isActive() || rs.There.status.State == protocol.PairReturning
	return !hereHasStarted || !thereHasStarted || !rs.haveSameGeneration()
}

// FormerDefaultKey returns the id of the key that alias/default named in There before that region was rebuilt, or "" if
// it was not.
func (rs Regions) FormerDefaultKey() string {
	if rs.There.status.State != protocol.PairNone {
		return ""
	}
	return rs.Here.status.PartnerDefaultKey
}

// Rejoin starts a rejoin in both regions. They must be linked, and Here must have taken over. The caller calls Await
// next.
func (rs Regions) Rejoin(ctx context.Context) error {
	generation := rs.nextGeneration()
	if err := rs.Here.Client.RejoinRegion(ctx, rs.Here.request(), protocol.RoleSurvivor, generation); err != nil {
		return unfinished(rs.Here.wrap(err))
	}
	request := rs.There.request()
	if rs.There.level >= store.OneNameLevel {
		request.DefaultKeyID = rs.FormerDefaultKey()
	}
	if err := rs.There.Client.RejoinRegion(ctx, request, protocol.RoleReturning, generation); err != nil {
		return unfinished(rs.There.wrap(err))
	}
	return nil
}
