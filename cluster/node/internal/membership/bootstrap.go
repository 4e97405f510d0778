package membership

import (
	"encoding/json"
	"errors"

	"meridian/cluster/membership/join"
	"meridian/cluster/node/internal/certs"
	"meridian/cluster/node/internal/datadir"
	"meridian/store/seal"
)

// FinishBootstrap moves a new region's CAs and its join.Founding from the first node's data directory into the
// replicated state. That node is the only member until then. On any other node, and once it has succeeded, it does
// nothing.
func FinishBootstrap(m *Membership) error {
	id := m.cfg.Identity
	ctx := m.cfg.Life.Ctx
	var wrapped *seal.Wrapped
	if err := id.Stable.Load(datadir.KeyBootstrapCAs, &wrapped); err != nil || wrapped == nil {
		return err
	}
	root, err := m.cfg.Keys.Host().Provider(ctx, wrapped.KeyID)
	if err != nil {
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
	var founding join.Founding
	if err := id.Stable.Load(datadir.KeyFounding, &founding); err != nil {
		return err
	}
	if f.Recovery != nil {
		if err := m.cfg.Custody.Found(ctx, *f.Recovery); err != nil {
			return err
		}
	}
	if err := m.edit(ctx, false, func(s *View) error { return m.initMembership(s, &f, founding) }); err != nil {
		return err
	}
	return id.Stable.Save(datadir.KeyBootstrapCAs, nil)
}

// initMembership adds the CAs, the founders, the join secret and this node's address and key to the desired membership,
// unless it already has a CA for nodes.
func (m *Membership) initMembership(s *View, f *certs.BootstrapCAs, founding join.Founding) error {
	if s.Nodes != nil {
		return nil
	}
	spec := s.EnsureSpec(m.cfg.NodeID)
	spec.Address = m.cfg.Members.AddressOf(spec.Id)
	spec.Key = m.cfg.Members.Key(spec.Id)
	s.Founders = founding.Peers
	s.JoinSecret = founding.JoinSecret
	var errNodes, errAPI error
	s.Nodes, errNodes = f.Nodes.Wrap(m.cfg.Certificates.CAs)
	s.Api, errAPI = f.API.Wrap(m.cfg.Certificates.CAs)
	return errors.Join(errNodes, errAPI)
}
