package actions

import (
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/auth"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storetest/fields"
)

// A condition on a field that is missing from the request would not match, and neither would its Deny.
func TestPolicySeesEveryFieldOfARequest(t *testing.T) {
	c := &Call{Crypto: new(CryptoCall), Caller: auth.Caller{
		Identity: &access.Identity{Principal: *fields.Filled[access.Principal]()},
		Source:   "127.0.0.1:1", Arrived: time.Unix(1, 0), Secure: true,
	}}
	context, err := crypto.ParseContext([]byte(`{"table":"orders"}`))
	if err != nil {
		t.Fatal(err)
	}
	c.Crypto.Context.Context = context
	key := store.KeyAttributes{Tags: map[string]string{"team": "pay"}, Local: true}
	fields.WantAllSet(t, c.policyRequest(policy.ActionExportDataKey, "key", key))
}
