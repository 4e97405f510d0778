package membership

import (
	"context"
	"fmt"

	"meridian/cluster/membership/roster"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/node/settings"
	"meridian/store/storepb"
)

// ErrRevokesItself means that a node was asked to revoke its own id. Another node must do that, because this one would
// be disconnected before it learned the outcome.
var ErrRevokesItself = fmt.Errorf("%w: a node cannot revoke itself: send the request to another node", nodeerr.ErrUnavailable)

// Revoke revokes all certificates of a node id, including future renewals. The node counts as removed immediately and
// leaves Raft's configuration afterwards. Revoke returns once every serving node has disconnected it. allowUnknown
// permits an id that was never a member's.
//
// For this node's own id it returns ErrRevokesItself, except in a dry run.
func (m *Membership) Revoke(ctx context.Context, id string, allowUnknown, dryRun bool) error {
	s, err := m.readSurvey(ctx)
	if err == nil && !(allowUnknown && settings.ValidNodeID(id)) {
		err = s.CheckKnown(id)
	}
	if err != nil {
		return err
	}
	m.addStatuses(ctx, s)
	if err := s.CheckRevocable(id); err != nil || dryRun {
		return err
	}
	if id == m.cfg.NodeID {
		return ErrRevokesItself
	}
	result, err := m.cfg.Propose(ctx, &storepb.Command{
		Body: &storepb.Command_RevokeNode{RevokeNode: &storepb.RevokeNode{Id: id}},
	})
	if err == nil && result.Code != storepb.Code_OK {
		return roster.Reject("%s was not revoked: %s %s", id, result.Code, result.What)
	}
	return err
}
