package crypt

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

var tagDataKeysAction = actions.Action{
	Version:   protocol.MeridianVersion,
	Name:      protocol.ActionTagDataKeys,
	TakesRows: true,
	DryRun:    true,
	Summary:   "Computes tags of data keys with a tag key sent by another region, for comparison with that region's tags.",
	Params:    []actions.ParamSpec{fromParam, actions.TransportVersionParam, actions.DryRunParam},
	Errors: slices.Concat(
		[]string{
			protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameterWrongRegion,
			protocol.CodeUnsupportedOperation, protocol.CodeParseRequestParameterException,
			protocol.CodeInvalidParameter,
		},
		actions.CryptoStateErrors, actions.DryRunErrors,
	),
	Handle: handleTagDataKeys,
}

// handleTagDataKeys decrypts the blob of each row and responds with the data key's tag under the tag key that the other
// region sent. Equal tags prove that both regions hold the same data key.
func handleTagDataKeys(ctx context.Context, c *actions.Call) error {
	return runBatch(ctx, c, func(b *batchCall) error {
		r := rows.NewReader(b.Body)
		plaintext, err := b.DecryptMessage(b.view, r, crypto.CarriesTagKey)
		if err != nil {
			return err
		}
		defer plaintext.Wipe()
		if len(plaintext) != crypto.TagKeyBytes {
			return wire.Malformed("the message must contain only the tag key")
		}
		b.tags = crypto.NewDataKeyTags(plaintext)
		return b.decryptRows(r, false, func(row int, dataKey []byte, rejection *wire.Error) {
			if rejection != nil {
				b.Response.SetRows(rows.AppendRowError(b.Response.Bytes(), rejection.Code, rejection.Message))
				return
			}
			b.Response.SetRows(b.tags.Append(rows.AppendSuccess(b.Response.Bytes()), row, dataKey))
		})
	})
}
