package backup

import (
	"fmt"
	"strings"
	"testing"

	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/workload"
)

func (r *region) setIssuer(issuer *storepb.Issuer) {
	set := &storepb.SetIssuer{Issuer: issuer, Limit: workload.MaxIssuers}
	r.apply(&storepb.Command{Body: &storepb.Command_SetIssuer{SetIssuer: set}})
}

// issuer adds an OIDC issuer, and returns its id. The name must consist of letters.
func (r *region) issuer(name string) string {
	id := workload.IssuerIDPrefix + strings.Repeat(strings.ToUpper(name), 20)[:20]
	r.setIssuer(&storepb.Issuer{Id: id, Name: name, KeySet: new(storepb.KeySet)})
	return id
}

func (r *region) removeIssuer(id string) {
	issuer := must.Get(store.FromView(r.state, func(v *store.View) (*storepb.Issuer, error) { return v.Issuer(id) }))
	r.setIssuer(workload.Removed(issuer))
}

func (r *region) lockOut(issuerID string, people ...string) {
	set := &storepb.SetLockOuts{IssuerId: issuerID, People: people, Limit: workload.MaxLockOuts}
	r.apply(&storepb.Command{Body: &storepb.Command_SetLockOuts{SetLockOuts: set}})
}

func (r *region) unlock(issuerID string, people ...string) {
	set := &storepb.SetLockOuts{IssuerId: issuerID, People: people, Lift: true}
	r.apply(&storepb.Command{Body: &storepb.Command_SetLockOuts{SetLockOuts: set}})
}

// Several changes follow a backup: OIDC issuers are removed, a user loses an administrative right (a grant), some
// people are banned from signing in (locked out), and others have their ban lifted (unlocked). Restoring the backup and
// recovering from a node's state must both report the same changes.
func TestRestoreAndRecoveryReportIssuersGrantsAndLockOuts(t *testing.T) {
	r := newRegion(t)
	raise := &storepb.RaiseFeatureLevel{Level: store.SignInLevel}
	r.apply(&storepb.Command{Body: &storepb.Command_RaiseFeatureLevel{RaiseFeatureLevel: raise}})
	company := r.issuer("company")
	retired := r.issuer("retired")
	r.removeIssuer(r.issuer("former"))
	for _, name := range []string{"admins", "deleted"} {
		r.user(name)
		r.editUser(name, func(u *storepb.User) {
			u.Grants = []storepb.Grant{storepb.Grant_GRANT_OPERATE, storepb.Grant_GRANT_ADMINISTER}
		})
	}
	// At the time of the backup, the people named "always" and "returned" are banned from signing in. Those named "twice"
	// and "earlier" were banned too, but their bans have been lifted.
	r.lockOut(company, "always", "returned", "twice", "earlier")
	r.unlock(company, "twice", "earlier")
	backup := r.backup()
	state := must.Get(r.state.Snapshot())
	defer state.Close()
	// The argument of wantReport consists of five lists:
	//   - the OIDC issuers that were removed
	//   - the administrative rights (grants) that were withdrawn
	//   - the people who were newly banned from signing in
	//   - the people whose ban was lifted, but will be back after the restore
	//   - the banned people of issuers that the backup lacks
	wantReport := func(want string) {
		t.Helper()
		checked := must.Get(r.check(backup, r.listFile()))
		reports := map[string]Changes{"restore": checked.Changes, "recovery": must.Get(ChangesOf(state, &checked.Sequel))}
		for name, c := range reports {
			got := fmt.Sprint(c.RemovedIssuers, c.WithdrawnGrants, c.PeopleLockedOut, c.PeopleLockedOutAgain, c.PeopleOfLostIssuers)
			if got != want {
				t.Errorf("a %s reports %s\nwant %s", name, got, want)
			}
		}
	}
	wantReport("[] [] [] [] []")

	// Of the four people who are now banned from signing in, two must not be reported as new. "ALWAYS" was already banned
	// as "always", and names are compared without case. The ban on "briefly" is lifted on the next line.
	r.lockOut(company, "ALWAYS", "twice", "later", "briefly")
	r.unlock(company, "returned", "briefly")
	r.lockOut(r.issuer("lost"), "eve")
	r.lockOut(retired, "of a removed issuer")
	r.removeIssuer(retired)
	r.editUser("admins", func(u *storepb.User) { u.Grants = u.Grants[:1] })
	r.editUser("deleted", nil)
	wantReport("[retired] [{admins administer}] [{company later} {company twice}] [{company returned}] [{lost eve}]")
}
