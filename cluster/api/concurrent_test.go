package api

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/protocol"
)

// Concurrent requests share pooled buffers and views of the state. Each caller must get its own plaintext back, while
// another key is disabled and enabled.
func TestConcurrentRequestsDoNotMixTheirData(t *testing.T) {
	h := newHarness(t, Limits{})
	key, toggled := h.newKey(t), h.newKey(t)
	const callers, rounds = 8, 8
	var wait sync.WaitGroup
	for caller := range callers {
		wait.Go(func() {
			for round := range rounds {
				plaintext := strings.Repeat(fmt.Sprintf("%d-%d ", caller, round), 1+caller*40)
				context := fmt.Sprintf(`{"caller":"%d"}`, caller)
				style := requestStyles[(caller+round)%len(requestStyles)]
				encrypted := h.callWithStyle(t, style, "Encrypt", params{
					"KeyId":             key,
					"Plaintext":         b64(plaintext),
					"EncryptionContext": context,
				})
				decrypted := h.callWithStyle(t, style, "Decrypt", params{
					"CiphertextBlob":           encrypted.text("CiphertextBlob"),
					"EncryptionContext.caller": fmt.Sprint(caller),
				})
				if decrypted.text("Plaintext") != b64(plaintext) {
					t.Errorf("caller %d got %.200s; want the plaintext %v", caller, decrypted.raw, b64(plaintext))
				}
				moved := h.callWithStyle(t, style, "ReEncrypt", params{
					"CiphertextBlob":          encrypted.text("CiphertextBlob"),
					"DestinationKeyId":        key,
					"SourceEncryptionContext": context,
				})
				decrypted = h.callWithStyle(t, style, "Decrypt", params{"CiphertextBlob": moved.text("CiphertextBlob")})
				if decrypted.text("Plaintext") != b64(plaintext) {
					t.Errorf("caller %d got %.200s after ReEncrypt; want the plaintext %v",
						caller, decrypted.raw, b64(plaintext))
				}
			}
		})
	}
	wait.Go(func() {
		for range rounds {
			h.call(t, "DisableKey", params{"KeyId": toggled})
			if r := h.call(t, "Encrypt", params{"KeyId": toggled, "Plaintext": "AA=="}); r.code != protocol.CodeRejectedDisabled {
				t.Errorf("Encrypt with a disabled key returned %s; want Rejected.Disabled", r.raw)
			}
			h.call(t, "EnableKey", params{"KeyId": toggled})
			if r := h.call(t, "Encrypt", params{"KeyId": toggled, "Plaintext": "AA=="}); r.code != "" {
				t.Errorf("Encrypt with an enabled key returned %s; want success", r.raw)
			}
		}
	})
	wait.Wait()
}
