package keys

import (
	"errors"
	"fmt"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// TransportKey unwraps a version of the region's transport key as of v. Version 0 selects the newest. Its errors
// include ErrSealed and store.ErrNoTransportKey.
func (m *Material) TransportKey(v *store.View, version uint32) (*crypto.TransportKey, error) {
	record, err := v.TransportKey(version)
	if err != nil {
		return nil, err
	}
	material, err := m.Unwrap(store.TransportBinding(m.region, record.Version), record.Wrapped)
	if errors.Is(err, ErrSealed) {
		return nil, err
	}
	var k *crypto.TransportKey
	if err == nil {
		k, err = crypto.ParseTransportKey(material)
		material.Wipe()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: transport key, version %d: %w", errMaterial, record.Version, err)
	}
	if string(k.Public().Bytes()) != string(record.Public) {
		return nil, fmt.Errorf("%w: transport key, version %d: the public and private keys do not match",
			errMaterial, record.Version)
	}
	return k, nil
}

// NewTransportKey generates a transport key and returns the command that adds it as version expected+1. expected is the
// current newest version, or 0 if there is none.
func (m *Material) NewTransportKey(expected uint32) (*storepb.AddTransportKey, error) {
	k, err := crypto.GenerateTransportKey()
	if err != nil {
		return nil, err
	}
	material, err := k.Marshal()
	if err != nil {
		return nil, err
	}
	defer material.Wipe()
	wrapped, err := m.Wrap(store.TransportBinding(m.region, expected+1), material)
	if err != nil {
		return nil, err
	}
	return &storepb.AddTransportKey{Expected: expected, Public: k.Public().Bytes(), Wrapped: wrapped}, nil
}
