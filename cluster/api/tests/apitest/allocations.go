package apitest

import (
	"encoding/base64"
	"fmt"
	"math"
	"net/http"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/auth"
)

// BatchParams returns the parameters of a BatchEncrypt of count items, and of a BatchDecrypt of its ciphertexts.
func (h *Harness) BatchParams(tb testing.TB, key string, count int, ownContexts bool) (encrypt, decrypt Params) {
	tb.Helper()
	items := make([]Params, count)
	for i := range items {
		items[i] = Params{"Plaintext": BenchmarkPlaintext(32)}
		if ownContexts {
			items[i]["EncryptionContext"] = fmt.Sprintf(`{"row":"%d"}`, 100_000+i)
		}
	}
	encrypt = Params{"KeyId": key, "Items": JSONArray(tb, items...)}
	for i, blob := range h.OK(tb, "BatchEncrypt", encrypt).List("Items", "Item", "CiphertextBlob") {
		items[i] = With(items[i], "Plaintext", "-", "CiphertextBlob", blob)
	}
	return encrypt, Params{"Items": JSONArray(tb, items...)}
}

// UsualCalls returns an application's typical requests, by action. Its user has a policy with conditions, and its key
// has tags and a key policy.
func UsualCalls(tb testing.TB) (root, user *Harness, calls map[string]Params) {
	root = NewHarness(tb, api.Limits{})
	root.AllowManyNonces()
	key := root.OK(tb, "CreateKey", Params{"Tags": `[{"TagKey":"team","TagValue":"pay"}]`}).Text("KeyMetadata.KeyId")
	root.OK(tb, "CreateAlias", Params{"AliasName": "alias/pay", "KeyId": key})
	user = root.NewUser(tb,
		Allow("kms:DescribeKey kms:List*", "*", When("StringEquals", "kms:tag/team", "pay")),
		Allow("kms:Encrypt kms:Decrypt kms:GenerateDataKey*", "acs:kms:*:*:key/"+key, ForApp("pay")))
	root.SetKeyPolicy(tb, key,
		Allow("kms:*", "*", Whom("*")), Allow("kms:Decrypt", "*", Whom("user/"+root.NewUser(tb).User)),
		Deny("kms:*", "*", Whom("*"), When("NotIpAddress", "acs:SourceIp", "0.0.0.0/0")))
	p := Params{"KeyId": "alias/pay", "EncryptionContext": `{"app":"pay","tenant":"4711"}`}
	encrypt := With(p, "Plaintext", BenchmarkPlaintext(32))
	return root, user, map[string]Params{
		"Encrypt":         encrypt,
		"GenerateDataKey": p,
		"Decrypt":         With(p, "KeyId", "-", "CiphertextBlob", user.OK(tb, "Encrypt", encrypt).Text("CiphertextBlob")),
	}
}

// UseNonces warms up the replay cache before a test counts allocations. The cache consists of many tables, and each
// allocates memory when it gets its first nonce.
func UseNonces(t *testing.T, h *Harness) {
	for range 10_000 {
		caller := auth.Caller{Identity: h.Identity, Nonce: NewNonce(), Time: h.Clock.Now()}
		if err := h.Server.Parts().Nonces.Use(caller, h.Clock.Now(), false); err != nil {
			t.Fatal(err)
		}
	}
}

// MinAllocations makes 20 calls, and returns the fewest allocations that one of them needed. A single call could need
// more by chance, if it finds a pool of reusable buffers empty.
func MinAllocations(h *Harness, action string, p Params) float64 {
	w, allocations := &DiscardWriter{Headers: make(http.Header)}, math.Inf(1)
	for range 20 {
		requests := []*http.Request{h.Request(RequestStyles[0], action, p), h.Request(RequestStyles[0], action, p)}
		allocations = min(allocations, testing.AllocsPerRun(1, func() {
			w.Reset()
			h.Server.ServeHTTP(w, requests[0])
			requests = requests[1:]
		}))
	}
	return allocations
}

func CPUTime(b *testing.B, clock int32) time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(clock, &t); err != nil {
		b.Fatal(err)
	}
	return time.Duration(t.Nano())
}

// DiscardWriter is a ResponseWriter that discards the body.
type DiscardWriter struct {
	Headers http.Header
	Status  int
	bytes   int
}

func (w *DiscardWriter) Header() http.Header { return w.Headers }

func (w *DiscardWriter) WriteHeader(status int) { w.Status = status }

func (w *DiscardWriter) Write(b []byte) (int, error) {
	w.bytes += len(b)
	return len(b), nil
}

func (w *DiscardWriter) Reset() {
	clear(w.Headers)
	w.Status, w.bytes = http.StatusOK, 0
}

// BenchmarkPlaintext returns Base64 in which + and / are as frequent as in random data.
func BenchmarkPlaintext(size int) string {
	plaintext := make([]byte, size)
	for i := range plaintext {
		plaintext[i] = byte(i*167 + 13)
	}
	return base64.StdEncoding.EncodeToString(plaintext)
}
