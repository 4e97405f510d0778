package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/api/protocol"
	"meridian/cluster/authority"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/join"
	"meridian/cluster/keys"
	"meridian/cluster/members"
	"meridian/cluster/roster"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
	"meridian/store"
	"meridian/store/storepb"
)

// Membership is what operators do about the members, at any node. What the rules forbid is a *roster.Refusal; the other errors are
// those of Read and Propose.
type Membership struct {
	cfg membershipConfig
}

// Config holds the settings and dependencies of a Membership.
type membershipConfig struct {
	NodeID      string
	Region      string
	Heartbeat   time.Duration // Raft's heartbeat timeout
	Hold        time.Duration // longest wait for a leader
	LeaseMargin time.Duration // also the interval at which waits poll
	Now         func() time.Time

	Read        func(context.Context, func(*store.View) error) error // reads under a lease
	Propose     func(context.Context, *storepb.Command) (*storepb.Result, error)
	Applied     func() uint64                                 // returns the applied index of the FSM
	WaitApplied func(ctx context.Context, index uint64) error // waits until the FSM has applied index

	Life         *lifecycle.State
	Raft         *replica
	Store        *store.Store
	Members      *members.Book
	Transport    *transport.Transport
	Peers        *peerClients
	Keys         *keys.Keeper
	Certificates *certificates
	Levels       *levelChecker
	Logger       *slog.Logger
}

func newMembership(cfg membershipConfig) *Membership { return &Membership{cfg: cfg} }

// Survey is the roster and the configuration of one view of the state, and what the members say.
type Survey struct {
	roster.Region
	Statuses []protocol.MemberStatus // in the order of Members

	committed     *storepb.Roster // of which Region has a copy
	configuration uint64          // its index
}

// surveyOf is a Survey for which nobody has been asked.
func (m *Membership) surveyOf(v *store.View) (*Survey, error) {
	committed, errRoster := v.Roster()
	index, configuration, errConfiguration := v.Configuration()
	if err := errors.Join(errRoster, errConfiguration); err != nil {
		return nil, err
	}
	if index == 0 {
		return nil, nodeerr.ErrUnavailable
	}
	s := &Survey{committed: committed, configuration: index}
	s.Roster, s.Leader, s.Now = proto.CloneOf(committed), m.cfg.Raft.knownLeader().id, m.cfg.Now()
	for _, one := range m.cfg.Members.Located(members.Of(raft.DecodeConfiguration(configuration).Servers)) {
		s.Members = append(s.Members, roster.Node{ID: one.ID, Address: one.Address, Voter: one.Voter})
	}
	return s, nil
}

// read is surveyOf a fresh view.
func (m *Membership) read(ctx context.Context) (s *Survey, err error) {
	err = m.cfg.Read(ctx, func(v *store.View) (err error) {
		s, err = m.surveyOf(v)
		return err
	})
	return s, err
}

// Survey asks the members. It also works on a node without a lease, by what that knows.
func (m *Membership) Survey(ctx context.Context) (*Survey, error) {
	s, err := store.FromView(m.cfg.Store, m.surveyOf)
	if err == nil {
		m.ask(ctx, s)
	}
	return s, err
}

func (m *Membership) ask(ctx context.Context, s *Survey) {
	ctx, cancel := context.WithTimeout(ctx, max(2*m.cfg.Heartbeat, time.Second))
	defer cancel()
	var all []protocol.Peer
	for _, one := range s.Members {
		all = append(all, protocol.Peer{ID: one.ID, Address: one.Address, Voter: one.Voter})
	}
	s.Statuses = m.cfg.Peers.describeAll(ctx, all)
	for i, answer := range s.Statuses {
		s.Members[i].Silent, s.Members[i].Unfit = answer.Status == nil, whyUnfit(answer.Status)
	}
}

// whyUnfit goes by the lease, which only a node gets that keeps up.
func whyUnfit(s *protocol.NodeStatus) string {
	switch {
	case s == nil:
		return "does not answer"
	case slices.ContainsFunc(s.Refuses, func(why string) bool {
		return why != protocol.RefusesAPI && why != protocol.RefusesBehind && why != protocol.RefusesSealed
	}):
		return "does not keep up"
	case s.Sealed:
		return "is sealed"
	}
	return ""
}

// errOvertaken: the roster has changed since it was read.
var errOvertaken = errors.New("cluster: another change of the members came first")

func (s *Survey) edited() bool { return !proto.Equal(s.Roster, s.committed) }

// commit makes the roster of a survey the region's, and returns when this node shows it.
func (m *Membership) commit(ctx context.Context, s *Survey) error {
	s.Revision++
	result, err := m.cfg.Propose(ctx, &storepb.Command{Body: &storepb.Command_SetRoster{SetRoster: &storepb.SetRoster{Roster: s.Roster}}})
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
		return errOvertaken
	}
	return fmt.Errorf("%w: changing the roster: %s", nodeerr.ErrUnavailable, result.Code)
}

// edit changes the roster, again from the newer one while other changes come first. In a dry run it only finds out whether it could.
func (m *Membership) edit(ctx context.Context, dryRun bool, change func(*Survey) error) error {
	for {
		s, err := m.read(ctx)
		if err == nil {
			err = m.cfg.Levels.needLevel(ctx, store.RosterLevel)
		}
		if err == nil {
			err = change(s)
		}
		if err == nil && !dryRun && s.edited() {
			err = m.commit(ctx, s)
		}
		if !errors.Is(err, errOvertaken) {
			return err
		}
	}
}

// Invite makes a token for so many joins, and returns when it ends.
func (m *Membership) Invite(ctx context.Context, uses int, dryRun bool) (token join.Token, end time.Time, err error) {
	anchor, err := m.cfg.Transport.Anchor()
	if err != nil {
		return token, end, roster.Refuse("%s can't prove itself to a joiner: %v. Renew its certificate, or ask another node", m.cfg.NodeID, err)
	}
	token = join.Token{Region: m.cfg.Region, Address: m.cfg.Members.AddressOf(m.cfg.NodeID)}
	copy(token.Authority[:], authority.Fingerprint(anchor))
	rand.Read(token.Secret[:])
	err = m.edit(ctx, dryRun, func(s *Survey) error {
		secret, err := m.keyed(token.Secret[:])
		if err == nil {
			end, err = s.Invite(secret, uses)
		}
		return err
	})
	return token, end, err
}

// Assign has a member become a voter, a non-voter, or leave. It returns once that is decided; the leader then brings it about.
func (m *Membership) Assign(ctx context.Context, id string, role roster.Role, dryRun bool) error {
	return m.edit(ctx, dryRun, func(s *Survey) error {
		m.ask(ctx, s)
		return s.Assign(id, role)
	})
}

// TransferLeader gives leadership to a voter, to any other if to is empty, and returns which.
func (m *Membership) TransferLeader(ctx context.Context, to string, dryRun bool) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Hold)
	defer cancel()
	s, err := m.Survey(ctx)
	if err != nil {
		return "", err
	}
	to, err = s.Successor(to)
	if err != nil || dryRun {
		return to, err
	}
	for leader := m.cfg.Raft.knownLeader(); leader.id != to; leader = m.cfg.Raft.knownLeader() {
		switch leader.id {
		case "":
		case m.cfg.NodeID:
			err = m.cfg.Raft.transferTo(ctx, to)
		default:
			_, err = m.cfg.Peers.client(leader.id).HandOver(ctx, &clusterpb.HandOverRequest{To: to})
		}
		if wait.Sleep(ctx, m.cfg.Heartbeat, leader.ctx.Done()) != nil {
			return "", fmt.Errorf("%w: %s was not elected: %v", nodeerr.ErrUnavailable, to, cmp.Or(err, ctx.Err()))
		}
	}
	return to, nil
}

// handOver is the leader's part.
func (r *replica) transferTo(ctx context.Context, to string) error {
	for _, v := range r.otherVoters() {
		if string(v.ID) == to {
			return r.Pending.give(ctx, func() raft.Future { return r.LeadershipTransferToServer(v.ID, v.Address) })
		}
	}
	return raft.ErrNotVoter
}

func (s *internode) HandOver(ctx context.Context, r *clusterpb.HandOverRequest) (*clusterpb.HandOverResponse, error) {
	if !s.node.life.Running.Load() {
		return nil, nodeerr.ErrNotRunning
	}
	return &clusterpb.HandOverResponse{}, s.node.raft.transferTo(ctx, r.To)
}
