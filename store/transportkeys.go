package store

import (
	"errors"
	"slices"
	"time"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// TransportKey is a key pair for receiving data keys from other regions. It is shared between readers and must not be
// modified.
type TransportKey struct {
	Version uint32 // starts at 1
	Public  []byte // the public key, crypto.TransportPublicBytes long
	Wrapped []byte // the private key, wrapped by the region's KEK
	Created time.Time
}

// ErrNoTransportKey means that the region has no transport key with the requested version, or none at all yet.
var ErrNoTransportKey = errors.New("store: no such transport key")

// maxTransportKeys is the number of transport keys that are kept: the newest, and its predecessor for transfers in
// flight.
const maxTransportKeys = 2

// addTransportKey adds the next version of the transport key and keeps only the newest maxTransportKeys versions. It
// rejects the command unless c.Expected is the newest version, or 0 if there is none yet.
func (a *applier) addTransportKey(c *storepb.AddTransportKey) (*storepb.Result, error) {
	switch {
	case len(c.Public) != crypto.TransportPublicBytes:
		return nil, rejectInvalid("a transport key with a public half of %d bytes", len(c.Public))
	case len(c.Wrapped) == 0:
		return nil, rejectInvalid("a transport key without a private half")
	}
	keys := new(storepb.TransportKeysRecord)
	a.load(record.Region, record.TransportKeys, keys)
	newest := uint32(0)
	if n := len(keys.Keys); n > 0 {
		newest = keys.Keys[n-1].Version
	}
	if c.Expected != newest {
		return nil, reject(storepb.Code_PRIMARY_CHANGED)
	}
	keys.Keys = append(keys.Keys, &storepb.TransportKeyRecord{
		Version:   newest + 1,
		Public:    c.Public,
		Wrapped:   c.Wrapped,
		CreatedMs: a.timestamp,
	})
	if extra := len(keys.Keys) - maxTransportKeys; extra > 0 {
		keys.Keys = keys.Keys[extra:]
	}
	a.caches.transport.invalidate(struct{}{}, a.index)
	a.put(record.Region, record.TransportKeys, keys)
	return &storepb.Result{Code: storepb.Code_OK, TransportVersion: newest + 1}, nil
}

// TransportKeys returns the region's transport keys, oldest first. A region that is still being bootstrapped has none.
// The result is shared between readers and must not be modified.
func (v *View) TransportKeys() ([]*TransportKey, error) {
	return readCached(v, v.caches.transport, struct{}{}, v.readTransportKeys)
}

func (v *View) readTransportKeys() (keys []*TransportKey, err error) {
	t, err := v.table(record.Region)
	if err != nil {
		return nil, err
	}
	r := new(storepb.TransportKeysRecord)
	if _, err := t.load(record.TransportKeys, r); err != nil {
		return nil, err
	}
	for _, k := range r.Keys {
		keys = append(keys, &TransportKey{
			Version: k.Version,
			Public:  k.Public,
			Wrapped: k.Wrapped,
			Created: timeFromMs(k.CreatedMs),
		})
	}
	return keys, nil
}

// TransportKey returns the transport key with the given version, or the newest if version is 0. It returns
// [ErrNoTransportKey] if there is no such key.
func (v *View) TransportKey(version uint32) (*TransportKey, error) {
	keys, err := v.TransportKeys()
	if err != nil {
		return nil, err
	}
	if version == 0 && len(keys) > 0 {
		return keys[len(keys)-1], nil
	}
	i := slices.IndexFunc(keys, func(k *TransportKey) bool { return k.Version == version })
	if i < 0 {
		return nil, ErrNoTransportKey
	}
	return keys[i], nil
}
