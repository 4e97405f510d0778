package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

var getTransportKeyAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionGetTransportKey,
	Summary: "Returns the public transport key, which other regions use to encrypt data keys for this region.",
	ResponseFields: []actions.ResponseField{
		{Path: "RegionId", Type: "string", Note: "the responding region"},
		{Path: "TransportKeyVersion", Type: "integer", Note: "the newest version"},
		{Path: "PublicKey", Type: "base64", Note: "HPKE (RFC 9180) public key for MLKEM768-P256"},
		{Path: "Fingerprint", Type: "string", Note: "sha256: followed by 64 hex digits; the value that peers pin"},
		{Path: "CreationDate", Type: "timestamp"},
	},
	Handle: handleGetTransportKey,
}

func handleGetTransportKey(ctx context.Context, c *actions.Call) error {
	return c.Read(ctx, func(v *store.View) error {
		if _, exists := v.Region(); !exists {
			return wire.Unavailable("the region has not been initialized yet", time.Second)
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
	Summary: "Generates a new transport key. The previous key still decrypts messages in flight. Peers that pin the " +
		"key must pin the new one.",
	ResponseFields: []actions.ResponseField{{Path: "TransportKeyVersion", Type: "integer", Note: "the new version"}},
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
		storepb.Code_PRIMARY_CHANGED: wire.Throttled("a concurrent rotation of the transport key finished first", time.Second),
	}})
	if err != nil {
		return err
	}
	c.Response.Number(actions.ParamTransportVersion, int64(result.TransportVersion))
	return nil
}
