package actions

import (
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
)

// The audit log keeps only a sample of "minor" requests, such as an ordinary user's failures. Two kinds of failure are
// never minor: those of the root user, and failed token exchanges, whose caller is anonymous.
func TestOnlyAUsersFailureIsMinor(t *testing.T) {
	for _, test := range []struct {
		name   string
		caller access.Principal
		want   bool
	}{
		{name: "user", caller: access.Principal{Kind: access.KindUser}, want: true},
		{name: "root", caller: access.Principal{Kind: access.KindRoot}, want: false},
		{name: "anonymous", caller: access.Principal{Kind: access.KindAnonymous}, want: false},
	} {
		c := new(Service).testCall("Encrypt", test.name)
		c.Identity.Principal = test.caller
		if got := c.IsMinor(wire.Missing("KeyId")); got != test.want {
			t.Errorf("%s: IsMinor = %t, want %t", test.name, got, test.want)
		}
	}
}
