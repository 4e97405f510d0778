//go:build e2e

package e2e

import (
	"errors"
	"os"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
)

// TestServerRefusesWeakAndOldRequests configures a server to take requests of V3
// only, and kills it: then requests dated before its next start are refused.
func TestServerRefusesWeakAndOldRequests(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and shorter tests reach the same concurrent code")
	}
	t.Parallel()
	r := harness.StartRegions(t, 1, 1, "access.root.min_signature=v3")
	region := r.Layout.Regions[0]
	node := region.Nodes[0]
	ca, err := os.ReadFile(region.CAFile)
	if err != nil {
		t.Fatal(err)
	}
	encrypt := func(key string, scheme client.Signature, behind time.Duration) (code string) {
		t.Helper()
		c, err := client.New(client.Config{
			Endpoints: []string{node.Endpoint()}, CA: ca, Signature: scheme,
			AccessKeyID: devregion.AccessKeyID, Secret: crypto.Secret(devregion.AccessKeySecret),
			Now: func() time.Time { return time.Now().Add(-behind) },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, err = c.Call(t.Context(), "Encrypt", map[string]string{"KeyId": key, "Plaintext": "aGVsbG8="}, nil)
		var answer *client.Error
		if err != nil && !errors.As(err, &answer) {
			t.Fatalf("Encrypt returned %v; want no error or an error of type %T", err, answer)
		}
		if answer == nil {
			return ""
		}
		return answer.Code
	}
	key := harness.CreateKey(t, r.Client(region))
	for _, scheme := range []client.Signature{client.V1, client.V1SHA256} {
		if code := encrypt(key, scheme, 0); code != "InvalidSignatureMethod" {
			t.Errorf(`scheme %d is answered %q; want "InvalidSignatureMethod"`, scheme, code)
		}
	}
	const behind = 10 * time.Minute
	if code := encrypt(key, client.V3, behind); code != "" {
		t.Errorf("a new server refuses a clock that is behind: %s", code)
	}

	r.Stop(node)
	r.Start(node)
	r.WaitReady(node)
	if code := encrypt(key, client.V3, behind); code != "" {
		t.Errorf("a server that was started again refuses a clock that is behind: %s", code)
	}

	r.Kill(node)
	r.Start(node)
	r.WaitReady(node)
	if code := encrypt(key, client.V3, 0); code != "" {
		t.Errorf("a server that was killed is ready and refuses a request of now: %s", code)
	}
	if code := encrypt(key, client.V3, behind); code != "ServiceUnavailableTemporary" {
		t.Errorf("a server that was killed answers %q to a request that may have been used; "+
			`want "ServiceUnavailableTemporary"`, code)
	}
}
