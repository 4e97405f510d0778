package actions_test

import (
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/store/storetest/tier"
)

// A data key of zeros, or one that is reused, passes every test of a round trip.
func TestEveryActionGeneratesFreshValues(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	for _, a := range apitest.AllActions() {
		paths := apitest.GeneratedFieldsOf(t, a.Name)
		if len(paths) == 0 {
			continue
		}
		t.Run(a.Name, func(t *testing.T) {
			p := apitest.FixtureOf(t, h, &a)
			next := func() apitest.Reply {
				switch a.Name { // these need a new name, or a user with room for another access key
				case "CreateUser", "CreateAccessKey":
					p = apitest.FixtureOf(t, h, &a)
				case "CreateIssuer":
					p = apitest.IssuerParams(apitest.FreshName(), "Keys", oidctest.KeySet(t, oidctest.NewKey(t, "first")))
				}
				r := h.OK(t, a.Name, p)
				if a.Name == "RotateTransportKey" {
					return h.OK(t, "GetTransportKey", nil)
				}
				return r
			}
			replies := []apitest.Reply{next(), next()}
			if a.Single != nil {
				items := h.OK(t, a.Name, params{"Items": apitest.JSONArray(t, p, p)}).Items()
				replies = append(replies, items[0], items[1])
			}
			h.WantFresh(t, paths, p["EncryptionContext"], replies...)
		})
	}
}

func TestEverySessionHasFreshCredentials(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	token := w.Token(t)
	paths := []string{"Credentials.AccessKeyId", "Credentials.AccessKeySecret", "Credentials.SecurityToken"}
	h.WantFresh(t, paths, "", w.Exchange(t, "", token), w.Exchange(t, "", token))
}
