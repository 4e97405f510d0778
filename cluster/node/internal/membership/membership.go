// Package membership changes the members of a region and its CAs.
//
// The replicated state holds the desired membership; package roster has its rules. [Membership] and [JoinServer] edit
// it on any node, with optimistic concurrency: an edit is retried if another one was committed first. On the leader, a
// [Reconciler] moves Raft's configuration towards it one step at a time. Nothing else changes that configuration.
package membership

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/keys/custody"
	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/membership/roster"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/certs"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/internal/peers"
	"meridian/cluster/node/internal/raftnode"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Membership offers the operations with which operators inspect and change the members. They work on any node. An
// operation that the rules forbid returns a *roster.RejectedError; other errors are those of a read or a write. With dryRun,
// an operation only checks whether it would succeed.
type Membership struct {
	cfg Config
	// tokenEnds counts the calls of EndTokens, and tokenEndsDone is the count up to which they have been committed.
	tokenEnds, tokenEndsDone atomic.Int64
	endingTokens             chan struct{} // a lock that edits hold while the counts differ
}

// Config holds the settings and dependencies of a Membership.
type Config struct {
	NodeID      string
	Region      string
	Account     string
	Heartbeat   time.Duration // Raft's heartbeat timeout
	Hold        time.Duration // longest wait for a leader
	LeaseMargin time.Duration // also the interval at which waits poll
	Now         func() time.Time

	Read        func(context.Context, func(*store.View) error) error // reads under a lease
	Propose     func(context.Context, *storepb.Command) (*storepb.Result, error)
	Applied     func() uint64                                 // returns the applied index of the FSM
	WaitApplied func(ctx context.Context, index uint64) error // waits until the FSM has applied index

	// JoinSecret reads this node's copy of the join secret. It is nil if the node has none.
	JoinSecret func() (joinsecret.Secret, error)

	Identity     *datadir.Identity
	Life         *lifecycle.State
	Raft         *raftnode.Replica
	Store        *store.Store
	Members      *admission.PeerList
	Transport    *transport.Transport
	Peers        *peers.Clients
	Keys         *keys.Unsealer
	Certificates *certs.Rotator
	Custody      *custody.Custody
	Logger       *slog.Logger
}

// New returns the Membership of a node.
func New(cfg Config) *Membership { return &Membership{cfg: cfg, endingTokens: make(chan struct{}, 1)} }

// View is the desired membership and Raft's configuration in one view of the state, with the status that each member
// has reported.
type View struct {
	roster.Region
	Statuses []protocol.MemberStatus // in the order of Members

	committed          *storepb.Roster // the desired membership as read; Region holds an editable copy
	configurationIndex uint64          // log index of Raft's configuration
}

// surveyFromView builds a View without the members' statuses. It returns ErrUnavailable if the state has no Raft
// configuration yet.
func (m *Membership) surveyFromView(v *store.View) (*View, error) {
	committed, errDesired := v.DesiredMembership()
	index, configuration, errConfiguration := v.Configuration()
	if err := errors.Join(errDesired, errConfiguration); err != nil {
		return nil, err
	}
	if index == 0 {
		return nil, nodeerr.ErrUnavailable
	}
	s := &View{committed: committed, configurationIndex: index}
	s.Roster = proto.CloneOf(committed)
	s.Leader = m.cfg.Raft.CurrentLeader().ID
	s.Now = m.cfg.Now()
	for _, node := range m.cfg.Members.WithCurrentAddresses(admission.PeersOf(raft.DecodeConfiguration(configuration).Servers)) {
		s.Members = append(s.Members, roster.Node{ID: node.ID, Address: node.Address, Voter: node.Voter})
	}
	return s, nil
}

// readSurvey builds a View without the members' statuses, from a read under a lease.
func (m *Membership) readSurvey(ctx context.Context) (s *View, err error) {
	err = m.cfg.Read(ctx, func(v *store.View) (err error) {
		s, err = m.surveyFromView(v)
		return err
	})
	return s, err
}

// View returns the membership with the status of every member. It uses the local state, so it also works on a node
// without a lease, where the result may be outdated.
func (m *Membership) View(ctx context.Context) (*View, error) {
	s, err := store.FromView(m.cfg.Store, m.surveyFromView)
	if err == nil {
		m.addStatuses(ctx, s)
	}
	return s, err
}

// addStatuses asks the members for their status and marks in s those that are unhealthy, or that no member
// reaches.
func (m *Membership) addStatuses(ctx context.Context, s *View) {
	ctx, cancel := context.WithTimeout(ctx, max(2*m.cfg.Heartbeat, time.Second))
	defer cancel()
	var all []protocol.Peer
	for _, node := range s.Members {
		all = append(all, protocol.Peer{ID: node.ID, Address: node.Address, Voter: node.Voter})
	}
	s.Statuses = m.cfg.Peers.StatusesByAnyRoute(ctx, all)
	for i, response := range s.Statuses {
		s.Members[i].Silent = response.Status == nil
		s.Members[i].Unfit = peers.UnhealthyReason(response.Status)
		for _, other := range s.Statuses {
			if m.isLinkLost(response, other) || m.isLinkLost(other, response) {
				s.Members[i].Lost = append(s.Members[i].Lost, other.ID)
			}
		}
	}
}

// isLinkLost reports whether two running members cannot reach each other. Unless a is this node, both must say so,
// because one's report is briefly outdated after the other has restarted.
func (m *Membership) isLinkLost(a, b protocol.MemberStatus) bool {
	if a.Status == nil || b.Status == nil {
		return false
	}
	return a.ID == m.cfg.NodeID && b.Error != "" ||
		a.Status.Links[b.ID] == protocol.LinkLost && b.Status.Links[a.ID] == protocol.LinkLost
}

// errConflict means that the desired membership has changed since it was read.
var errConflict = errors.New("cluster: conflict with a concurrent membership change")

func (s *View) isEdited() bool { return !proto.Equal(s.Roster, s.committed) }

// commit increments the revision of the edited desired membership in s, writes it, and returns once this node has
// applied it. It returns errConflict if another change was committed first.
func (m *Membership) commit(ctx context.Context, s *View) error {
	s.Revision++
	result, err := m.cfg.Propose(ctx, &storepb.Command{
		Body: &storepb.Command_SetRoster{SetRoster: &storepb.SetRoster{Roster: s.Roster}},
	})
	if err != nil {
		return err
	}
	if err := m.cfg.WaitApplied(ctx, result.CommandIndex); err != nil {
		return fmt.Errorf("%w: %w", nodeerr.ErrOutcomeUnknown, err)
	}
	switch result.Code {
	case storepb.Code_OK:
		return nil
	case storepb.Code_OVERTAKEN:
		return errConflict
	}
	return fmt.Errorf("%w: changing the membership: %s", nodeerr.ErrUnavailable, result.Code)
}

// edit reads the desired membership, lets change modify it, and commits the result if it differs. If another change was
// committed first, edit starts over and calls change again. With dryRun it commits nothing.
func (m *Membership) edit(ctx context.Context, dryRun bool, change func(*View) error) error {
	if m.tokenEnds.Load() > m.tokenEndsDone.Load() {
		// A concurrent edit would drop the tokens again, including one that this edit has added.
		select {
		case m.endingTokens <- struct{}{}:
			defer func() { <-m.endingTokens }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for {
		ends := m.tokenEnds.Load()
		endsTokens := ends > m.tokenEndsDone.Load()
		s, err := m.readSurvey(ctx)
		if err != nil {
			return err
		}
		if endsTokens {
			s.Tokens = nil
		}
		if err := change(s); err != nil || dryRun {
			return err
		}
		if s.isEdited() {
			err = m.commit(ctx, s)
		}
		if err == nil && endsTokens {
			m.tokenEndsDone.Store(ends)
		}
		if !errors.Is(err, errConflict) {
			return err
		}
	}
}

// Invite creates a join token that is valid for a number of uses, and returns it with its expiry. The token of a dry
// run is not stored and admits no host.
func (m *Membership) Invite(ctx context.Context, uses int, dryRun bool) (token join.Token, end time.Time, err error) {
	anchor, err := m.cfg.Transport.TrustAnchor()
	if err != nil {
		return token, end, roster.Reject(
			"%s cannot authenticate itself to a joining host: %v. Renew its certificate, or use another node", m.cfg.NodeID, err,
		)
	}
	token = join.Token{Region: m.cfg.Region, Address: m.cfg.Members.AddressOf(m.cfg.NodeID)}
	copy(token.Authority[:], authority.Fingerprint(anchor))
	rand.Read(token.Secret[:])
	err = m.edit(ctx, dryRun, func(s *View) error {
		secret, err := m.tokenDigest(token.Secret[:])
		if err == nil {
			end, err = s.AddToken(secret, uses)
		}
		return err
	})
	return token, end, err
}

// EndTokens invalidates all join tokens. It does not block, and retries until the region has a leader. Meanwhile every
// edit on this node drops the tokens first, so the node admits no host with an old token, and its new tokens survive.
func (m *Membership) EndTokens() {
	m.tokenEnds.Add(1)
	m.cfg.Life.Go(func() {
		ctx := m.cfg.Life.Ctx
		retry := wait.Backoff{Min: m.cfg.LeaseMargin, Max: time.Second}
		for m.edit(ctx, false, func(*View) error { return nil }) != nil {
			if !retry.Wait(ctx) {
				m.cfg.Logger.Warn("stopping before the join tokens were ended: they last until they expire")
				return
			}
		}
	})
}

// SetJoinSecret makes the region admit hosts with the join secret that has this verifier, instead of any earlier one.
// An empty verifier revokes the secret. Members are not affected.
func (m *Membership) SetJoinSecret(ctx context.Context, verifier joinsecret.Verifier, dryRun bool) error {
	return m.edit(ctx, dryRun, func(s *View) error {
		s.JoinSecret = verifier
		if len(verifier) == 0 {
			return nil
		}
		if s.Nodes == nil || s.Api == nil {
			return roster.Reject("%s does not issue certificates, which a host that joins unattended needs: join hosts "+
				"with a token, %s", m.cfg.Region, ImportCAHint)
		}
		return nil
	})
}

// Assign sets the desired role of a member: voter, non-voter or leaving. It returns once that is committed; the leader
// changes Raft's configuration afterwards.
func (m *Membership) Assign(ctx context.Context, id string, role roster.Role, dryRun bool) error {
	return m.edit(ctx, dryRun, func(s *View) error {
		m.addStatuses(ctx, s)
		return s.Assign(id, role)
	})
}

// TransferLeader transfers leadership to a voter, or to any suitable one if to is empty, and returns that voter's id
// once it leads. It returns ErrUnavailable if that takes longer than Config.Hold, or if the voter stops responding.
func (m *Membership) TransferLeader(ctx context.Context, to string, dryRun bool) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Hold)
	defer cancel()
	s, err := m.View(ctx)
	if err != nil {
		return "", err
	}
	to, err = s.PickNextLeader(to)
	if err != nil || dryRun {
		return to, err
	}
	for leader := m.cfg.Raft.CurrentLeader(); leader.ID != to; leader = m.cfg.Raft.CurrentLeader() {
		switch leader.ID {
		case "":
		case m.cfg.NodeID:
			err = m.cfg.Raft.TransferTo(ctx, to)
		default:
			_, err = m.cfg.Peers.Client(leader.ID).HandOver(ctx, &clusterpb.HandOverRequest{To: to})
		}
		if wait.Sleep(ctx, m.cfg.Heartbeat, leader.Ctx.Done()) != nil {
			return "", fmt.Errorf("%w: %s was not elected: %v", nodeerr.ErrUnavailable, to, cmp.Or(err, ctx.Err()))
		}
		// Each attempt pauses writes.
		if err != nil && leader.Ctx.Err() == nil && !m.responds(ctx, to) {
			return "", fmt.Errorf("%w: %s was not elected, and no longer responds: %v", nodeerr.ErrUnavailable, to, err)
		}
	}
	return to, nil
}

func (m *Membership) responds(ctx context.Context, id string) bool {
	return m.cfg.Peers.Statuses(ctx, []protocol.Peer{{ID: id}})[0].Status != nil
}

// tokenDigest returns the form of a join token's secret that the desired membership stores, which is keyed by the
// keyring. A joining node receives the root key, and a node's certificate is enough to write the desired membership, so
// creating a token must require the keyring too.
func (m *Membership) tokenDigest(secret []byte) ([]byte, error) {
	return m.cfg.Keys.Fingerprint(crypto.Binding{Region: m.cfg.Region, Purpose: crypto.PurposeJoin}, secret)
}
