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
	cfg Config
}

// Config holds the settings and dependencies of a Membership.
type Config struct {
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
	Peers        *peers.Clients
	Keys         *keys.Keeper
	Certificates *certs.Rotator
	Levels       *featurelevel.Checker
	Logger       *slog.Logger
}

func New(cfg Config) *Membership { return &Membership{cfg: cfg} }

// Survey is the roster and the configuration of one view of the state, and what the members say.
type Survey struct {
	roster.Region
	Statuses []protocol.MemberStatus // in the order of Members

	committed          *storepb.Roster // of which Region has a copy
	configurationIndex uint64          // its index
}

// surveyFromView is a Survey for which nobody has been asked.
func (m *Membership) surveyFromView(v *store.View) (*Survey, error) {
	committed, errRoster := v.Roster()
	index, configuration, errConfiguration := v.Configuration()
	if err := errors.Join(errRoster, errConfiguration); err != nil {
		return nil, err
	}
	if index == 0 {
		return nil, nodeerr.ErrUnavailable
	}
	s := &Survey{committed: committed, configurationIndex: index}
	s.Roster, s.Leader, s.Now = proto.CloneOf(committed), m.cfg.Raft.CurrentLeader().ID, m.cfg.Now()
	for _, node := range m.cfg.Members.Located(members.Of(raft.DecodeConfiguration(configuration).Servers)) {
		s.Members = append(s.Members, roster.Node{ID: node.ID, Address: node.Address, Voter: node.Voter})
	}
	return s, nil
}

// readSurvey is surveyFromView a fresh view.
func (m *Membership) readSurvey(ctx context.Context) (s *Survey, err error) {
	err = m.cfg.Read(ctx, func(v *store.View) (err error) {
		s, err = m.surveyFromView(v)
		return err
	})
	return s, err
}

// Survey asks the members. It also works on a node without a lease, by what that knows.
func (m *Membership) Survey(ctx context.Context) (*Survey, error) {
	s, err := store.FromView(m.cfg.Store, m.surveyFromView)
	if err == nil {
		m.addStatuses(ctx, s)
	}
	return s, err
}

func (m *Membership) addStatuses(ctx context.Context, s *Survey) {
	ctx, cancel := context.WithTimeout(ctx, max(2*m.cfg.Heartbeat, time.Second))
	defer cancel()
	var all []protocol.Peer
	for _, node := range s.Members {
		all = append(all, protocol.Peer{ID: node.ID, Address: node.Address, Voter: node.Voter})
	}
	s.Statuses = m.cfg.Peers.Statuses(ctx, all)
	for i, response := range s.Statuses {
		s.Members[i].Silent, s.Members[i].Unfit = response.Status == nil, peers.UnhealthyReason(response.Status)
	}
}

// errConflict: the roster has changed since it was read.
var errConflict = errors.New("cluster: another change of the members came first")

func (s *Survey) isEdited() bool { return !proto.Equal(s.Roster, s.committed) }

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
		return errConflict
	}
	return fmt.Errorf("%w: changing the roster: %s", nodeerr.ErrUnavailable, result.Code)
}

// edit changes the roster, again from the newer one while other changes come first. In a dry run it only finds out whether it could.
func (m *Membership) edit(ctx context.Context, dryRun bool, change func(*Survey) error) error {
	for {
		s, err := m.readSurvey(ctx)
		if err == nil {
			err = m.cfg.Levels.Require(ctx, store.RosterLevel)
		}
		if err == nil {
			err = change(s)
		}
		if err == nil && !dryRun && s.isEdited() {
			err = m.commit(ctx, s)
		}
		if !errors.Is(err, errConflict) {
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
		secret, err := m.tokenDigest(token.Secret[:])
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
		m.addStatuses(ctx, s)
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
	}
	return to, nil
}

// certify has members look at their certificates, with a state as new as this node's.
func (m *Membership) certify(ctx context.Context, nodes []roster.Node, force bool) []Certified {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	request := &clusterpb.CertifyRequest{MinIndex: m.cfg.Applied(), Force: force}
	all := make([]Certified, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { all[i] = m.certifyOne(ctx, node.ID, request) })
	}
	wg.Wait()
	return all
}

func (m *Membership) certifyOne(ctx context.Context, id string, r *clusterpb.CertifyRequest) Certified {
	c := Certified{ID: id}
	var err error
	if id == m.cfg.NodeID {
		c.response, err = m.cfg.Certificates.Check(ctx, r)
	} else {
		c.response, err = m.cfg.Peers.Client(id).Certify(ctx, r)
	}
	if err != nil {
		c.Error, _ = transport.Explain(err)
		return c
	}
	c.Error = c.response.Error // which also says why one is missing
	c.Node, _ = x509.ParseCertificate(c.response.NodeCertificate)
	c.API, _ = x509.ParseCertificate(c.response.ApiCertificate)
	return c
}

// Renew has a member make new certificates now; all of them, if id is empty.
func (m *Membership) Renew(ctx context.Context, id string, dryRun bool) ([]Certified, error) {
	s, err := m.readSurvey(ctx)
	switch {
	case err != nil:
		return nil, err
	case s.Nodes == nil && s.Api == nil:
		return nil, roster.Refuse("the region was formed by hand and issues no certificates: put new ones in place of the files, %s", ImportCAHint)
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
			again, err = m.applyImport(s, i, m.certify(ctx, all, false))
			return err
		})
		if err != nil || i.DryRun {
			return nil, err
		}
	}
	return m.certify(ctx, all, true), nil
}

// applyImport puts the authority into the roster. In a region that was formed by hand the nodes' keys go there first, and it asks to
// be called again: only when each member knows all keys may one show a certificate of another authority.
func (m *Membership) applyImport(s *Survey, i Import, results []Certified) (again bool, err error) {
	nodes := s.Nodes
	api := s.Api
	if i.Nodes {
		nodes, err = m.prepareNodeCA(s, i.Authority, results)
		if err != nil {
			return false, err
		}
	}
	if i.API {
		api, err = m.prepareAPICA(s, i, results)
		if err != nil {
			return false, err
		}
	}
	if s.isEdited() {
		return true, nil
	}
	s.Nodes = nodes
	s.Api = api
	return false, nil
}

func (m *Membership) prepareNodeCA(s *Survey, a *authority.Authority, results []Certified) (*storepb.Authority, error) {
	if s.Nodes == nil && slices.ContainsFunc(s.Seats, func(spec *storepb.Seat) bool { return spec.ArriveByMs != 0 }) {
		return nil, roster.Refuse("a node is joining: wait until it serves, or remove it (meridian cluster status)")
	}
	for _, c := range results {
		if err := c.checkImportable(s.Nodes == nil, c.response.GetNodeObstacle()); err != nil {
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
	return m.cfg.Certificates.Wrap(a)
}

func (m *Membership) prepareAPICA(s *Survey, i Import, results []Certified) (*storepb.Authority, error) {
	a := i.Authority
	probe := authority.Subject{Key: a.Certificate().PublicKey, Node: "the API"}
	for _, c := range results {
		if err := c.checkImportable(s.Api == nil, c.response.GetApiObstacle()); err != nil {
			return nil, err
		}
		if c.API != nil {
			probe.Hosts = slices.Concat(probe.Hosts, authority.Hosts(c.API), c.response.Hosts)
		}
	}
	probe.Hosts = slices.Compact(slices.Sorted(slices.Values(probe.Hosts)))
	if _, err := certs.IssueWith(a, nil, probe, s.Now); err != nil {
		return nil, err
	}
	staysTrusted, previous, err := m.crossSign(s, a, probe)
	if err != nil {
		return nil, err
	}
	if !i.ClientsTrustIt && slices.ContainsFunc(results, func(c Certified) bool { return c.API != nil && !staysTrusted(c.API) }) {
		return nil, roster.Refuse("clients that trust only the API's present authority would fail, for that can't vouch for this one: " +
			"give them the new root first and add --clients-trust-it, or import it for the nodes alone, with --for nodes")
	}
	record, err := m.cfg.Certificates.Wrap(a)
	if err == nil {
		record.Previous = previous
	}
	return record, err
}

// crossSign has the API's present authority vouch for the next. goesOn reports whether the clients of a certificate will take the next one.
func (m *Membership) crossSign(s *Survey, next *authority.Authority, probe authority.Subject) (staysTrusted func(*x509.Certificate) bool, previous []byte, err error) {
	if s.Api == nil {
		return next.Signed, nil, nil
	}
	old, _, err := m.cfg.Certificates.Unwrap(s.Roster, authority.API)
	if err != nil {
		return nil, nil, err
	}
	crossSigned, err := next.Succeed(old, probe, s.Now)
	return func(c *x509.Certificate) bool { return next.Signed(c) || crossSigned && old.Signed(c) }, authority.Encode(old.Root()), err
}

// Revoke ends every certificate of an id, renewed ones too: the node counts as removed at once, and leaves the configuration
// afterwards. It returns when each node that serves has cut it off. stranger allows an id that never was a member's.
func (m *Membership) Revoke(ctx context.Context, id string, allowUnknown, dryRun bool) error {
	s, err := m.readSurvey(ctx)
	if err == nil {
		err = m.cfg.Levels.Require(ctx, store.GuardLevel)
	}
	if err == nil && !(allowUnknown && peers.ValidNodeID(id)) {
		err = s.Known(id)
	}
	if err != nil {
		return err
	}
	m.addStatuses(ctx, s)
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

// tokenDigest returns the secret of a join token as the roster knows it. A joiner is sent the root key, and a node's certificate is enough
// to write to the roster: so it takes the keyring to make a token.
func (m *Membership) tokenDigest(secret []byte) ([]byte, error) {
	if on, err := clockguard.Enabled(m.cfg.Store); !on {
		return secret, err
	}
	return m.cfg.Keys.Fingerprint(crypto.Binding{Region: m.cfg.Region, Purpose: crypto.PurposeJoin}, secret)
}
