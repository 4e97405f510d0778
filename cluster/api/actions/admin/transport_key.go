package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
	"meridian/store/storepb"
)

var getTransportKeyAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionGetTransportKey,
	Summary: "Returns the public half of the key pair under which data keys come in from other regions.",
	ResponseFields: []actions.ResponseField{
		{Path: "RegionId", Type: "string", Note: "of the region that answers"},
		{Path: "TransportKeyVersion", Type: "integer", Note: "the newest"},
		{Path: "PublicKey", Type: "base64", Note: "of HPKE (RFC 9180) with MLKEM768-P256"},
		{Path: "Fingerprint", Type: "string", Note: "sha256: and 64 hex digits, as peers pin it"},
		{Path: "CreationDate", Type: "timestamp"},
	},
	Handle: handleGetTransportKey,
}

func handleGetTransportKey(ctx context.Context, c *actions.Call) error {
	return c.Read(ctx, func(v *store.View) error {
		if _, exists := v.Region(); !exists {
			return wire.Unavailable("the region has not been made yet", time.Second)
		}
		record, err := v.TransportKey(0)
		if errors.Is(err, store.ErrNoTransportKey) {
			e := wire.Unavailable("the region has no transport key yet", time.Second)
			return e.With(protocol.ErrorDetails{Reason: protocol.ReasonNoTransportKey})
		}
		if err != nil {
			return err
		}
		key, err := c.Config().Backend.TransportKey(v, record.Version)
		if err != nil {
			return err
		}
		fingerprint := key.Public().Fingerprint()
		c.Response.Text("RegionId", c.Config().RegionID)
		c.Response.Number(actions.ParamTransportVersion, int64(record.Version))
		c.Response.Base64("PublicKey", key.Public().Bytes())
		c.Response.Text("Fingerprint", "sha256:"+hex.EncodeToString(fingerprint[:]))
		c.Response.Time("CreationDate", record.Created)
		return nil
	})
}

var rotateTransportKeyAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionRotateTransportKey,
	Summary: "Makes a new transport key. The one before it still opens what is on its way; " +
		"peers that pin have to pin the new one.",
	ResponseFields: []actions.ResponseField{{Path: "TransportKeyVersion", Type: "integer", Note: "the new one"}},
	Handle:         handleRotateTransportKey,
}

func handleRotateTransportKey(ctx context.Context, c *actions.Call) error {
	expected := uint32(0)
	err := c.Read(ctx, func(v *store.View) error {
		record, err := v.TransportKey(0)
		if errors.Is(err, store.ErrNoTransportKey) {
			return nil
		}
		if err == nil {
			expected = record.Version
		}
		return err
	})
	if err != nil {
		return err
	}
	body, err := c.Config().Backend.NewTransportKey(expected)
	if err != nil {
		return err
	}
	command := &storepb.Command{Body: &storepb.Command_AddTransportKey{AddTransportKey: body}}
	result, err := c.Propose(ctx, command, actions.WriteSubject{Errors: actions.ResultErrors{
		storepb.Code_PRIMARY_CHANGED: wire.Throttled("another rotation of the transport key came first", time.Second),
	}})
	if err != nil {
		return err
	}
	c.Response.Number(actions.ParamTransportVersion, int64(result.TransportVersion))
	return nil
}
