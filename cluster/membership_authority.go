package cluster

import (
	"cmp"
	"context"
	"crypto/x509"
	"slices"
	"sync"

	"meridian/cluster/authority"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/roster"
	"meridian/cluster/transport"
	"meridian/store/storepb"
)

// Certified is what a member has answered when it was to look at its certificates.
type Certified struct {
	ID        string
	Node, API *x509.Certificate // nil: not known, or none
	Error     string            // why they may not be new

	answer *clusterpb.CertifyResponse // nil: none
}

// certify has members look at their certificates, with a state as new as this node's.
func (m *Membership) certify(ctx context.Context, some []roster.Node, force bool) []Certified {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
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
		c.answer, err = m.cfg.Certificates.look(ctx, r)
	} else {
		c.answer, err = m.cfg.Peers.client(id).Certify(ctx, r)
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
		return nil, roster.Refuse("the region was formed by hand and issues no certificates: put new ones in place of the files, %s", bringAuthority)
	case id == "":
		return m.certify(ctx, s.Members, !dryRun), nil
	case s.Member(id).ID == "":
		return nil, cmp.Or(s.Known(id), roster.Refuse("%s is not a member now: name another, or none", id))
	}
	return m.certify(ctx, []roster.Node{s.Member(id)}, !dryRun), nil
}

// Import says how an authority is brought in.
type Import struct {
	Authority      *authority.Authority
	Nodes, API     bool // what it is for
	ClientsTrustIt bool // so it need not be vouched for by the one that the API has now
	DryRun         bool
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
	return m.cfg.Certificates.seal(a)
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
	if _, err := issueBy(a, nil, probe, s.Now); err != nil {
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
	record, err := m.cfg.Certificates.seal(a)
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
	old, _, err := m.cfg.Certificates.open(s.Roster, authority.API)
	if err != nil {
		return nil, nil, err
	}
	vouches, err := next.Succeed(old, probe, s.Now)
	return func(c *x509.Certificate) bool { return next.Signed(c) || vouches && old.Signed(c) }, authority.Encode(old.Root()), err
}

// obstacle refuses an import for a member's sake. The first needs all of them: one that is away could not come back.
func (c *Certified) obstacle(first bool, own string) error {
	switch {
	case first && c.Node == nil:
		return roster.Refuse("the first authority comes in while all members serve, and %s does not (%s): start it, or meridian cluster remove %[1]s", c.ID, c.Error)
	case own != "":
		return roster.Refuse("%s could not renew its certificate: %s", c.ID, own)
	}
	return nil
}
