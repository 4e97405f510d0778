package actions

import (
	"errors"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store"
)

// TransportVersionParam is a version of the destination region's transport key.
var TransportVersionParam = ParamSpec{
	Name:     ParamTransportVersion,
	Type:     TypeInteger,
	Required: true,
	Min:      1,
	Note:     "version of the destination region's transport key",
}

// ErrMalformedRows rejects a body that does not have the format that the action expects.
func ErrMalformedRows() *wire.Error { return wire.Malformed("the body is truncated or malformed") }

// TransportVersion returns the value of the parameter TransportKeyVersion.
func (c *Call) TransportVersion() uint32 { return uint32(c.IntParam(ParamTransportVersion)) }

// DecryptMessage reads the next message from r and decrypts it with the version of this region's transport key that the
// request names. The message must be bound to the region in From, to this region, and to purpose. The caller must wipe
// the result.
func (c *Call) DecryptMessage(v *store.View, r *rows.Reader, purpose crypto.TransferPurpose) (crypto.Secret, error) {
	message := r.Message()
	if r.Err() != nil {
		return nil, ErrMalformedRows()
	}
	k, err := c.Config().Backend.TransportKey(v, c.TransportVersion())
	if errors.Is(err, store.ErrNoTransportKey) {
		return nil, wire.Invalid(
			ParamTransportVersion, "this region does not have that transport key version; fetch the newest one",
		)
	}
	if err != nil {
		return nil, err
	}
	transfer := crypto.TransferContext{
		From: c.Params.Value(ParamFrom), To: c.Config().RegionID, Version: c.TransportVersion(), Purpose: purpose,
	}
	plaintext, err := k.Open(transfer, message)
	if errors.Is(err, crypto.ErrTransport) {
		return nil, wire.Malformed(
			"cannot decrypt the message with the transport key: it is corrupt, or its source region, destination " +
				"region or key version does not match",
		)
	}
	return plaintext, err
}
