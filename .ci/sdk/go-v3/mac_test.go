package v3

import (
	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

// testMACs sends the MAC actions to each node.
func testMACs(c, _ *caller) {
	key := c.createKey(&kms.CreateKeyRequest{KeySpec: tea.String("HMAC_256")}).KeyId
	algorithm := tea.String("HMAC_SHA_256")
	var mac *string
	for range c.clients {
		mac = must(c, (*kms.Client).GenerateMac,
			&kms.GenerateMacRequest{KeyId: key, Algorithm: algorithm, Message: encode([]byte("hello"))}).Body.Mac
	}
	for message, want := range map[string]bool{"hello": true, "other": false} {
		for range c.clients {
			got := must(c, (*kms.Client).VerifyMac,
				&kms.VerifyMacRequest{
					KeyId: key, Algorithm: algorithm, Message: encode([]byte(message)), Mac: mac,
				}).Body
			if got.Value == nil || *got.Value != want {
				c.Errorf("VerifyMac of %s returns %v, want Value = %t", message, got, want)
			}
		}
	}
}
