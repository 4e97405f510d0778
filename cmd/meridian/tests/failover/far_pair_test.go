//go:build faults && upgrade

package failover

import (
	"testing"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/cmd/meridian/tests/link"
)

// A region in three distant sites is paired with an ordinary one. The partner decrypts with a key that was created in
// the far region, and a disable in either region holds on every node of both when it returns.
func TestFarRegionWorksWithAPartner(t *testing.T) {
	clitest.Isolate(t)
	r := harness.PrepareRegions(t, 2, 3)
	far := r.Layout.Regions[0]
	partner := r.Layout.Regions[1]
	r.Spread(far, link.InSites(link.A, link.B, link.C))
	r.Start(r.Layout.Nodes()...)
	r.WaitReady(r.Layout.Nodes()...)
	clients := map[*devregion.Node]*client.Client{}
	for _, region := range r.Layout.Regions {
		transportKey(t, r.Client(region))
		for _, n := range region.Nodes {
			clients[n] = r.Client(region, n)
		}
	}
	o := &operator{t: t, regionsFile: r.RegionsFile()}
	o.run(far, "region", "pair", o.regionsFile)
	key := o.run(far, "key", "create", "--quiet")
	ciphertext := o.run(far, "encrypt", key, "hello")
	if got := o.run(partner, "decrypt", ciphertext); got != "hello" {
		t.Errorf(`the partner decrypts to %q; want "hello"`, got)
	}

	wantDecryptCode := func(after, want string) {
		t.Helper()
		for n, c := range clients {
			_, err := c.Call(t.Context(), "Decrypt", params{"CiphertextBlob": ciphertext}, nil)
			if want == "" && err != nil || want != "" && harness.ErrorResponse(err).Code != want {
				t.Errorf("after %s, Decrypt at %s returns %v; want the code %q", after, n.ID, err, want)
			}
		}
	}
	for _, region := range r.Layout.Regions {
		o.run(region, "key", "disable", key, "--yes", "--reason", "test")
		wantDecryptCode("a disable in "+region.ID, client.CodeRejectedDisabled)
		o.run(far, "key", "enable", key)
		wantDecryptCode("an enable", "")
	}
	o.revokeInPartner("app", key, far, partner)
}
