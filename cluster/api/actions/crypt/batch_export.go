package crypt

import (
	"context"
	"encoding/binary"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

var exportDataKeysAction = actions.Action{
	Version:   protocol.MeridianVersion,
	Name:      protocol.ActionExportDataKeys,
	TakesRows: true,
	DryRun:    true,
	Summary:   "Decrypts ciphertexts and returns their data keys, encrypted to another region's transport key.",
	Params:    []actions.ParamSpec{toParam, actions.TransportVersionParam, carriesParam, actions.DryRunParam},
	Errors: slices.Concat(
		[]string{
			protocol.CodeForbiddenKeyNotFound, protocol.CodeInvalidParameterWrongRegion,
			protocol.CodeUnsupportedOperation, protocol.CodeParseRequestParameterException,
		},
		exportErrors,
	),
	Handle: handleExportDataKeys,
}

// handleExportDataKeys decrypts the blob of each row and responds with one message for the destination region, followed
// by each row's outcome. The message holds a new tag key and, unless only tags are requested, the data keys.
func handleExportDataKeys(ctx context.Context, c *actions.Call) error {
	public, err := readTransportPublic(c)
	if err != nil {
		return err
	}
	transfer := crypto.TransferContext{
		From:    c.Config().RegionID,
		To:      c.Params.Value(actions.ParamTo),
		Version: c.TransportVersion(),
		Purpose: crypto.CarriesDataKeys,
	}
	if c.Param(paramCarries) == carriesTags {
		transfer.Purpose = crypto.CarriesTagKey
	}
	tagKey := crypto.NewTagKey()
	defer tagKey.Wipe()
	var buffer []byte
	return runBatch(ctx, c, func(b *batchCall) error {
		if err := checkExportAllowedTo(b.Call, b.view, public.Fingerprint()); err != nil {
			return err
		}
		if buffer == nil {
			// Reserve the message's maximum size up front. Growing the buffer would leave unwiped copies of data keys.
			buffer = b.Scratch(crypto.TagKeyBytes + len(b.Body))
		}
		b.tags = crypto.NewDataKeyTags(tagKey)
		plaintext := append(buffer, tagKey...)
		outcomes := []byte(nil)
		index := 0 // index of the next data key in the message
		r := rows.NewReader(b.Body)
		r.Bytes() // skip the transport key
		exportsKeys := transfer.Purpose == crypto.CarriesDataKeys
		err := b.decryptRows(r, exportsKeys, func(_ int, dataKey []byte, rejection *wire.Error) {
			if rejection != nil {
				outcomes = rows.AppendRowError(outcomes, rejection.Code, rejection.Message)
				return
			}
			outcomes = b.tags.Append(rows.AppendSuccess(outcomes), index, dataKey)
			index++
			if exportsKeys {
				plaintext = append(binary.BigEndian.AppendUint16(plaintext, uint16(len(dataKey))), dataKey...)
			}
		})
		if err != nil {
			return err
		}
		message, err := public.Seal(transfer, plaintext)
		if err != nil {
			return err
		}
		b.Response.SetRows(append(rows.AppendMessage(b.Response.Bytes(), message), outcomes...))
		return nil
	})
}

// readTransportPublic parses the destination's public transport key, which precedes the rows in the body.
func readTransportPublic(c *actions.Call) (*crypto.TransportPublic, error) {
	r := rows.NewReader(c.Body)
	b := r.Bytes()
	if r.Err() != nil {
		return nil, actions.ErrMalformedRows()
	}
	public, err := crypto.ParseTransportPublic(b)
	if err != nil {
		return nil, wire.Malformed("the body does not start with a public transport key")
	}
	return public, nil
}
