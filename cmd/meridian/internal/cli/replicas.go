package cli

import (
	"context"
	"slices"
	"strconv"

	"meridian/cluster/api/protocol"
)

// MultiRegion is the part of an API response that describes a key that has ever been replicated.
type MultiRegion struct {
	PrimaryRegion     string // empty after that region has been restored
	Regions           struct{ RegionId []string }
	Order             string // the last change in all regions: enable, disable, delete or empty
	PendingKeyVersion string
}

// Has reports whether a region is one of the key's regions. m may be nil.
func (m *MultiRegion) Has(region string) bool {
	return m != nil && slices.Contains(m.Regions.RegionId, region)
}

// ReplicatedKey is the response of DescribeKeyReplicas, and an entry in that of ListReplicatedKeys.
type ReplicatedKey struct {
	KeyId, KeyState string
	Versions        int
	MultiRegion     *MultiRegion // nil if the key has never been replicated
	Replicas        struct {
		Replica []struct {
			RegionId, KeyState, PrimaryRegion, Problem, Reason string
			Versions                                           int
		}
	}
}

// ReplicatedKeys lists the keys of the session's region that have ever been replicated. If live is set, the region also
// asks each key's other regions.
func (s *Session) ReplicatedKeys(ctx context.Context, live bool) ([]ReplicatedKey, ResponseInfo, error) {
	var keys []ReplicatedKey
	position := map[string]int{} // a key that changes during the listing appears twice
	params := map[string]string{"Live": strconv.FormatBool(live)}
	for {
		var page struct {
			Keys   struct{ Key []ReplicatedKey }
			Marker string
		}
		resp, err := s.CallMeridian(ctx, protocol.ActionListReplicatedKeys, params, &page)
		if err != nil {
			return nil, ResponseInfo{}, err
		}
		for _, k := range page.Keys.Key {
			if i, seen := position[k.KeyId]; seen {
				keys[i] = k
				continue
			}
			position[k.KeyId] = len(keys)
			keys = append(keys, k)
		}
		if page.Marker == "" {
			return keys, NewResponseInfo(resp), nil
		}
		params["Marker"] = page.Marker
	}
}
