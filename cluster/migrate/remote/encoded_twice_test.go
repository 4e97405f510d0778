package remote

import (
	"encoding/base64"
	"fmt"
	"testing"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
)

// A ciphertext is stored with two layers of Base64. It moves to a Meridian region and keeps both layers. If the
// destination is another KMS, the row fails.
func TestRowEncodedTwiceMovesOnlyToMeridian(t *testing.T) {
	t.Parallel()
	for name, newMethod := range foreignMethods {
		for destination, want := range map[string]rowfile.Status{"Meridian": rowfile.Moved, "foreign": rowfile.Failed} {
			t.Run(name+" to "+destination, func(t *testing.T) {
				from := newFakeNativeRegion(t, "cn-a", 1)
				blob, err := from.seal([]byte("a data key"), crypto.Context{})
				if err != nil {
					t.Fatal(err)
				}
				to := newFakeNativeRegion(t, "cn-b", 1).identified(t)
				if destination == "foreign" {
					service := newFakeRegion(t, "cn-b", 1)
					service.foreign = "\xffopaque"
					to = service.identified(t)
				}
				text := base64.StdEncoding.EncodeToString(base64.StdEncoding.AppendEncode(nil, blob))
				rows, history := moveAll(t, newMethod(t, from.identified(t), to), fmt.Sprintf(`{"ciphertext":%q}`, text))
				if rows[0].Status != want {
					t.Errorf("the row is %s, want %s; failures: %+v", rows[0].Status, want, history.Failures)
				}
				if !crypto.IsBase64OfBlob(rows[0].Ciphertext) {
					t.Errorf("the output decodes to %q, want the Base64 of a blob", rows[0].Ciphertext)
				}
			})
		}
	}
}
