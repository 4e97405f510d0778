package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/membership/join"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
)

// Origin identifies the state from which a backup or list was taken.
type Origin struct {
	Region    string    `json:"region"`
	ClusterID string    `json:"cluster_id"`
	DataEpoch string    `json:"data_epoch"` // changes with each restore
	Began     time.Time `json:"began"`      // when the data epoch began
	Index     uint64    `json:"index"`      // the state's Raft index
	Time      time.Time `json:"time"`
}

// OriginOf returns the origin of a file that is taken from v at now.
func OriginOf(v *store.View, now time.Time) Origin {
	r, _ := v.Region()
	return Origin{
		Region:    r.Region,
		ClusterID: hex.EncodeToString(r.ClusterID),
		DataEpoch: hex.EncodeToString(r.DataEpoch),
		Began:     cmp.Or(r.Restored, r.Created),
		Index:     v.Index(),
		Time:      now.UTC().Truncate(time.Millisecond),
	}
}

// Before reports whether o is older than other: by index within a data epoch, and otherwise by the start of the epochs.
func (o Origin) Before(other Origin) bool {
	if o.DataEpoch != other.DataEpoch {
		return o.Began.Before(other.Began)
	}
	return o.Index < other.Index
}

// binding returns the context under which the keyring wraps or fingerprints the named part of a file.
func (o Origin) binding(part string) crypto.Binding {
	return crypto.Binding{Region: o.Region, Purpose: crypto.PurposeBackup, Name: part}
}

// Manifest is the header of a backup. It can be read without the root key.
type Manifest struct {
	Origin
	// StaleSince is set if the node had no leader. Writes that were acknowledged after this time may be missing.
	StaleSince   time.Time       `json:"stale_since,omitzero"`
	Account      string          `json:"account"`
	Node         string          `json:"node"` // the node that took the backup
	Build        string          `json:"build"`
	FeatureLevel uint32          `json:"feature_level"`
	Members      []protocol.Peer `json:"members"`
	Keys         uint64          `json:"keys"`
	Versions     uint64          `json:"versions"`
	Aliases      uint64          `json:"aliases"`

	Keyrings []store.WrappedKeyring `json:"keyrings"`
	Keyring  store.EncryptedKeyring `json:"keyring,omitzero"`
	Canary   []byte                 `json:"canary"`
	Settings []byte                 `json:"settings"` // join.Settings without the root key, wrapped by the keyring
}

// ManifestOf returns a manifest with the fields that come from the state. The caller sets the others.
func ManifestOf(v *store.View, now time.Time) *Manifest {
	r, _ := v.Region()
	t := v.Totals()
	return &Manifest{
		Origin: OriginOf(v, now), Account: r.Account, FeatureLevel: r.FeatureLevel,
		Keys: t.Keys, Versions: t.Versions, Aliases: t.Aliases,
		Keyrings: r.Keyrings, Keyring: r.Keyring, Canary: r.Canary,
	}
}

// SetSettings wraps and stores the settings that are not in the state, but that clients depend on after a restore. The
// most important is the root's access key. It stores all of s, so the caller must leave s.RootKey empty.
func (m *Manifest) SetSettings(ring keys.Ring, s join.Settings) error {
	plain, err := json.Marshal(s)
	defer clear(plain)
	if err == nil {
		m.Settings, err = ring.Wrap(m.binding("settings"), plain)
	}
	return err
}

func (m *Manifest) unwrapSettings(ring keys.Ring) (s join.Settings, err error) {
	plain, err := ring.Unwrap(m.binding("settings"), m.Settings)
	if err != nil {
		return s, err
	}
	defer plain.Wipe()
	err = json.Unmarshal(plain, &s)
	return s, err
}

// CompleteUntil returns the time up to which the backup has every acknowledged write.
func (m *Manifest) CompleteUntil() time.Time { return cmp.Or(m.StaleSince, m.Time) }

// DateWarning returns a warning if the backup is dated in the future, and "" otherwise.
func (m *Manifest) DateWarning(now time.Time) string {
	const tolerance = 5 * time.Minute // as between the nodes
	if m.Time.Sub(now) <= tolerance {
		return ""
	}
	return "The backup is dated in the future, so its node's clock or this host's is wrong. A backup with an earlier " +
		"name may be newer: use the one for which meridian backup check shows the highest index"
}

// RootKeys returns the ids of the root keys that can open the backup, joined with "or". An id is the "id" line of a
// root key file.
func (m *Manifest) RootKeys() string {
	var ids []string
	for _, k := range m.Keyrings {
		ids = append(ids, k.KeyID)
	}
	return strings.Join(ids, " or ")
}

// HasHolder reports whether the key with the given id opens the backup.
func (m *Manifest) HasHolder(keyID string) bool {
	return slices.ContainsFunc(m.Keyrings, func(k store.WrappedKeyring) bool { return k.KeyID == keyID })
}

// NeededKey describes the keys that open the backup, for an error message.
func (m *Manifest) NeededKey() string {
	if m.Keyring.Generation == 0 {
		return "the root key that has the id " + m.RootKeys()
	}
	return "a recovery key, shared key or node key that the region had when the backup was made (id " +
		m.RootKeys() + ")"
}

// KeyringRegion returns those parts of the backup's region that are needed to open its keyring.
func (m *Manifest) KeyringRegion() store.Region {
	cluster, _ := hex.DecodeString(m.ClusterID) // NewReader rejects a malformed id, and ManifestOf writes none
	return store.Region{
		Region: m.Region, ClusterID: cluster,
		Keyrings: m.Keyrings, Keyring: m.Keyring, Canary: m.Canary,
	}
}

// OpenKeyring opens the backup's keyring with its root key, or with any of its holders. The caller must close it.
func (m *Manifest) OpenKeyring(ctx context.Context, root seal.Provider) (*keys.Keyring, error) {
	ring, err := keys.Open(ctx, m.KeyringRegion(), root)
	switch {
	case errors.Is(err, seal.ErrOtherKey) && m.Keyring.Generation > 0:
		return nil, InvalidFileError(fmt.Sprintf(
			"belongs to region %s and needs %s; the given key is %v", m.Region, m.NeededKey(), root))
	case errors.Is(err, seal.ErrOtherKey):
		return nil, InvalidFileError(fmt.Sprintf(
			"belongs to region %s and needs the root key with id %s; the given root key is %v",
			m.Region, m.RootKeys(), root))
	case errors.Is(err, seal.ErrUnwrap), errors.Is(err, crypto.ErrUnwrap):
		return nil, errForged
	}
	return ring, err
}
