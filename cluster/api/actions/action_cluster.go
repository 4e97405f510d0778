package actions

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/authority"
	"meridian/cluster/roster"
	"meridian/store/storepb"
)

func handleDescribeCluster(ctx context.Context, c *Call) error {
	s, err := c.service.cfg.Backend.Membership().Survey(ctx)
	if err != nil {
		return err
	}
	c.Response.List("Nodes", "Node")
	for i, m := range s.Members {
		c.Response.Item()
		c.writeMember(s, m, cmp.Or(s.Statuses[i].Status, new(protocol.NodeStatus)))
		c.Response.EndItem()
	}
	c.Response.EndList()
	var removed []string
	for _, member := range s.Seats {
		if member.Role == roster.Removed {
			removed = append(removed, member.Id)
		}
	}
	c.writeNodeIDs("RemovedNodes", removed)
	return nil
}

func (c *Call) writeMember(s *cluster.Survey, m roster.Node, status *protocol.NodeStatus) {
	role := "non-voter"
	if m.ID == s.Leader {
		role = "leader"
	} else if m.Voter {
		role = "voter"
	}
	certs := cmp.Or(status.Certificates, new(protocol.CertificateStatus))
	c.writeCertificates(m.ID, certs.Node.End, certs.API.End, certs.Error)
	c.Response.Bool("RenewsCertificates", certs.Node.Renews && (certs.API.Renews || certs.API.End.IsZero()))
	c.Response.Text("Role", role)
	c.Response.Text("Address", m.Address)
	c.Response.Text("Endpoint", status.Endpoint)
	c.Response.Bool("Answers", !m.Silent)
	c.Response.Text("Trouble", m.Unfit)
	c.Response.Text("Pending", s.Pending(m.ID))
}

func (c *Call) writeCertificates(id string, node, api time.Time, problem string) {
	c.Response.Text("NodeId", id)
	c.Response.Time("CertificateEnd", node)
	c.Response.Time("ApiCertificateEnd", api)
	c.Response.Text("CertificateError", problem)
}

// membershipHandler builds the handler of an action that changes the membership. The change may take any number of
// commands, so a separate command uses up the request's nonce first. Otherwise a request that is replayed to another
// node could obtain a join token.
func membershipHandler(do func(context.Context, *Call, *cluster.Membership) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		var err error
		if !c.isDryRun() {
			_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}}, writeSubject{})
		}
		if err == nil {
			err = do(ctx, c, c.service.cfg.Backend.Membership())
		}
		c.Index = max(c.Index, c.service.cfg.Backend.Applied())
		rejection, rejected := errors.AsType[*roster.Refusal](err)
		switch {
		case rejected && rejection.Unknown:
			return withRejectionMessage(wire.NewError(protocol.CodeForbiddenResourceNotFound), rejection)
		case rejected:
			return withRejectionMessage(wire.NewError(protocol.CodeUnsupportedOperation), rejection)
		case err == nil && c.isDryRun():
			return errDryRun()
		}
		return err
	}
}

// withRejectionMessage sets the message of e to the reason why a membership change was rejected.
func withRejectionMessage(e *wire.Error, rejection *roster.Refusal) *wire.Error {
	e.Message = "Refused: " + rejection.Text + "."
	return e
}

func createJoinToken(ctx context.Context, c *Call, m *cluster.Membership) error {
	token, end, err := m.Invite(ctx, int(c.intParam("Uses")), c.isDryRun())
	c.Response.Text("Token", token.Text())
	c.Response.Time("ExpireTime", end)
	return err
}

func setNodeRole(ctx context.Context, c *Call, m *cluster.Membership) error {
	roles := map[string]roster.Role{"voter": roster.Voter, "non-voter": roster.NonVoter, "removed": roster.Leaving}
	return m.Assign(ctx, c.param("NodeId"), roles[c.param("Role")], c.isDryRun())
}

func revokeNode(ctx context.Context, c *Call, m *cluster.Membership) error {
	err := m.Revoke(ctx, c.param("NodeId"), isTrue(c.param("NeverJoined")), c.isDryRun())
	if errors.Is(err, cluster.ErrRevokesItself) {
		return wire.Unavailable("it is the node to be revoked, which is for another to do", time.Second)
	}
	return err
}

func transferLeadership(ctx context.Context, c *Call, m *cluster.Membership) error {
	leader, err := m.TransferLeader(ctx, c.param("NodeId"), c.isDryRun())
	c.Response.Text("NodeId", leader)
	return err
}

func renewCertificates(ctx context.Context, c *Call, m *cluster.Membership) error {
	return c.writeRenewedCertificates(m.Renew(ctx, c.param("NodeId"), c.isDryRun()))
}

func importCA(ctx context.Context, c *Call, m *cluster.Membership) error {
	a, err := authority.Parse([]byte(c.param("Certificates")), []byte(c.param("PrivateKey")), nil)
	if err != nil {
		return asDryRunError(c.Action, c.Params, wire.Invalid("Certificates", err.Error()))
	}
	return c.writeRenewedCertificates(m.ImportAuthority(ctx, cluster.Import{
		Authority: a, Nodes: c.param("For") != "api", API: c.param("For") != "nodes", ClientsTrustIt: isTrue(c.param("ClientsTrustIt")), DryRun: c.isDryRun(),
	}))
}

// writeRenewedCertificates writes the state of each node's certificates after a renewal, and returns err unchanged.
func (c *Call) writeRenewedCertificates(all []cluster.Certified, err error) error {
	none := new(x509.Certificate)
	c.Response.List("Nodes", "Node")
	for _, one := range all {
		c.Response.Item()
		c.writeCertificates(one.ID, cmp.Or(one.Node, none).NotAfter, cmp.Or(one.API, none).NotAfter, one.Error)
		c.Response.EndItem()
	}
	c.Response.EndList()
	return err
}
