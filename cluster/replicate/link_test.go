package replicate

import (
	"bytes"
	"testing"

	"meridian/crypto"
	"meridian/store/storetest/must"
)

// To link two regions, region a sends region b an invitation. It holds their shared secret, encrypted to the public
// transport key of region b. Region b must reject a secret of the wrong length, and write nothing.
func TestLinkRejectsSecretOfTheWrongLength(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		transfer := a.transferTo("b", 1, crypto.CarriesLinkSecret)
		acceptInvitation := func(secretBytes int) error {
			secret := bytes.Repeat([]byte{1}, secretBytes)
			request := LinkRequest{
				Peer:             "a",
				TransportKey:     a.transportKey.Public(),
				TransportVersion: 1,
				Invitation:       must.Get(b.transportKey.Public().Seal(transfer, secret)),
			}
			_, err := b.Link(b.ctx, request, b.Propose)
			return err
		}
		for _, length := range []int{1, linkSecretBytes - 1, linkSecretBytes + 1} {
			err := w.withoutCommands(func() error { return acceptInvitation(length) })
			wantRejection(w.t, err, "the invitation is malformed")
		}
		w.ok(acceptInvitation(linkSecretBytes))
	})
}
