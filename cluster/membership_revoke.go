package cluster

import (
	"context"
	"fmt"

	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/roster"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Revoke ends every certificate of an id, renewed ones too: the node counts as removed at once, and leaves the configuration
// afterwards. It returns when each node that serves has cut it off. stranger allows an id that never was a member's.
func (m *Membership) Revoke(ctx context.Context, id string, stranger, dryRun bool) error {
	s, err := m.read(ctx)
	if err == nil {
		err = m.cfg.Levels.needLevel(ctx, store.GuardLevel)
	}
	if err == nil && !(stranger && validNodeID(id)) {
		err = s.Known(id)
	}
	if err != nil {
		return err
	}
	m.ask(ctx, s)
	if err := s.Revocable(id); err != nil || dryRun {
		return err
	}
	if id == m.cfg.NodeID {
		return ErrRevokesItself
	}
	result, err := m.cfg.Propose(ctx, &storepb.Command{Body: &storepb.Command_RevokeNode{RevokeNode: &storepb.RevokeNode{Id: id}}})
	if err == nil && result.Code != storepb.Code_OK {
		return roster.Refuse("%s is not revoked: %s %s", id, result.Code, result.What)
	}
	return err
}

// ErrRevokesItself is for another node to do: this one would not hear how it went.
var ErrRevokesItself = fmt.Errorf("%w: a node does not revoke itself: ask another", nodeerr.ErrUnavailable)

// keyed returns the secret of a join token as the roster knows it. A joiner is sent the root key, and a node's certificate is enough
// to write to the roster: so it takes the keyring to make a token.
func (m *Membership) keyed(secret []byte) ([]byte, error) {
	if on, err := guarded(m.cfg.Store); !on {
		return secret, err
	}
	return m.cfg.Keys.Fingerprint(crypto.Binding{Region: m.cfg.Region, Purpose: crypto.PurposeJoin}, secret)
}
