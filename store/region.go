package store

import (
	"slices"
	"time"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// Region holds a region's identity, wrapped keyring and feature level. Its slices are shared between readers and must
// not be modified.
type Region struct {
	ClusterID    []byte // 16 random bytes; never changes
	DataEpoch    []byte // 16 random bytes; replaced by each ForceNewCluster
	Region       string
	Account      string
	Keyrings     []WrappedKeyring // the same keyring, wrapped by each root key
	Canary       []byte           // a known plaintext, wrapped by the KEK
	FeatureLevel uint32
	Created      time.Time
	Restored     time.Time // time of the last ForceNewCluster; zero if there was none
}

// Identity returns the cluster id followed by the data epoch. All nodes of a region have the same identity, and a
// cluster restored from their data has a different one.
func (r Region) Identity() []byte { return slices.Concat(r.ClusterID, r.DataEpoch) }

// WrappedKeyring is the region's keyring wrapped by a root key.
type WrappedKeyring struct {
	Provider   string `json:"provider"` // name of the seal provider
	KeyID      string `json:"key_id"`   // the root key, or root key version, that wrapped the keyring
	Ciphertext []byte `json:"ciphertext"`
}

// NodeRecord binds a node id to the incarnation of the node's data that was registered for it.
type NodeRecord struct {
	Incarnation []byte // 16 bytes, random
	Registered  time.Time
}

// initRegion creates the region record. It rejects the command if the region already exists.
func (a *applier) initRegion(c *storepb.InitRegion) (*storepb.Result, error) {
	switch {
	case len(c.ClusterId) != record.IDBytes:
		return nil, rejectInvalid("cluster id of %d bytes", len(c.ClusterId))
	case len(c.DataEpoch) != record.IDBytes:
		return nil, rejectInvalid("data epoch of %d bytes", len(c.DataEpoch))
	case c.Region == "":
		return nil, rejectInvalid("no region")
	case c.FeatureLevel == 0:
		return nil, rejectInvalid("no feature level")
	}
	if err := checkLevelSupported(c.FeatureLevel); err != nil {
		return nil, err
	}
	if a.has(record.Region, record.RegionKey) {
		return nil, reject(storepb.Code_REGION_EXISTS)
	}
	a.caches.region.invalidate(struct{}{}, a.index)
	a.put(record.Region, record.RegionKey, &storepb.RegionRecord{
		ClusterId:    c.ClusterId,
		DataEpoch:    c.DataEpoch,
		Region:       c.Region,
		Account:      c.Account,
		Keyrings:     c.Keyrings,
		Canary:       c.Canary,
		FeatureLevel: c.FeatureLevel,
		CreatedMs:    a.timestamp,
	})
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

// registerNode binds a node id to an incarnation of the node's data. Registering the same incarnation again succeeds; a
// different incarnation is rejected.
func (a *applier) registerNode(c *storepb.RegisterNode) (*storepb.Result, error) {
	if c.Id == "" || len(c.Id) > maxNameBytes || len(c.Incarnation) != record.IDBytes {
		return nil, rejectInvalid("node id of %d bytes, incarnation of %d", len(c.Id), len(c.Incarnation))
	}
	old := new(storepb.NodeRecord)
	found := a.load(record.Nodes, []byte(c.Id), old)
	if found && string(old.Incarnation) != string(c.Incarnation) {
		return nil, reject(storepb.Code_NODE_EXISTS)
	}
	if !found {
		node := &storepb.NodeRecord{Incarnation: c.Incarnation, RegisteredMs: a.timestamp}
		a.put(record.Nodes, []byte(c.Id), node)
	}
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

// requireRegion rejects the current command if the region has not been initialized.
func (a *applier) requireRegion() error {
	a.hasRegion = a.hasRegion || a.has(record.Region, record.RegionKey)
	if !a.hasRegion {
		return reject(storepb.Code_REGION_MISSING)
	}
	return nil
}

func decodeRegion(r *storepb.RegionRecord) *Region {
	region := &Region{
		ClusterID:    r.ClusterId,
		DataEpoch:    r.DataEpoch,
		Region:       r.Region,
		Account:      r.Account,
		Canary:       r.Canary,
		FeatureLevel: r.FeatureLevel,
		Created:      timeFromMs(r.CreatedMs),
		Restored:     timeFromMs(r.RestoredMs),
	}
	for _, k := range r.Keyrings {
		region.Keyrings = append(region.Keyrings, WrappedKeyring{k.Provider, k.KeyId, k.Ciphertext})
	}
	return region
}
