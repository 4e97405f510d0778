package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/join"
	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/crypto/seal"
	"meridian/store"
)

// Origin is the state that a file is of.
type Origin struct {
	Region    string    `json:"region"`
	ClusterID string    `json:"cluster_id"`
	DataEpoch string    `json:"data_epoch"`
	Began     time.Time `json:"began"` // that epoch
	Index     uint64    `json:"index"`
	Time      time.Time `json:"time"`
}

// OriginOf is that of a view of a region.
func OriginOf(v *store.View, now time.Time) Origin {
	r, _ := v.Region()
	return Origin{r.Region, hex.EncodeToString(r.ClusterID), hex.EncodeToString(r.DataEpoch), cmp.Or(r.Restored, r.Created), v.Index(), now.UTC().Truncate(time.Millisecond)}
}

// Before reports whether another is a later state of the same data epoch, or one of a later epoch.
func (o Origin) Before(other Origin) bool {
	if o.DataEpoch != other.DataEpoch {
		return o.Began.Before(other.Began)
	}
	return o.Index < other.Index
}

// binding is the place of a part of a file under the keyring.
func (o Origin) binding(part string) crypto.Binding {
	return crypto.Binding{Region: o.Region, Purpose: crypto.PurposeBackup, Name: part}
}

// Manifest says what a backup is.
type Manifest struct {
	Origin
	// StaleSince is set by a node without a leader: what was acknowledged after it may be missing.
	StaleSince   time.Time       `json:"stale_since,omitzero"`
	Account      string          `json:"account"`
	Node         string          `json:"node"` // that has made it
	Build        string          `json:"build"`
	FeatureLevel uint32          `json:"feature_level"`
	Members      []protocol.Peer `json:"members"`
	Keys         uint64          `json:"keys"`
	Versions     uint64          `json:"versions"`
	Aliases      uint64          `json:"aliases"`

	Keyrings []store.WrappedKeyring `json:"keyrings"`
	Canary   []byte                 `json:"canary"`
	Settings []byte                 `json:"settings"` // join.Settings without the root key, wrapped by the keyring
}

// ManifestOf is what a view tells of a manifest.
func ManifestOf(v *store.View, now time.Time) *Manifest {
	r, _ := v.Region()
	t := v.Totals()
	return &Manifest{
		Origin: OriginOf(v, now), Account: r.Account, FeatureLevel: r.FeatureLevel,
		Keys: t.Keys, Versions: t.Versions, Aliases: t.Aliases, Keyrings: r.Keyrings, Canary: r.Canary,
	}
}

// SetSettings adds what clients need to go on that is not in the state, their access key above all.
func (m *Manifest) SetSettings(ring keys.Ring, s join.Settings) error {
	plain, err := json.Marshal(s)
	defer clear(plain)
	if err == nil {
		m.Settings, err = ring.Wrap(m.binding("settings"), plain)
	}
	return err
}

func (m *Manifest) settings(ring keys.Ring) (s join.Settings, err error) {
	plain, err := ring.Unwrap(m.binding("settings"), m.Settings)
	if err != nil {
		return s, err
	}
	defer plain.Wipe()
	err = json.Unmarshal(plain, &s)
	return s, err
}

// Complete is the time up to which the backup has every acknowledged write.
func (m *Manifest) Complete() time.Time { return cmp.Or(m.StaleSince, m.Time) }

// RootKeys names those that open the backup, as the line "id" of their files does.
func (m *Manifest) RootKeys() string {
	var ids []string
	for _, k := range m.Keyrings {
		ids = append(ids, k.KeyID)
	}
	return strings.Join(ids, " or ")
}

// unlock opens the keyring, which the caller closes.
func (m *Manifest) unlock(ctx context.Context, root seal.Provider) (*crypto.Keyring, error) {
	cluster, err := hex.DecodeString(m.ClusterID)
	if err != nil {
		return nil, errForged
	}
	ring, _, err := keys.OpenKeyring(ctx, root, store.Region{Region: m.Region, ClusterID: cluster, Keyrings: m.Keyrings, Canary: m.Canary})
	switch {
	case errors.Is(err, seal.ErrOtherKey):
		return nil, Flaw(fmt.Sprintf("is of region %s and needs the root key with the id %s; this one is %v", m.Region, m.RootKeys(), root))
	case errors.Is(err, seal.ErrUnwrap), errors.Is(err, crypto.ErrUnwrap):
		return nil, errForged
	}
	return ring, err
}
