package actions

import (
	"context"
	"encoding/hex"
	"errors"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
	"meridian/store/storepb"
)

func handleGetTransportKey(ctx context.Context, c *Call) error {
	return c.read(ctx, func(v *store.View) error {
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
		key, err := c.service.cfg.Backend.TransportKey(v, record.Version)
		if err != nil {
			return err
		}
		fingerprint := key.Public().Fingerprint()
		c.Response.Text("RegionId", c.service.cfg.RegionID)
		c.Response.Number(paramTransportVersion, int64(record.Version))
		c.Response.Base64("PublicKey", key.Public().Bytes())
		c.Response.Text("Fingerprint", "sha256:"+hex.EncodeToString(fingerprint[:]))
		c.Response.Time("CreationDate", record.Created)
		return nil
	})
}

func handleRotateTransportKey(ctx context.Context, c *Call) error {
	expected := uint32(0)
	err := c.read(ctx, func(v *store.View) error {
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
	command, err := c.service.cfg.Backend.NewTransportKey(expected)
	if err != nil {
		return err
	}
	result, err := c.propose(ctx, &storepb.Command{Body: &storepb.Command_AddTransportKey{AddTransportKey: command}}, writeSubject{errors: resultErrors{
		storepb.Code_PRIMARY_CHANGED: wire.Throttled("another rotation of the transport key came first", time.Second),
	}})
	if err != nil {
		return err
	}
	c.Response.Number(paramTransportVersion, int64(result.TransportVersion))
	return nil
}
