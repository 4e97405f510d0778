package actions_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// Concurrent requests share pooled buffers and views of the state. Each caller must get its own plaintext back, while
// another key is disabled and enabled.
func TestConcurrentRequestsDoNotMixTheirData(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key, toggled := h.NewKey(t), h.NewKey(t)
	const callers, rounds = 8, 8
	var wait sync.WaitGroup
	for caller := range callers {
		wait.Go(func() {
			for round := range rounds {
				plaintext := strings.Repeat(fmt.Sprintf("%d-%d ", caller, round), 1+caller*40)
				context := fmt.Sprintf(`{"caller":"%d"}`, caller)
				style := apitest.RequestStyles[(caller+round)%len(apitest.RequestStyles)]
				encrypted := h.CallWithStyle(t, style, "Encrypt", params{
					"KeyId":             key,
					"Plaintext":         apitest.B64(plaintext),
					"EncryptionContext": context,
				})
				decrypted := h.CallWithStyle(t, style, "Decrypt", params{
					"CiphertextBlob":           encrypted.Text("CiphertextBlob"),
					"EncryptionContext.caller": fmt.Sprint(caller),
				})
				if decrypted.Text("Plaintext") != apitest.B64(plaintext) {
					t.Errorf("caller %d got %.200s; want the plaintext %v", caller, decrypted.Raw, apitest.B64(plaintext))
				}
				moved := h.CallWithStyle(t, style, "ReEncrypt", params{
					"CiphertextBlob":          encrypted.Text("CiphertextBlob"),
					"DestinationKeyId":        key,
					"SourceEncryptionContext": context,
				})
				decrypted = h.CallWithStyle(t, style, "Decrypt", params{"CiphertextBlob": moved.Text("CiphertextBlob")})
				if decrypted.Text("Plaintext") != apitest.B64(plaintext) {
					t.Errorf("caller %d got %.200s after ReEncrypt; want the plaintext %v",
						caller, decrypted.Raw, apitest.B64(plaintext))
				}
			}
		})
	}
	wait.Go(func() {
		for range rounds {
			h.Call(t, "DisableKey", params{"KeyId": toggled})
			if r := h.Call(t, "Encrypt", params{"KeyId": toggled,
				"Plaintext": "AA=="}); r.Code != protocol.CodeRejectedDisabled {
				t.Errorf("Encrypt with a disabled key returned %s; want Rejected.Disabled", r.Raw)
			}
			h.Call(t, "EnableKey", params{"KeyId": toggled})
			if r := h.Call(t, "Encrypt", params{"KeyId": toggled, "Plaintext": "AA=="}); r.Code != "" {
				t.Errorf("Encrypt with an enabled key returned %s; want success", r.Raw)
			}
		}
	})
	wait.Wait()
}
