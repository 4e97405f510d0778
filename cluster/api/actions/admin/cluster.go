package admin

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/membership/authority"
	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// maxPEM bounds the certificates, and the private key, of an imported CA.
const maxPEM = 16 << 10

var (
	nodeParam = actions.ParamSpec{Name: "NodeId", Max: 64}

	clusterErrors = slices.Concat([]string{protocol.CodeUnsupportedOperation}, actions.DryRunErrors)
	nodeErrors    = slices.Concat([]string{protocol.CodeForbiddenResourceNotFound}, clusterErrors)

	certificateFields = []actions.ResponseField{
		{Path: "Nodes.Node[].NodeId", Type: "string"},
		{
			Path: "Nodes.Node[].CertificateEnd",
			Type: "timestamp",
			Note: "expiry of the node-to-node certificate; empty if unknown",
		},
		{Path: "Nodes.Node[].ApiCertificateEnd", Type: "timestamp"},
		{Path: "Nodes.Node[].CertificateError", Type: "string", Note: "why the certificates may not have been renewed"},
	}
)

var describeClusterAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionDescribeCluster,
	Summary: "Returns the members of the region and the status that each reports to this node. Works without a leader.",
	ResponseFields: slices.Concat(certificateFields, []actions.ResponseField{
		{Path: "Nodes.Node[].RenewsCertificates", Type: "boolean", Note: "false if the operator has to renew at least " +
			"one certificate"},
		{Path: "Nodes.Node[].Role", Type: "string", Note: "leader, voter or non-voter"},
		{Path: "Nodes.Node[].Address", Type: "string", Note: "address for node-to-node traffic"},
		{Path: "Nodes.Node[].Endpoint", Type: "string", Note: "URL of the node's API"},
		{Path: "Nodes.Node[].Answers", Type: "boolean"},
		{Path: "Nodes.Node[].Trouble", Type: "string", Note: "why the node is unhealthy; empty if it is keeping up"},
		{Path: "Nodes.Node[].Pending", Type: "string", Note: "the pending membership change"},
		{Path: "RemovedNodes.NodeId[]", Type: "string", Note: "ids that can never be reused"},
		{Path: "JoinSecretId", Type: "string", Note: "identifies the join secret that the region accepts; empty if none"},
		{Path: "NewRoot", Type: "string", Note: "PEM: the API's root CA, once it has replaced another on every node"},
		{Path: "Bridge", Type: "string", Note: "PEM: the certificates that link NewRoot to the replaced roots"},
	}),
	Handle: handleDescribeCluster,
}

func handleDescribeCluster(ctx context.Context, c *actions.Call) error {
	s, err := c.Config().Backend.Membership().View(ctx)
	if err != nil {
		return err
	}
	root, bridge, err := s.RootChange()
	if err != nil {
		return err
	}
	c.Response.List("Nodes", "Node")
	for i, m := range s.Members {
		c.Response.Item()
		writeMember(c, s, m, cmp.Or(s.Statuses[i].Status, new(protocol.NodeStatus)))
		c.Response.EndItem()
	}
	c.Response.EndList()
	var removed []string
	for _, member := range s.Seats {
		if member.Role == roster.Removed {
			removed = append(removed, member.Id)
		}
	}
	c.WriteNodeIDs("RemovedNodes", removed)
	c.Response.Text("JoinSecretId", joinsecret.Verifier(s.JoinSecret).ID())
	c.Response.Text("NewRoot", string(root))
	c.Response.Text("Bridge", string(bridge))
	return nil
}

// writeMember writes the response fields of one member: its id, certificates, role, addresses and health.
func writeMember(c *actions.Call, s *node.MembershipView, m roster.Node, status *protocol.NodeStatus) {
	role := "non-voter"
	if m.ID == s.Leader {
		role = "leader"
	} else if m.Voter {
		role = "voter"
	}
	certs := cmp.Or(status.Certificates, new(protocol.CertificateStatus))
	writeCertificates(c, m.ID, certs.Node.End, certs.API.End, certs.Error)
	c.Response.Bool("RenewsCertificates", certs.Node.Renews && (certs.API.Renews || certs.API.End.IsZero()))
	c.Response.Text("Role", role)
	c.Response.Text("Address", m.Address)
	c.Response.Text("Endpoint", status.Endpoint)
	c.Response.Bool("Answers", !m.Silent)
	c.Response.Text("Trouble", m.Unfit)
	c.Response.Text("Pending", s.Pending(m.ID))
}

// writeCertificates writes a node's id, the expiry times of its node and API certificates, and its certificate error to
// the response.
func writeCertificates(c *actions.Call, id string, node, api time.Time, problem string) {
	c.Response.Text("NodeId", id)
	c.Response.Time("CertificateEnd", node)
	c.Response.Time("ApiCertificateEnd", api)
	c.Response.Text("CertificateError", problem)
}

// membershipHandler builds the handler of an action that changes the membership.
func membershipHandler(
	do func(context.Context, *actions.Call, *node.Membership) error,
) func(context.Context, *actions.Call) error {
	return func(ctx context.Context, c *actions.Call) error {
		err := runOperation(ctx, c, func() error { return do(ctx, c, c.Config().Backend.Membership()) })
		rejection, rejected := errors.AsType[*roster.RejectedError](err)
		switch {
		case rejected && rejection.Unknown:
			return errRejected(protocol.CodeForbiddenResourceNotFound, rejection.Text)
		case rejected:
			return errRejected(protocol.CodeUnsupportedOperation, rejection.Text)
		}
		return err
	}
}

// runOperation runs a change that may take any number of commands. A separate command uses up the request's nonce
// first. Otherwise a request that is replayed to another node could, for example, obtain a join token. A dry run skips
// that command but still calls do, which must then change nothing.
func runOperation(ctx context.Context, c *actions.Call, do func() error) (err error) {
	if !c.IsDryRun() {
		command := &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}}
		_, err = c.Propose(ctx, command, actions.WriteSubject{})
	}
	if err == nil {
		err = do()
	}
	c.Index = max(c.Index, c.Config().Backend.Applied())
	if err == nil && c.IsDryRun() {
		return actions.ErrDryRun()
	}
	return err
}

// errRejected returns an error whose message is the reason why an operation was rejected.
func errRejected(code, reason string) *wire.Error {
	e := wire.NewError(code)
	e.Message = "Rejected: " + reason + "."
	return e
}

var createJoinTokenAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionCreateJoinToken,
	DryRun:  true,
	Summary: "Creates a join token that is valid for 15 minutes. The holder of the token receives the root key and " +
		"root's access key.",
	Params: []actions.ParamSpec{
		{
			Name:    "Uses",
			Type:    actions.TypeInteger,
			Default: "1",
			Min:     1,
			Max:     roster.MaxVoters - 1,
			Note:    "number of hosts that may join with the token",
		},
		actions.DryRunParam,
	},
	ResponseFields: []actions.ResponseField{
		{Path: "Token", Type: "string", Note: "for meridian join"},
		{Path: "ExpireTime", Type: "timestamp"},
	},
	Errors: clusterErrors,
	Handle: membershipHandler(createJoinToken),
}

func createJoinToken(ctx context.Context, c *actions.Call, m *node.Membership) error {
	token, end, err := m.Invite(ctx, int(c.IntParam("Uses")), c.IsDryRun())
	c.Response.Text("Token", token.Text())
	c.Response.Time("ExpireTime", end)
	return err
}

var setNodeRoleAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionSetNodeRole,
	DryRun:  true,
	Summary: "Requests that a node be promoted, demoted or removed, unless the region would lose quorum. " +
		"DescribeCluster shows when the leader has applied the change.",
	Params: []actions.ParamSpec{
		actions.Required(nodeParam), {Name: "Role", Required: true, Enum: []string{"voter", "non-voter", "removed"}},
		actions.DryRunParam,
	},
	Errors: nodeErrors,
	Handle: membershipHandler(setNodeRole),
}

func setNodeRole(ctx context.Context, c *actions.Call, m *node.Membership) error {
	roles := map[string]roster.Role{"voter": roster.Voter, "non-voter": roster.NonVoter, "removed": roster.Leaving}
	return m.Assign(ctx, c.Param("NodeId"), roles[c.Param("Role")], c.IsDryRun())
}

var revokeNodeAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionRevokeNode,
	DryRun:  true,
	Summary: "Revokes a node's certificates, closes its connections and invalidates all join tokens and the join " +
		"secret. The leader then removes the node. The node to be revoked responds to this call with 503.",
	Params: []actions.ParamSpec{
		actions.Required(nodeParam),
		{
			Name:    "NeverJoined",
			Type:    actions.TypeBoolean,
			Default: "false",
			Note:    "accept a node id that the region does not know",
		},
		actions.DryRunParam,
	},
	Errors: nodeErrors,
	Handle: membershipHandler(revokeNode),
}

func revokeNode(ctx context.Context, c *actions.Call, m *node.Membership) error {
	err := m.Revoke(ctx, c.Param("NodeId"), actions.IsTrue(c.Param("NeverJoined")), c.IsDryRun())
	if errors.Is(err, node.ErrRevokesItself) {
		return wire.Unavailable("a node cannot revoke itself, so another node must handle the request", time.Second)
	}
	return err
}

var transferLeadershipAction = actions.Action{
	Version:        protocol.MeridianVersion,
	Name:           protocol.ActionTransferLeadership,
	DryRun:         true,
	Summary:        "Transfers leadership to a voter. Without NodeId, any voter other than the current leader is chosen.",
	Params:         []actions.ParamSpec{nodeParam, actions.DryRunParam},
	ResponseFields: []actions.ResponseField{{Path: "NodeId", Type: "string", Note: "the new leader"}},
	Errors:         nodeErrors,
	Handle:         membershipHandler(transferLeadership),
}

func transferLeadership(ctx context.Context, c *actions.Call, m *node.Membership) error {
	leader, err := m.TransferLeader(ctx, c.Param("NodeId"), c.IsDryRun())
	c.Response.Text("NodeId", leader)
	return err
}

var renewCertificatesAction = actions.Action{
	Version:        protocol.MeridianVersion,
	Name:           protocol.ActionRenewCertificates,
	DryRun:         true,
	Summary:        "Renews a node's certificates now. Without NodeId, renews the certificates of all nodes.",
	Params:         []actions.ParamSpec{nodeParam, actions.DryRunParam},
	ResponseFields: certificateFields,
	Errors:         nodeErrors,
	Handle:         membershipHandler(renewCertificates),
}

func renewCertificates(ctx context.Context, c *actions.Call, m *node.Membership) error {
	nodes, err := m.Renew(ctx, c.Param("NodeId"), c.IsDryRun())
	writeRenewedCertificates(c, nodes)
	return err
}

var importAuthorityAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionImportAuthority,
	DryRun:  true,
	Summary: "Sets the region's CA. The nodes immediately get new certificates from it.",
	Params: []actions.ParamSpec{
		{Name: "Certificates", Required: true, Max: maxPEM, Note: "PEM: the CA's certificate, followed by its chain up to the root"},
		{Name: "PrivateKey", Required: true, Max: maxPEM, Note: "PEM, without a password"},
		{Name: "For", Default: "both", Enum: []string{"both", "nodes", "api"}},
		{
			Name:    "ClientsTrustIt",
			Type:    actions.TypeBoolean,
			Default: "false",
			Note:    "proceed even if the current API CA cannot cross-sign the new one",
		},
		actions.DryRunParam,
	},
	ResponseFields: slices.Concat(certificateFields, []actions.ResponseField{{
		Path: "BridgeEnd",
		Type: "timestamp",
		Note: "when clients that trust only a replaced root begin to fail; empty without a cross-certificate",
	}}),
	Errors: clusterErrors,
	Handle: membershipHandler(importCA),
}

func importCA(ctx context.Context, c *actions.Call, m *node.Membership) error {
	a, err := authority.Parse([]byte(c.Param("Certificates")), []byte(c.Param("PrivateKey")), nil)
	if err != nil {
		return actions.AsDryRunError(c.Action, c.Params, wire.InvalidQuoting("Certificates", err.Error(),
			"it holds no acceptable CA certificates"))
	}
	nodes, err := m.ImportCA(ctx, node.CAImport{
		Authority:      a,
		Nodes:          c.Param("For") != "api",
		API:            c.Param("For") != "nodes",
		ClientsTrustIt: actions.IsTrue(c.Param("ClientsTrustIt")),
		DryRun:         c.IsDryRun(),
	})
	writeRenewedCertificates(c, nodes)
	c.Response.Time("BridgeEnd", a.BridgeEnd(c.Arrived))
	return err
}

// writeRenewedCertificates writes the state of each node's certificates after a renewal.
func writeRenewedCertificates(c *actions.Call, all []node.CertificateResponse) {
	none := new(x509.Certificate)
	c.Response.List("Nodes", "Node")
	for _, one := range all {
		c.Response.Item()
		writeCertificates(c, one.ID, cmp.Or(one.Node, none).NotAfter, cmp.Or(one.API, none).NotAfter, one.Error)
		c.Response.EndItem()
	}
	c.Response.EndList()
}
