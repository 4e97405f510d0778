package replica

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/storepb"
)

// MaxDeletionDays is the longest waiting period of a global deletion.
const MaxDeletionDays = 366

// Bounds on the values of a share. They are those of the API, or ensure that sums of times cannot overflow.
const (
	idBytes         = 16
	minDeletionDays = 7
	maxTimeMs       = 253402300799999 // the end of the year 9999
	maxIntervalMs   = 3660 * dayMs
)

var aliasName = regexp.MustCompile(`^alias/[A-Za-z0-9_/-]{1,255}$`)

// CheckShare returns an error unless a share from a region is well formed. The sender is not trusted to have checked.
func CheckShare(s *storepb.KeyShare, from string) error {
	if len(s.GetKeyId()) != idBytes {
		return errors.New("a key id has the wrong length")
	}
	if IsQuery(s) {
		if !proto.Equal(s, &storepb.KeyShare{KeyId: s.KeyId}) {
			return errors.New("a key has properties but no revision")
		}
		return nil
	}
	switch {
	case !areTimes(s.Revision, s.LastRotationMs, s.Initial.GetCreatedMs(), s.Initial.GetMaterialExpiresMs()):
		return errors.New("a time is out of range")
	case s.RotationIntervalMs < 0 || s.RotationIntervalMs > maxIntervalMs:
		return errors.New("the rotation interval is out of range")
	case s.Initial != nil && s.Initial.CreatedMs == 0:
		return errors.New("a key has no creation time")
	}
	return cmp.Or(checkRegions(s.Regions, from), checkOrder(s), checkVersions(s), checkAliases(s.Aliases))
}

func areTimes(times ...int64) bool {
	return !slices.ContainsFunc(times, func(ms int64) bool { return ms < 0 || ms > maxTimeMs })
}

func checkRegions(regions []string, from string) error {
	isInvalid := func(region string) bool { return !crypto.ValidRegion(region) }
	isSet := slices.IsSorted(regions) && len(slices.Compact(slices.Clone(regions))) == len(regions)
	if !isSet || len(regions) > MaxRegions || !slices.Contains(regions, from) || slices.ContainsFunc(regions, isInvalid) {
		return fmt.Errorf("the regions must be at most %d sorted names, including the sender", MaxRegions)
	}
	return nil
}

func checkOrder(s *storepb.KeyShare) error {
	switch order := s.Order; {
	case order == nil:
	case order.Kind < storepb.Order_ENABLE || order.Kind > storepb.Order_DELETE:
		return errors.New("a global change is of an unknown kind")
	case order.Revision <= 0 || order.Revision > s.Revision:
		return errors.New("a global change's revision is out of range")
	case order.Kind == storepb.Order_DELETE && (order.Days < minDeletionDays || order.Days > MaxDeletionDays):
		return errors.New("the waiting period of a deletion is out of range")
	}
	return nil
}

func checkVersions(s *storepb.KeyShare) error {
	for _, v := range s.Versions {
		if len(v.Id) != idBytes || crypto.VersionID(v.Id).IsZero() || v.CreatedMs == 0 || !areTimes(v.CreatedMs) {
			return errors.New("a version is malformed")
		}
	}
	listed := idSet(versionIDs(s.Versions))
	isImported := s.Origin == OriginExternal
	hasNoMaterial := isImported && len(s.Versions) == 0 && len(s.PrimaryVersion) == 0
	switch {
	case len(listed) != len(s.Versions):
		return errors.New("a version is listed twice")
	case !hasNoMaterial && !listed[string(s.PrimaryVersion)]:
		return errors.New("the primary version is not listed")
	case len(s.PendingVersion) > 0 && (!listed[string(s.PendingVersion)] || slices.Equal(s.PendingVersion, s.PrimaryVersion)):
		return errors.New("the pending version is not listed, or is the primary one")
	case isImported && (len(s.Versions) > 1 || s.RotationIntervalMs != 0):
		return errors.New("an imported key rotates")
	}
	return nil
}

func checkAliases(aliases []*storepb.SharedAlias) error {
	seen := make(map[string]bool, len(aliases))
	for _, a := range aliases {
		if !aliasName.MatchString(a.Name) || seen[a.Name] || !areTimes(a.MovedMs) {
			return errors.New("an alias is malformed, or is listed twice")
		}
		seen[a.Name] = true
	}
	return nil
}
