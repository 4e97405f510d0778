package actions

import (
	"context"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/wire"
	"meridian/crypto"
)

func handleTagDataKeys(ctx context.Context, c *Call) error {
	return c.onRows(ctx, func(b *batchCall) error {
		r := batch.NewReader(b.Body)
		inside, err := b.openMessage(b.view, r, crypto.CarriesTagKey)
		if err != nil {
			return err
		}
		defer inside.Wipe()
		if len(inside) != crypto.TagKeyBytes {
			return wire.Unreadable("the message does not hold the key of tags alone")
		}
		b.tags = crypto.NewDataKeyTags(inside)
		return b.openRows(r, false, func(row int, dataKey []byte, refused *wire.Error) {
			if refused != nil {
				b.Answer.SetRows(batch.AppendRefusal(b.Answer.Bytes(), refused.Code, refused.Message))
				return
			}
			b.Answer.SetRows(b.tags.Append(batch.AppendDone(b.Answer.Bytes()), row, dataKey))
		})
	})
}
