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

// FinishBootstrap raises a new region to store.MembershipLevel, and moves its CAs from the first node's data directory
// into the replicated state. That node is the only member until then. On any other node, and once it has succeeded, it
// does nothing.
func FinishBootstrap(m *Membership, id *datadir.Identity, root seal.Provider) error {
	ctx := m.cfg.Life.Ctx
	var wrapped *seal.Wrapped
	if err := id.Stable.Load(datadir.KeyBootstrapCAs, &wrapped); err != nil || wrapped == nil {
		return err
	}
	plain, err := root.Unwrap(ctx, *wrapped, certs.BootstrapAAD(m.cfg.Region))
	if err != nil {
		return err
	}
	defer plain.Wipe()
	var f certs.BootstrapCAs
	if err := json.Unmarshal(plain, &f); err != nil {
		return err
	}
	if _, err := m.cfg.Propose(ctx, &storepb.Command{Body: featurelevel.RaiseTo(store.MembershipLevel)}); err != nil {
		return err
	}
	if err := m.edit(ctx, false, func(s *View) error { return m.addBootstrapCAs(s, &f) }); err != nil {
		return err
	}
	return id.Stable.Save(datadir.KeyBootstrapCAs, nil)
}

// addBootstrapCAs adds the CAs and this node's address and key to the desired membership, unless it already has a CA
// for nodes.
func (m *Membership) addBootstrapCAs(s *View, f *certs.BootstrapCAs) error {
	if s.Nodes != nil {
		return nil
	}
	spec := s.EnsureSpec(m.cfg.NodeID)
	spec.Address = m.cfg.Members.AddressOf(spec.Id)
	spec.Key = m.cfg.Members.Key(spec.Id)
	var errNodes, errAPI error
	s.Nodes, errNodes = f.Nodes.Wrap(m.cfg.Certificates.CAs)
	s.Api, errAPI = f.API.Wrap(m.cfg.Certificates.CAs)
	return errors.Join(errNodes, errAPI)
}
