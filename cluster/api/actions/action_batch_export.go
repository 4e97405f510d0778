package actions

import (
	"context"
	"encoding/binary"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/wire"
	"meridian/crypto"
)

func handleExportDataKeys(ctx context.Context, c *Call) error {
	public, err := c.readTransportPublic()
	if err != nil {
		return err
	}
	journey := crypto.Journey{
		From: c.service.cfg.RegionID, To: c.Params.Value(paramTo), Version: c.transportVersion(), Purpose: crypto.CarriesDataKeys,
	}
	if c.value(paramCarries) == carriesTags {
		journey.Purpose = crypto.CarriesTagKey
	}
	tagKey := crypto.NewTagKey()
	defer tagKey.Wipe()
	var inside []byte
	return c.onRows(ctx, func(b *batchCall) error {
		if err := b.allowExportTo(b.view, public.Fingerprint()); err != nil {
			return err
		}
		if inside == nil {
			// Everything that is inside the message, and no longer: growing would leave data keys behind.
			inside = b.Scratch(crypto.TagKeyBytes + len(b.Body))
		}
		b.tags = crypto.NewDataKeyTags(tagKey)
		plaintext := append(inside, tagKey...)
		outcomes := []byte(nil)
		place := 0 // of a data key among those of the message
		r := batch.NewReader(b.Body)
		r.Bytes() // the transport key
		carried := journey.Purpose == crypto.CarriesDataKeys
		err := b.openRows(r, carried, func(_ int, dataKey []byte, refused *wire.Error) {
			if refused != nil {
				outcomes = batch.AppendRefusal(outcomes, refused.Code, refused.Message)
				return
			}
			outcomes = b.tags.Append(batch.AppendDone(outcomes), place, dataKey)
			place++
			if carried {
				plaintext = append(binary.BigEndian.AppendUint16(plaintext, uint16(len(dataKey))), dataKey...)
			}
		})
		if err != nil {
			return err
		}
		message, err := public.Seal(journey, plaintext)
		if err != nil {
			return err
		}
		b.Answer.SetRows(append(batch.AppendMessage(b.Answer.Bytes(), message), outcomes...))
		return nil
	})
}

// readTransportPublic reads the public half that stands before the rows.
func (c *Call) readTransportPublic() (*crypto.TransportPublic, error) {
	r := batch.NewReader(c.Body)
	b := r.Bytes()
	if r.Err() != nil {
		return nil, errMalformedRows()
	}
	public, err := crypto.ParseTransportPublic(b)
	if err != nil {
		return nil, wire.Unreadable("the body does not begin with the public half of a transport key")
	}
	return public, nil
}
