package signin

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// A person has logged in to three deployments. A further login to any of them must keep its name and its directory of
// CA files, also after a logout, and must leave the other logins alone.
func TestRepeatedLoginChangesOnlyTheOrder(t *testing.T) {
	tier.Slow(t)
	d := Dir(t.TempDir())
	session := newSession("id", time.Hour)
	hosts := []string{"a", "b", "c"}
	logInTo := func(host string) { // all regions have one id, so the later logins need other names
		must.OK(t, d.SaveLogin(settingsOf(host, region("east", host, host)), "east", "east", session))
	}
	byName := func() map[string]string {
		all, err := d.ReadLogins()
		must.OK(t, err)
		logins := map[string]string{}
		for _, l := range all {
			text, err := json.MarshalIndent(l, "", " ")
			must.OK(t, err)
			logins[l.Name] = string(text)
		}
		return logins
	}
	for _, host := range hosts {
		logInTo(host)
	}
	want := byName()
	if len(want) != len(hosts) {
		t.Fatalf("got %d logins, want %d", len(want), len(hosts))
	}
	for _, host := range hosts {
		logInTo(host)
		if diff := cmp.Diff(want, byName()); diff != "" {
			t.Fatalf("the logins after a second login to %s (-want +got):\n%s", host, diff)
		}
		latest, err := d.ReadLogin()
		must.OK(t, err)
		_, err = d.LogOut(latest.Name)
		must.OK(t, err)
		logInTo(host)
		if diff := cmp.Diff(want, byName()); diff != "" {
			t.Fatalf("the logins after a logout and a login to %s (-want +got):\n%s", host, diff)
		}
	}
}
