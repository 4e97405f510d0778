package actions_test

import (
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// The API rejects a new person's name, OIDC subject, claim or tag if it has a character that is newer than Unicode 15.
func TestNewTextIsLimitedToUnicode15(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	ada := h.NewPerson(t)
	key := h.OK(t, "CreateKey", nil).Text("KeyMetadata.KeyId")
	// U+0264 is accepted because it is in Unicode 15, although its capital letter, U+A7CB, is newer.
	h.OK(t, "LockOutPeople", ada.About("\u0264"))
	for _, test := range []struct {
		name   string
		action string
		params params
	}{
		{"lock-out", "LockOutPeople", ada.About(apitest.NewerName)},
		{"newer capital of a stored name", "UnlockPeople", ada.About("\uA7CB")},
		{"subject", "AddUserTrust", ada.Named("Subject", apitest.NewerName)},
		{"claim", "AddUserTrust", ada.Requiring(`["groups=` + apitest.NewerName + `"]`)},
		{"exception", "RemoveUserTrust", ada.Named("Subject", apitest.NewerName+"-2")},
		{"name claim", "CreateIssuer", apitest.IssuerParams("other", "Keys", oidctest.KeySet(t, ada.Key), "NameClaim",
			apitest.NewerName)},
		{"tag key", "TagResource", params{"KeyId": key, "Tags": `[{"TagKey":"` + apitest.NewerName + `"}]`}},
		{"tag value", "TagResource", params{"KeyId": key,
			"Tags": `[{"TagKey":"a","TagValue":"` + apitest.NewerName + `"}]`}},
	} {
		t.Run(test.name, func(t *testing.T) {
			apitest.Says(t, h.Fails(t, protocol.CodeInvalidParameter, test.action, test.params), "Unicode 15.0")
		})
	}
}

// LockOutPeople, which bars people from signing in, rejects names with characters newer than Unicode 15. A person with
// such a name could never be barred, and so must not be able to sign in.
func TestPersonWhoCannotBeLockedOutCannotSignIn(t *testing.T) {
	ada := apitest.NewHarness(t, api.Limits{}).NewPerson(t)
	ada.Exchange(t, apitest.ExchangeDenied, ada.AsPerson(apitest.NewerName, apitest.AdaEmail, "admins").Token(t))
	ada.Exchange(t, apitest.ExchangeDenied, ada.AsPerson(apitest.AdaSubject, apitest.NewerName, "admins").Token(t))
}

// The API rejects new tags with characters newer than Unicode 15, so the test inserts one into the Raft command.
func TestStoredTagWithNewerUnicodeCanBeRemoved(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	h.Proposing = func(c *storepb.Command) { c.GetCreateKey().Tags = []*storepb.Tag{{Key: apitest.NewerName}} }
	key := h.OK(t, "CreateKey", nil).Text("KeyMetadata.KeyId")
	h.Proposing = nil
	apitest.Says(t, h.OK(t, "ListResourceTags", params{"KeyId": key}), apitest.NewerName)
	h.OK(t, "UntagResource", params{"KeyId": key, "TagKeys": `["` + apitest.NewerName + `"]`})
	apitest.Says(t, h.OK(t, "ListResourceTags", params{"KeyId": key}), `"Tag":[]`)
}
