package actions

import (
	"context"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/wire"
	"meridian/crypto"
)

// handleTagDataKeys decrypts the blob of each row and responds with the data key's tag under the tag key that the other
// region sent. Equal tags prove that both regions hold the same data key.
func handleTagDataKeys(ctx context.Context, c *Call) error {
	return c.runBatch(ctx, func(b *batchCall) error {
		r := batch.NewReader(b.Body)
		plaintext, err := b.decryptMessage(b.view, r, crypto.CarriesTagKey)
		if err != nil {
			return err
		}
		defer plaintext.Wipe()
		if len(plaintext) != crypto.TagKeyBytes {
			return wire.Unreadable("the message does not hold the key of tags alone")
		}
		b.tags = crypto.NewDataKeyTags(plaintext)
		return b.decryptRows(r, false, func(row int, dataKey []byte, rejection *wire.Error) {
			if rejection != nil {
				b.Response.SetRows(batch.AppendRefusal(b.Response.Bytes(), rejection.Code, rejection.Message))
				return
			}
			b.Response.SetRows(b.tags.Append(batch.AppendDone(b.Response.Bytes()), row, dataKey))
		})
	})
}
