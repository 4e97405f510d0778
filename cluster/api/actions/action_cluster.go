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
	c.Answer.List("Nodes", "Node")
	for i, m := range s.Members {
		c.Answer.Item()
		c.answerMember(s, m, cmp.Or(s.Statuses[i].Status, new(protocol.NodeStatus)))
		c.Answer.EndItem()
	}
	c.Answer.EndList()
	var removed []string
	for _, seat := range s.Seats {
		if seat.Role == roster.Removed {
			removed = append(removed, seat.Id)
		}
	}
	c.answerNodes("RemovedNodes", removed)
	return nil
}

func (c *Call) answerMember(s *cluster.Survey, m roster.Node, status *protocol.NodeStatus) {
	role := "non-voter"
	if m.ID == s.Leader {
		role = "leader"
	} else if m.Voter {
		role = "voter"
	}
	certs := cmp.Or(status.Certificates, new(protocol.CertificateStatus))
	c.answerCertificates(m.ID, certs.Node.End, certs.API.End, certs.Error)
	c.Answer.Bool("RenewsCertificates", certs.Node.Renews && (certs.API.Renews || certs.API.End.IsZero()))
	c.Answer.Text("Role", role)
	c.Answer.Text("Address", m.Address)
	c.Answer.Text("Endpoint", status.Endpoint)
	c.Answer.Bool("Answers", !m.Silent)
	c.Answer.Text("Trouble", m.Unfit)
	c.Answer.Text("Pending", s.Pending(m.ID))
}

func (c *Call) answerCertificates(id string, node, api time.Time, fault string) {
	c.Answer.Text("NodeId", id)
	c.Answer.Time("CertificateEnd", node)
	c.Answer.Time("ApiCertificateEnd", api)
	c.Answer.Text("CertificateError", fault)
}

// onMembers makes the handler of an action that changes the members. Its work may be any number of commands, so its nonce goes ahead
// in one of its own: a request that is sent again to another node must not get a token.
func onMembers(do func(context.Context, *Call, *cluster.Membership) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		var err error
		if !c.dryRun() {
			_, err = c.propose(ctx, &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}}, subject{})
		}
		if err == nil {
			err = do(ctx, c, c.service.cfg.Backend.Membership())
		}
		c.Index = max(c.Index, c.service.cfg.Backend.Applied())
		switch refusal, refused := errors.AsType[*roster.Refusal](err); {
		case refused && refusal.Unknown:
			return saying(wire.NewError(protocol.CodeForbiddenResourceNotFound), refusal)
		case refused:
			return saying(wire.NewError(protocol.CodeUnsupportedOperation), refusal)
		case err == nil && c.dryRun():
			return errDryRun()
		}
		return err
	}
}

func saying(e *wire.Error, refusal *roster.Refusal) *wire.Error {
	e.Message = "Refused: " + refusal.Text + "."
	return e
}

func createJoinToken(ctx context.Context, c *Call, m *cluster.Membership) error {
	token, end, err := m.Invite(ctx, int(c.integer("Uses")), c.dryRun())
	c.Answer.Text("Token", token.Text())
	c.Answer.Time("ExpireTime", end)
	return err
}

func setNodeRole(ctx context.Context, c *Call, m *cluster.Membership) error {
	role := map[string]roster.Role{"voter": roster.Voter, "non-voter": roster.NonVoter, "removed": roster.Leaving}[c.value("Role")]
	return m.Assign(ctx, c.value("NodeId"), role, c.dryRun())
}

func revokeNode(ctx context.Context, c *Call, m *cluster.Membership) error {
	err := m.Revoke(ctx, c.value("NodeId"), isTrue(c.value("NeverJoined")), c.dryRun())
	if errors.Is(err, cluster.ErrRevokesItself) {
		return wire.Unavailable("it is the node to be revoked, which is for another to do", time.Second)
	}
	return err
}

func transferLeadership(ctx context.Context, c *Call, m *cluster.Membership) error {
	leader, err := m.TransferLeader(ctx, c.value("NodeId"), c.dryRun())
	c.Answer.Text("NodeId", leader)
	return err
}

func renewCertificates(ctx context.Context, c *Call, m *cluster.Membership) error {
	return c.answerCertified(m.Renew(ctx, c.value("NodeId"), c.dryRun()))
}

func importAuthority(ctx context.Context, c *Call, m *cluster.Membership) error {
	a, err := authority.Parse([]byte(c.value("Certificates")), []byte(c.value("PrivateKey")), nil)
	if err != nil {
		return dryRunRefusal(c.Action, c.Params, wire.Invalid("Certificates", err.Error()))
	}
	return c.answerCertified(m.ImportAuthority(ctx, cluster.Import{
		Authority: a, Nodes: c.value("For") != "api", API: c.value("For") != "nodes", ClientsTrustIt: isTrue(c.value("ClientsTrustIt")), DryRun: c.dryRun(),
	}))
}

func (c *Call) answerCertified(all []cluster.Certified, err error) error {
	none := new(x509.Certificate)
	c.Answer.List("Nodes", "Node")
	for _, one := range all {
		c.Answer.Item()
		c.answerCertificates(one.ID, cmp.Or(one.Node, none).NotAfter, cmp.Or(one.API, none).NotAfter, one.Error)
		c.Answer.EndItem()
	}
	c.Answer.EndList()
	return err
}
