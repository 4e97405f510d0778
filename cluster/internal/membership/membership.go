package membership

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/api/protocol"
	"meridian/cluster/authority"
	"meridian/cluster/internal/certs"
	"meridian/cluster/internal/clockguard"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/featurelevel"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/internal/nodeerr"
	"meridian/cluster/internal/peers"
	"meridian/cluster/internal/raftnode"
	"meridian/cluster/join"
	"meridian/cluster/keys"
	"meridian/cluster/members"
	"meridian/cluster/roster"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Membership is what operators do about the members, at any node. What the rules forbid is a *roster.Refusal; the other errors are
// those of Read and Propose.
type Membership struct {
	cfg MembershipConfig
}

// Config holds the settings and dependencies of a Membership.
type MembershipConfig struct {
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
	Raft         *raftnode.Replica
	Store        *store.Store
	Members      *members.Book
	Transport    *transport.Transport
	Peers        *peers.PeerClients
	Keys         *keys.Keeper
	Certificates *certs.Certificates
	Levels       *featurelevel.LevelChecker
	Logger       *slog.Logger
}

func NewMembership(cfg MembershipConfig) *Membership { return &Membership{cfg: cfg} }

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
	s.Roster, s.Leader, s.Now = proto.CloneOf(committed), m.cfg.Raft.KnownLeader().Id, m.cfg.Now()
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
	s.Statuses = m.cfg.Peers.DescribeAll(ctx, all)
	for i, answer := range s.Statuses {
		s.Members[i].Silent, s.Members[i].Unfit = answer.Status == nil, peers.WhyUnfit(answer.Status)
	}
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
			err = m.cfg.Levels.NeedLevel(ctx, store.RosterLevel)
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
	for leader := m.cfg.Raft.KnownLeader(); leader.Id != to; leader = m.cfg.Raft.KnownLeader() {
		switch leader.Id {
		case "":
		case m.cfg.NodeID:
			err = m.cfg.Raft.TransferTo(ctx, to)
		default:
			_, err = m.cfg.Peers.Client(leader.Id).HandOver(ctx, &clusterpb.HandOverRequest{To: to})
		}
		if wait.Sleep(ctx, m.cfg.Heartbeat, leader.Ctx.Done()) != nil {
			return "", fmt.Errorf("%w: %s was not elected: %v", nodeerr.ErrUnavailable, to, cmp.Or(err, ctx.Err()))
		}
	}
	return to, nil
}

// certify has members look at their certificates, with a state as new as this node's.
func (m *Membership) certify(ctx context.Context, some []roster.Node, force bool) []Certified {
	ctx, cancel := context.WithTimeout(ctx, peers.MemberTimeout)
	defer cancel()
	request := &clusterpb.CertifyRequest{MinIndex: m.cfg.Applied(), Force: force}
	all := make([]Certified, len(some))
	var wg sync.WaitGroup
	for i, one := range some {
		wg.Go(func() { all[i] = m.certifyOne(ctx, one.ID, request) })
	}
	wg.Wait()
	return all
}

func (m *Membership) certifyOne(ctx context.Context, id string, r *clusterpb.CertifyRequest) Certified {
	c := Certified{ID: id}
	var err error
	if id == m.cfg.NodeID {
		c.answer, err = m.cfg.Certificates.Look(ctx, r)
	} else {
		c.answer, err = m.cfg.Peers.Client(id).Certify(ctx, r)
	}
	if err != nil {
		c.Error, _ = transport.Explain(err)
		return c
	}
	c.Error = c.answer.Error // which also says why one is missing
	c.Node, _ = x509.ParseCertificate(c.answer.NodeCertificate)
	c.API, _ = x509.ParseCertificate(c.answer.ApiCertificate)
	return c
}

// Renew has a member make new certificates now; all of them, if id is empty.
func (m *Membership) Renew(ctx context.Context, id string, dryRun bool) ([]Certified, error) {
	s, err := m.read(ctx)
	switch {
	case err != nil:
		return nil, err
	case s.Nodes == nil && s.Api == nil:
		return nil, roster.Refuse("the region was formed by hand and issues no certificates: put new ones in place of the files, %s", BringAuthority)
	case id == "":
		return m.certify(ctx, s.Members, !dryRun), nil
	case s.Member(id).ID == "":
		return nil, cmp.Or(s.Known(id), roster.Refuse("%s is not a member now: name another, or none", id))
	}
	return m.certify(ctx, []roster.Node{s.Member(id)}, !dryRun), nil
}

// ImportAuthority makes an authority the region's, and has the members take certificates from it.
func (m *Membership) ImportAuthority(ctx context.Context, i Import) ([]Certified, error) {
	if err := i.Authority.Usable(m.cfg.Now()); err != nil {
		return nil, roster.Refuse("the authority will not do: %v", err)
	}
	var all []roster.Node
	for again := true; again; {
		err := m.edit(ctx, i.DryRun, func(s *Survey) (err error) {
			all = s.Members
			again, err = m.takeAuthority(s, i, m.certify(ctx, all, false))
			return err
		})
		if err != nil || i.DryRun {
			return nil, err
		}
	}
	return m.certify(ctx, all, true), nil
}

// takeAuthority puts the authority into the roster. In a region that was formed by hand the nodes' keys go there first, and it asks to
// be called again: only when each member knows all keys may one show a certificate of another authority.
func (m *Membership) takeAuthority(s *Survey, i Import, answers []Certified) (again bool, err error) {
	nodes := s.Nodes
	api := s.Api
	if i.Nodes {
		nodes, err = m.nodesAuthority(s, i.Authority, answers)
		if err != nil {
			return false, err
		}
	}
	if i.API {
		api, err = m.apiAuthority(s, i, answers)
		if err != nil {
			return false, err
		}
	}
	if s.edited() {
		return true, nil
	}
	s.Nodes = nodes
	s.Api = api
	return false, nil
}

func (m *Membership) nodesAuthority(s *Survey, a *authority.Authority, answers []Certified) (*storepb.Authority, error) {
	if s.Nodes == nil && slices.ContainsFunc(s.Seats, func(seat *storepb.Seat) bool { return seat.ArriveByMs != 0 }) {
		return nil, roster.Refuse("a node is joining: wait until it serves, or remove it (meridian cluster status)")
	}
	for _, c := range answers {
		if err := c.obstacle(s.Nodes == nil, c.answer.GetNodeObstacle()); err != nil {
			return nil, err
		}
		if s.Nodes == nil {
			s.Seat(c.ID).Key = authority.Fingerprint(c.Node)
		}
	}
	probe := authority.Subject{Key: a.Certificate().PublicKey, Node: m.cfg.NodeID, Region: m.cfg.Region}
	if _, err := a.Issue(probe, s.Now, authority.Lifetime); err != nil {
		return nil, roster.Refuse("the authority can't vouch for nodes (%v): import it for the API alone, with --for api", err)
	}
	return m.cfg.Certificates.Seal(a)
}

func (m *Membership) apiAuthority(s *Survey, i Import, answers []Certified) (*storepb.Authority, error) {
	a := i.Authority
	probe := authority.Subject{Key: a.Certificate().PublicKey, Node: "the API"}
	for _, c := range answers {
		if err := c.obstacle(s.Api == nil, c.answer.GetApiObstacle()); err != nil {
			return nil, err
		}
		if c.API != nil {
			probe.Hosts = slices.Concat(probe.Hosts, authority.Hosts(c.API), c.answer.Hosts)
		}
	}
	probe.Hosts = slices.Compact(slices.Sorted(slices.Values(probe.Hosts)))
	if _, err := certs.IssueBy(a, nil, probe, s.Now); err != nil {
		return nil, err
	}
	goesOn, previous, err := m.succeed(s, a, probe)
	if err != nil {
		return nil, err
	}
	if !i.ClientsTrustIt && slices.ContainsFunc(answers, func(c Certified) bool { return c.API != nil && !goesOn(c.API) }) {
		return nil, roster.Refuse("clients that trust only the API's present authority would fail, for that can't vouch for this one: " +
			"give them the new root first and add --clients-trust-it, or import it for the nodes alone, with --for nodes")
	}
	record, err := m.cfg.Certificates.Seal(a)
	if err == nil {
		record.Previous = previous
	}
	return record, err
}

// succeed has the API's present authority vouch for the next. goesOn reports whether the clients of a certificate will take the next one.
func (m *Membership) succeed(s *Survey, next *authority.Authority, probe authority.Subject) (goesOn func(*x509.Certificate) bool, previous []byte, err error) {
	if s.Api == nil {
		return next.Signed, nil, nil
	}
	old, _, err := m.cfg.Certificates.Open(s.Roster, authority.API)
	if err != nil {
		return nil, nil, err
	}
	vouches, err := next.Succeed(old, probe, s.Now)
	return func(c *x509.Certificate) bool { return next.Signed(c) || vouches && old.Signed(c) }, authority.Encode(old.Root()), err
}

// Revoke ends every certificate of an id, renewed ones too: the node counts as removed at once, and leaves the configuration
// afterwards. It returns when each node that serves has cut it off. stranger allows an id that never was a member's.
func (m *Membership) Revoke(ctx context.Context, id string, stranger, dryRun bool) error {
	s, err := m.read(ctx)
	if err == nil {
		err = m.cfg.Levels.NeedLevel(ctx, store.GuardLevel)
	}
	if err == nil && !(stranger && peers.ValidNodeID(id)) {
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

// keyed returns the secret of a join token as the roster knows it. A joiner is sent the root key, and a node's certificate is enough
// to write to the roster: so it takes the keyring to make a token.
func (m *Membership) keyed(secret []byte) ([]byte, error) {
	if on, err := clockguard.Guarded(m.cfg.Store); !on {
		return secret, err
	}
	return m.cfg.Keys.Fingerprint(crypto.Binding{Region: m.cfg.Region, Purpose: crypto.PurposeJoin}, secret)
}
