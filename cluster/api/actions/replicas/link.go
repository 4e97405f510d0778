package replicas

import (
	"cmp"
	"context"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

var regionParam = actions.ParamSpec{Name: "Region", Required: true, Max: crypto.MaxRegionBytes, Punctuation: "-"}

var linkRegionAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionLinkRegion,
	Summary: "Links this region with a trusted one, so that they can replicate keys to each other, and pins that " +
		"region's transport key. Call it in one region, then in the other with the Invitation from the first " +
		"response. Each linking makes a new secret.",
	Params: []actions.ParamSpec{
		regionParam,
		{
			Name: "PublicKey", Type: actions.TypeBase64, Required: true,
			Min: crypto.TransportPublicBytes, Max: crypto.TransportPublicBytes,
			Note: "that region's transport key, as returned by GetTransportKey",
		},
		actions.TransportVersionParam,
		{Name: "Invitation", Type: actions.TypeBase64, Max: 2 * crypto.TransportOverhead},
	},
	ResponseFields: []actions.ResponseField{
		{Path: "Invitation", Type: "base64", Note: "the secret, encrypted to PublicKey; empty if the request had one"},
	},
	Errors: []string{
		protocol.CodeInvalidParameter, protocol.CodeRejectedReplication, protocol.CodeUnsupportedOperation,
	},
	Handle: handleLinkRegion,
}

func handleLinkRegion(ctx context.Context, c *actions.Call) error {
	r := replicate.LinkRequest{Peer: c.Param("Region"), TransportVersion: c.TransportVersion()}
	public, errPublic := c.ReadBase64("PublicKey")
	invitation, errInvitation := c.ReadBase64("Invitation")
	if err := cmp.Or(errPublic, errInvitation); err != nil {
		return err
	}
	r.Invitation = invitation
	var err error
	r.TransportKey, err = crypto.ParseTransportPublic(public)
	if err != nil {
		return wire.Invalid("PublicKey", "it is not a transport key")
	}
	if err := c.Read(ctx, func(v *store.View) error { return checkFloor(c, v) }); err != nil {
		return err
	}
	invitation, err = c.Config().Replicas.Link(ctx, r, c.Proposer(actions.WriteSubject{}))
	c.Response.Base64("Invitation", invitation)
	return err
}

var syncKeysAction = actions.Action{
	Version:   protocol.MeridianVersion,
	Name:      protocol.ActionSyncKeys,
	TakesRows: true,
	Summary: "Applies a linked region's description of up to " + actions.Decimal(replicate.MaxKeysPerRequest) +
		" keys. Only that region can call it, with the link's secret. The body is a SyncRequest of " +
		"store/storepb/replica.proto.",
	ResponseFields: []actions.ResponseField{
		{Path: "Response", Type: "base64", Note: "a SyncResponse"},
		{Path: "Mac", Type: "base64", Note: "authenticates Response and the request's challenge"},
	},
	Errors: []string{protocol.CodeRejectedReplication, protocol.CodeUnsupportedOperation},
	Handle: handleSyncKeys,
}

func handleSyncKeys(ctx context.Context, c *actions.Call) error {
	from := c.Identity.Link
	if from == "" {
		return wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name, "only a linked region can call it")
	}
	c.Record.IsChange = false // a request without a command is only a comparison
	propose := c.Proposer(actions.WriteSubject{})
	reply, err := c.Config().Replicas.Receive(ctx, from, c.Identity.Secret, c.Body,
		func(ctx context.Context, command *storepb.Command) (*storepb.Result, error) {
			return proposeAndRecord(ctx, c, command, propose)
		})
	c.Response.Base64("Response", reply.Response)
	c.Response.Base64("Mac", reply.MAC)
	return err
}
