package kms

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"meridian/cluster/protocol"
)

// ReplicatedKey is the response of DescribeKeyReplicas, and an entry in that of ListReplicatedKeys.
type ReplicatedKey struct {
	KeyId, KeyState string
	Versions        int
	MultiRegion     *KeyRegions // nil if the key has never been replicated
	Pairing         *Pairing
	Replicas        []Replica
}

// Replica is the condition of a key in another region.
type Replica struct {
	RegionId, KeyState, PrimaryRegion, Reason string
	Problem                                   protocol.ReplicaProblem
	Versions                                  int
	AliasConflicts                            []string
	Ahead                                     bool // the region has a change that the client's region lacks
}

// DescribeReplicas makes the client's region ask the other regions of a key for its condition there.
func (c *Client) DescribeReplicas(ctx context.Context, ref string) (ReplicatedKey, ResponseInfo, error) {
	return call[ReplicatedKey](ctx, c, protocol.ActionDescribeKeyReplicas, params{"KeyId": ref})
}

// ReplicaQuery holds the options of ReplicatedKeys.
type ReplicaQuery struct {
	Live bool // the region also asks each key's other regions
	// SkipPaired lets the region leave out the paired keys that have no third region and are not pending deletion.
	SkipPaired bool `param:"optional"`
}

// ReplicatedKeys returns the region's keys that have ever been replicated.
func (c *Client) ReplicatedKeys(
	ctx context.Context, q ReplicaQuery,
) (keys []ReplicatedKey, last ResponseInfo, _ error) {
	position := map[string]int{} // a key that changes during the listing appears twice
	for k, err := range pages("", func(marker string) ([]ReplicatedKey, string, error) {
		p := encode(q).with("Marker", marker)
		body, info, err := call[listBody[ReplicatedKey]](ctx, c, protocol.ActionListReplicatedKeys, p)
		last = info
		return body.Keys, body.Marker, err
	}) {
		if err != nil {
			return nil, ResponseInfo{}, err
		}
		if i, seen := position[k.KeyId]; seen {
			keys[i] = k
			continue
		}
		position[k.KeyId] = len(keys)
		keys = append(keys, k)
	}
	return keys, last, nil
}

// RemainingCopy is another region's copy of a key that the client's region has deleted.
type RemainingCopy struct {
	KeyID, KeyState, PrimaryRegion string
	ResponseInfo                   // its Region has deleted the key
}

// ListRemainingCopies lists the copies that a region still holds.
func (c *Client) ListRemainingCopies(ctx context.Context, region string) iter.Seq2[RemainingCopy, error] {
	return markedPages[RemainingCopy](ctx, c, protocol.ActionListRemainingCopies, params{"Region": region})
}

// ReplicaChange is the input of the methods that change a key's regions. A dry run that passes returns no error.
type ReplicaChange struct {
	KeyID, Region string
	DryRun        bool
}

// NewReplica is the response of ReplicateKey.
type NewReplica struct {
	KeyState       string
	Versions       int
	AliasConflicts []string
	Returned       bool // the region had the key before
}

// ReplicaAddition is the input of ReplicateKey.
type ReplicaAddition struct {
	ReplicaChange
	KeepAliasConflicts bool // an alias that names another key in that region is not an error
	WithoutPartner     bool `param:"optional"`
}

// ReplicateKey adds a region to a key.
func (c *Client) ReplicateKey(ctx context.Context, r ReplicaAddition) (NewReplica, ResponseInfo, error) {
	replica, info, err := call[NewReplica](ctx, c, protocol.ActionReplicateKey, encode(r))
	return replica, info, ignorePassedDryRun(err)
}

// RemoveKeyReplica removes a region from a key, and reports whether that region knows of its removal.
func (c *Client) RemoveKeyReplica(ctx context.Context, r ReplicaChange) (bool, ResponseInfo, error) {
	body, info, err := call[struct{ Told bool }](ctx, c, protocol.ActionRemoveKeyReplica, encode(r))
	return body.Told, info, ignorePassedDryRun(err)
}

// UpdatePrimaryRegion makes the client's copy of a key follow a region, and removes the lost regions from the key.
func (c *Client) UpdatePrimaryRegion(ctx context.Context, r ReplicaChange, lost ...string) error {
	_, err := c.send(ctx, protocol.ActionUpdatePrimaryRegion, encode(r).with("Lost", strings.Join(lost, ",")))
	return ignorePassedDryRun(err)
}

// KeyRegions describes the regions of a key that has ever been replicated.
type KeyRegions struct {
	Primary        string   `json:"primary_region" api:"PrimaryRegion"` // empty after that region has been restored
	Regions        []string `json:"regions" api:",always"`
	LastOrder      string   `json:"last_order,omitempty" api:"Order"` // with --everywhere: enable, disable or delete
	PendingVersion string   `json:"pending_version,omitempty" api:"PendingKeyVersion"`
}

// Has reports whether a region is one of the key's regions. r may be nil.
func (r *KeyRegions) Has(region string) bool { return r != nil && slices.Contains(r.Regions, region) }

// IsBlocked reports whether the last global change keeps the key from serving in any region. r may be nil.
func (r *KeyRegions) IsBlocked() bool {
	return r != nil && (r.LastOrder == "disable" || r.LastOrder == "delete")
}

// String lists the regions, and marks the primary one. It returns "" if r is nil.
func (r *KeyRegions) String() string { return r.list("primary") }

// list names the regions, with a label after the primary one.
func (r *KeyRegions) list(label string) string {
	if r == nil {
		return ""
	}
	var names []string
	for _, region := range r.Regions {
		if region == r.Primary {
			region += " (" + label + ")"
		}
		names = append(names, region)
	}
	return strings.Join(names, ", ")
}

// RegionsText lists the key's regions. For a key that is only in a pair, it calls the primary region its home.
func (k Key) RegionsText() string {
	if k.Pairing.IsPaired() && k.MultiRegion != nil && len(k.MultiRegion.Regions) <= 2 {
		return k.MultiRegion.list("home")
	}
	return k.MultiRegion.String()
}

// IsShared reports whether the key is in the region that described it, and in at least one more. That is not so for the
// copy that a removed region keeps.
func (k Key) IsShared() bool { return k.MultiRegion.Has(k.Region) && len(k.MultiRegion.Regions) > 1 }

// CheckPrimary returns an error unless the region that described the key is its primary region. That includes a key
// that has never been replicated. operation names the thing that needs the primary region.
func (k Key) CheckPrimary(operation string) error {
	switch r := k.MultiRegion; {
	case r == nil || r.Primary == k.Region || k.Pairing.IsMoving():
		return nil
	case k.Pairing.IsPaired() && r.Primary == "":
		return fmt.Errorf("%s needs the home region of key %s, which has had none since %s was restored: run meridian "+
			"region rejoin --dry-run in the partner or, if that is lost, meridian region takeover here. See %s",
			operation, k.ID, k.Region, protocol.LostRegionPage)
	case k.Pairing.IsPaired():
		return fmt.Errorf("%s needs the home region of key %s: run it in %s or, if that region is lost, first run "+
			"meridian region takeover --lost %[3]s. See %s", operation, k.ID, r.Primary, protocol.LostRegionPage)
	case r.Primary == "":
		return fmt.Errorf("%s needs the primary region of key %s, which has had none since %s was restored: run "+
			"meridian key promote %s in the region that should be primary or, if another region has been promoted, "+
			"meridian key replica add %[4]s --to %[3]s --take-over there", operation, k.ID, k.Region, k.ID)
	default:
		return fmt.Errorf("%s needs the primary region of key %s: pass --region %s or, if that region is lost, first "+
			"run meridian key promote %s --lost %s. See %s",
			operation, k.ID, r.Primary, k.ID, r.Primary, protocol.LostRegionPage)
	}
}
