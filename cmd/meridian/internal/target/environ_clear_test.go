package target

import (
	"slices"
	"strings"
	"testing"
)

// A user may load the environment variables of one region into a shell that still has those of another. The new set
// must override each old variable, except for those that the slice "kept" lists.
func TestEnvironOverridesTheVariablesOfAnEarlierRegion(t *testing.T) {
	old := &ReadyRegion{
		ID: "old", Endpoints: []string{"https://old"}, CAFile: "/old/ca.pem", Partner: &PartnerRegion{ID: "older"},
	}
	next := &ReadyRegion{ID: "next", Endpoints: []string{"https://next"}}
	kept := []string{
		"NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE", "ALIBABA_CLOUD_CA_BUNDLE", "AWS_CA_BUNDLE", RegionVariable, LoginVariable,
	}
	// Each SDK has a variable for a session token, and two sets of variables: one to sign with an access key, and one
	// to sign in with an OIDC token (Workload).
	for token, forms := range map[string][]func(*ReadyRegion) []string{
		"ALIBABA_CLOUD_SECURITY_TOKEN": {Environ, Workload{}.Environ},
		"AWS_SESSION_TOKEN":            {AWSEnviron, Workload{}.AWSEnviron},
	} {
		earlier := slices.Concat(forms[0](old), forms[1](old), []string{token, RegionVariable, LoginVariable})
		for _, form := range forms {
			text := "\n" + strings.Join(form(next), "\n")
			for _, pair := range earlier {
				name, _, _ := strings.Cut(pair, "=")
				if want := !slices.Contains(kept, name); strings.Contains(text, "\n"+name+"=") != want {
					t.Errorf("want %s to be replaced: %t, got%s", name, want, text)
				}
			}
		}
	}
}
