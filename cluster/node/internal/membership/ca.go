package membership

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"sync"

	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/roster"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/certs"
	"meridian/cluster/node/internal/peers"
	"meridian/store/storepb"
)

// CertificateResponse is a member's response to a request to check or renew its certificates.
type CertificateResponse struct {
	ID        string
	Node, API *x509.Certificate // nil if unknown or absent
	Error     string            // why the certificates may not have been renewed

	response *clusterpb.CertifyResponse // nil if the member did not respond
}

// CAImport describes the import of a CA.
type CAImport struct {
	Authority      *authority.CA
	Nodes, API     bool // which certificates the CA is to issue
	ClientsTrustIt bool // clients already trust the CA, so the current API CA need not cross-sign it
	DryRun         bool
}

// checkImportable returns an error if this member prevents the import of a CA. problem is the member's reason why it
// could not renew its certificate. The first import needs every member to respond, because an absent one could not
// reconnect afterwards.
func (c *CertificateResponse) checkImportable(first bool, problem string) error {
	switch {
	case first && c.Node == nil:
		return roster.Reject(
			"importing the first CA requires all members to be serving, and %s is not (%s): start it, or run meridian "+
				"cluster remove %[1]s",
			c.ID, c.Error,
		)
	case problem != "":
		return roster.Reject("%s could not renew its certificate: %s", c.ID, problem)
	}
	return nil
}

// certify asks members concurrently to check their certificates, against a state at least as new as this node's. They
// renew those that are due, and with force also the others.
func (m *Membership) certify(ctx context.Context, nodes []roster.Node, force bool) []CertificateResponse {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	request := &clusterpb.CertifyRequest{MinIndex: m.cfg.Applied(), Force: force}
	all := make([]CertificateResponse, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { all[i] = m.certifyOne(ctx, node.ID, request) })
	}
	wg.Wait()
	return all
}

func (m *Membership) certifyOne(ctx context.Context, id string, r *clusterpb.CertifyRequest) CertificateResponse {
	c := CertificateResponse{ID: id}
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
	c.Error = c.response.Error // also explains a missing certificate, so parse errors are dropped
	c.Node, _ = x509.ParseCertificate(c.response.NodeCertificate)
	c.API, _ = x509.ParseCertificate(c.response.ApiCertificate)
	return c
}

// Renew makes a member renew its certificates now, or all members if id is empty. A member's failure is reported in its
// response and not as an error. With dryRun the members still renew certificates that are due.
func (m *Membership) Renew(ctx context.Context, id string, dryRun bool) ([]CertificateResponse, error) {
	s, err := m.readSurvey(ctx)
	switch {
	case err != nil:
		return nil, err
	case s.Nodes == nil && s.Api == nil:
		return nil, roster.Reject(
			"the region was formed manually and does not issue certificates: replace the certificate files yourself, %s",
			ImportCAHint,
		)
	case id == "":
		return m.certify(ctx, s.Members, !dryRun), nil
	case s.Member(id).ID == "":
		return nil, cmp.Or(s.CheckKnown(id), roster.Reject("%s is not currently a member: name another node, or omit the name", id))
	}
	return m.certify(ctx, []roster.Node{s.Member(id)}, !dryRun), nil
}

// ImportCA makes a CA the region's, and has all members renew their certificates from it. A member's failure to renew
// is reported in its response and does not undo the import. A dry run returns no responses. An import for the API
// gives i.Authority its bridge.
func (m *Membership) ImportCA(ctx context.Context, i CAImport) ([]CertificateResponse, error) {
	if err := i.Authority.CheckUsable(m.cfg.Now()); err != nil {
		return nil, roster.Reject("the CA cannot be used: %v", err)
	}
	var all []roster.Node
	for again := true; again; {
		err := m.edit(ctx, i.DryRun, func(s *View) (err error) {
			all = s.Members
			again, err = m.applyImport(s, i, m.certify(ctx, all, false))
			return err
		})
		if err != nil || i.DryRun {
			return nil, err
		}
	}
	responses := m.certify(ctx, all, true)
	if slices.ContainsFunc(responses, func(c CertificateResponse) bool { return c.Error != "" }) {
		return responses, nil
	}
	if err := DropPreviousRoot(ctx, m); err != nil {
		m.cfg.Logger.Warn("failed to check the certificates", "error", err) // the periodic check tries again
	}
	m.certify(ctx, all, false) // another member may have dropped that root, and not yet told the others
	return responses, nil
}

// DropPreviousRoot removes the API's previous root from the hosts' CA files, and so from the settings that they print,
// once every member serves a certificate of the current CA. That root may have been stolen.
func DropPreviousRoot(ctx context.Context, m *Membership) error {
	s, err := m.readSurvey(ctx)
	if err != nil || !certs.TrustsPreviousRoot(s.Api, s.Now) {
		return err
	}
	current, _, err := m.cfg.Certificates.Unwrap(s.Roster, authority.API)
	if err != nil {
		return err
	}
	for _, c := range m.certify(ctx, s.Members, false) {
		if c.Error != "" || c.API != nil && !current.Signed(c.API) {
			return nil
		}
	}
	s.Api.Previous = nil
	if err := m.commit(ctx, s); err != nil && !errors.Is(err, errConflict) {
		return err
	}
	m.certify(ctx, s.Members, false) // a member that misses this call rewrites its file at its next check
	return nil
}

// applyImport puts the imported CA into s. results are the members' current certificates.
//
// If the region had no CA, the members' keys must be pinned first, because a member may present a certificate from a
// new CA only once all others know its key. In that case applyImport only adds the keys and returns again, and the
// caller must commit s and call it once more.
func (m *Membership) applyImport(s *View, i CAImport, results []CertificateResponse) (again bool, err error) {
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

// prepareNodeCA checks that a can issue node certificates and that every member can renew, and returns its record. On
// the first import it also pins the members' keys in s.
func (m *Membership) prepareNodeCA(s *View, a *authority.CA, results []CertificateResponse) (*storepb.Authority, error) {
	if s.Nodes == nil && slices.ContainsFunc(s.Seats, func(spec *storepb.Seat) bool { return spec.ArriveByMs != 0 }) {
		return nil, roster.Reject("a node is joining: wait until it is serving, or remove it (see meridian cluster status)")
	}
	for _, c := range results {
		if err := c.checkImportable(s.Nodes == nil, c.response.GetNodeObstacle()); err != nil {
			return nil, err
		}
		if s.Nodes == nil {
			s.EnsureSpec(c.ID).Key = authority.Fingerprint(c.Node)
		}
	}
	probe := authority.Subject{Key: a.Certificate().PublicKey, Node: m.cfg.NodeID, Region: m.cfg.Region}
	if _, err := a.Issue(probe, s.Now, authority.Lifetime); err != nil {
		return nil, roster.Reject(
			"the CA cannot issue node certificates (%v): import it for the API only, with --for api", err,
		)
	}
	return m.cfg.Certificates.Wrap(a)
}

// prepareAPICA checks that the imported CA can issue certificates for all API host names and that clients will still
// trust the API, and returns its record.
func (m *Membership) prepareAPICA(s *View, i CAImport, results []CertificateResponse) (*storepb.Authority, error) {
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
	losesClients := func(c CertificateResponse) bool { // an expired certificate has no clients left to lose
		return c.API != nil && !s.Now.After(c.API.NotAfter) && !staysTrusted(c.API)
	}
	if !i.ClientsTrustIt && slices.ContainsFunc(results, losesClients) {
		return nil, roster.Reject(
			"clients that trust only the API's current CA would fail, because that CA cannot cross-sign the new one: " +
				"give them the new root certificate first and pass --clients-trust-it, or import the CA for the " +
				"nodes only, with --for nodes",
		)
	}
	record, err := m.cfg.Certificates.Wrap(a)
	if err == nil {
		record.Previous = previous
	}
	return record, err
}

// crossSign has the current API CA cross-sign next, if it can, which modifies next. staysTrusted reports whether
// clients that trust a given certificate will also trust those from next. previous is the encoded root of the current
// CA.
func (m *Membership) crossSign(
	s *View, next *authority.CA, probe authority.Subject,
) (staysTrusted func(*x509.Certificate) bool, previous []byte, err error) {
	if s.Api == nil {
		return next.Signed, nil, nil
	}
	old, _, err := m.cfg.Certificates.Unwrap(s.Roster, authority.API)
	if err != nil {
		return nil, nil, err
	}
	crossSigned, err := next.CrossSignWith(old, probe, s.Now)
	return func(c *x509.Certificate) bool {
		return next.Signed(c) || crossSigned && old.Signed(c)
	}, authority.Encode(old.Root()), err
}

// RootChange returns the API's root and the bridge from the roots that it has replaced, as PEM. Both are nil if there
// is no bridge, or if a member may still serve a certificate of the previous root.
func (s *View) RootChange() (root, bridge []byte, err error) {
	if len(s.Api.GetBridge()) == 0 || certs.TrustsPreviousRoot(s.Api, s.Now) {
		return nil, nil, nil
	}
	chain, err := authority.Decode(s.Api.Chain)
	if err != nil {
		return nil, nil, err
	}
	return authority.Encode(chain[len(chain)-1]), s.Api.Bridge, nil
}
