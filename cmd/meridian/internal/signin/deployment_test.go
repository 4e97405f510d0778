package signin

import (
	"encoding/pem"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"meridian/store/storetest/must"
)

func region(id, host, ca string) Region {
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(ca)})
	return Region{ID: id, Endpoints: []string{"https://" + host}, CA: string(text)}
}

func settingsOf(userID string, regions ...Region) Settings {
	s := *newSettings("https://idp.test")
	s.UserID = userID
	s.Regions = regions
	return s
}

// A second login replaces the first if both are for the same deployment. Otherwise it is stored under a name of its
// own. Two logins are for the same deployment if they have a region id in common, and agree in at least two of these
// three: that region's endpoint, its CA, and the user's id.
//
// In every case, the first login is by user 1, to the paired regions east and west. In region("east", "e", "E"), the
// arguments are the region's id, its host and its CA.
func TestEachDeploymentHasOneLogin(t *testing.T) {
	east := region("east", "e", "E")
	west := region("west", "w", "W")
	for name, c := range map[string]struct {
		next    Settings
		newName string // the name under which the second login is stored, or "" if it replaces the first
	}{
		"other nodes":        {settingsOf("1", region("east", "x", "E")), ""},
		"another CA":         {settingsOf("1", region("east", "e", "X")), ""},
		"another partner":    {settingsOf("1", east, region("north", "n", "N")), ""},
		"another user":       {settingsOf("2", east), ""},
		"the partner's file": {settingsOf("1", west, east), ""},
		// The new login names only west, so west has left the pair. The first login is kept, because it is still needed
		// for east.
		"the former partner": {settingsOf("1", west), "west@w"},
		"another id":         {settingsOf("1", region("north", "e", "E")), "north@e"},
		"a company's CA":     {settingsOf("2", region("east", "x", "E")), "east@x"},
		"the same tunnel":    {settingsOf("2", region("east", "e", "X")), "east@e-2"},
		"a restored copy":    {settingsOf("1", region("east", "x", "X")), "east@x"},
	} {
		d := Dir(t.TempDir())
		must.OK(t, d.SaveLogin(settingsOf("1", east, west), "east", "east", newSession("first", time.Hour)))
		must.OK(t, d.SaveLogin(c.next, c.next.Regions[0].ID, c.next.Regions[0].ID, newSession("next", time.Hour)))
		all, err := d.ReadLogins()
		must.OK(t, err)
		var got []string
		for _, l := range all {
			got = append(got, l.Name+" "+l.Stored.AccessKeyID)
		}
		want := []string{"east@e next"}
		if c.newName != "" {
			want = []string{c.newName + " next", "east@e first"}
		}
		if !slices.Equal(got, want) || all[0].CADir != c.newName {
			t.Errorf("%s: got %q with CAs in %q, want %q", name, got, all[0].CADir, want)
		}
	}
}

func TestConcurrentLoginsAreAllStored(t *testing.T) {
	d := Dir(t.TempDir())
	var commands sync.WaitGroup
	for i := range 8 {
		id := strconv.Itoa(i)
		commands.Go(func() {
			if err := d.SaveLogin(settingsOf(id, region(id, id, id)), id, id, newSession(id, time.Hour)); err != nil {
				t.Error(err)
			}
		})
	}
	commands.Wait()
	if all, err := d.ReadLogins(); len(all) != 8 {
		t.Errorf("got %d logins and %v, want 8", len(all), err)
	}
}
