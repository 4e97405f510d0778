package cli

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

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
	Replicas        struct{ Replica []Replica }
}

// Replica is the condition of a key in another region.
type Replica struct {
	RegionId, KeyState, PrimaryRegion, Reason string
	Problem                                   protocol.ReplicaProblem
	Versions                                  int
	AliasConflicts                            struct{ AliasName []string }
}

// DescribeReplicas makes the session's region ask the other regions of a key for its condition there.
func (s *Session) DescribeReplicas(ctx context.Context, ref string) (ReplicatedKey, ResponseInfo, error) {
	var k ReplicatedKey
	resp, err := s.CallMeridian(ctx, protocol.ActionDescribeKeyReplicas, map[string]string{"KeyId": ref}, &k)
	return k, NewResponseInfo(resp), err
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

// KeyRegions is a MultiRegion in the form in which commands print it.
type KeyRegions struct {
	Primary        string   `json:"primary_region"` // empty after that region has been restored
	Regions        []string `json:"regions"`
	LastOrder      string   `json:"last_order,omitempty"` // with --everywhere: enable, disable or delete
	PendingVersion string   `json:"pending_version,omitempty"`
}

// View converts m for printing. It returns nil if m is nil.
func (m *MultiRegion) View() *KeyRegions {
	if m == nil {
		return nil
	}
	return &KeyRegions{m.PrimaryRegion, append([]string{}, m.Regions.RegionId...), m.Order, m.PendingKeyVersion}
}

// Has reports whether a region is one of the key's regions. r may be nil.
func (r *KeyRegions) Has(region string) bool { return r != nil && slices.Contains(r.Regions, region) }

// String lists the regions, and marks the primary one. It returns "" if r is nil.
func (r *KeyRegions) String() string {
	if r == nil {
		return ""
	}
	var names []string
	for _, region := range r.Regions {
		if region == r.Primary {
			region += " (primary)"
		}
		names = append(names, region)
	}
	return strings.Join(names, ", ")
}

// IsShared reports whether the key is in the region that described it, and in at least one more. That is not so for the
// copy that a removed region keeps.
func (k Key) IsShared() bool { return k.MultiRegion.Has(k.Region) && len(k.MultiRegion.Regions) > 1 }

// CheckPrimary returns an error unless the region that described the key is its primary region. That includes a key
// that has never been replicated. operation names the thing that needs the primary region.
func (k Key) CheckPrimary(operation string) error {
	switch r := k.MultiRegion; {
	case r == nil || r.Primary == k.Region:
		return nil
	case r.Primary == "":
		return fmt.Errorf("%s needs the primary region of key %s, which has had none since %s was restored: run "+
			"meridian key promote %s in the region that should be primary or, if another region has been promoted, "+
			"meridian key replica add %[4]s --to %[3]s --take-over there", operation, k.ID, k.Region, k.ID)
	default:
		return fmt.Errorf("%s needs the primary region of key %s: pass --region %s or, if that region is lost, first "+
			"run meridian key promote %s --lost %s", operation, k.ID, r.Primary, k.ID, r.Primary)
	}
}

// regionFields returns the label and value pairs that describe a key's regions.
func (k Key) regionFields() []string {
	r := k.MultiRegion
	if r == nil {
		return nil
	}
	var primary, removed, order, pending string
	switch {
	case r.Primary == "":
		primary = "none since this region was restored; see meridian key replica list"
	case !r.Has(r.Primary):
		primary = r.Primary
	}
	if k.Region != "" && !r.Has(k.Region) {
		removed = "is not one of the key's regions, and gets no new versions"
	}
	if r.LastOrder != "" {
		order = r.LastOrder + " everywhere"
	}
	if r.PendingVersion != "" {
		pending = r.PendingVersion + ", used once every region has it"
	}
	return []string{
		"regions", r.String(),
		"primary region", primary,
		"this copy", removed,
		"last order", order,
		"pending version", pending,
	}
}
