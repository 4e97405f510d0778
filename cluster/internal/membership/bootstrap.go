package membership

import (
	"encoding/json"
	"errors"

	"meridian/cluster/internal/certs"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/featurelevel"
	"meridian/crypto/seal"
	"meridian/store"
	"meridian/store/storepb"
)

// FinishFounding moves the authorities into the state, on the first node of a region, which is alone until then.
func FinishFounding(m *Membership, id *datadir.Identity, root seal.Provider) error {
	ctx := m.cfg.Life.Ctx
	var wrapped *seal.Wrapped
	if err := id.Stable.Load(datadir.IdentityFounding, &wrapped); err != nil || wrapped == nil {
		return err
	}
	plain, err := root.Unwrap(ctx, *wrapped, certs.FoundingAAD(m.cfg.Region))
	if err != nil {
		return err
	}
	defer plain.Wipe()
	var f certs.Founding
	if err := json.Unmarshal(plain, &f); err != nil {
		return err
	}
	if _, err := m.cfg.Propose(ctx, &storepb.Command{Body: featurelevel.RaiseTo(store.RosterLevel)}); err != nil {
		return err
	}
	if err := m.edit(ctx, false, func(s *Survey) error { return m.enter(s, &f) }); err != nil {
		return err
	}
	return id.Stable.Save(datadir.IdentityFounding, nil)
}

func (m *Membership) enter(s *Survey, f *certs.Founding) error {
	if s.Nodes != nil {
		return nil
	}
	seat := s.Seat(m.cfg.NodeID)
	seat.Address, seat.Key = m.cfg.Members.AddressOf(seat.Id), m.cfg.Members.Key(seat.Id)
	var errNodes, errAPI error
	s.Nodes, errNodes = f.Nodes.Seal(m.cfg.Certificates.Authorities)
	s.Api, errAPI = f.API.Seal(m.cfg.Certificates.Authorities)
	return errors.Join(errNodes, errAPI)
}
