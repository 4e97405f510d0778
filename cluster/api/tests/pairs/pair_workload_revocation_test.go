package pairs_test

import (
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api/tests/apitest"
)

// A workload's access is revoked after a backup. If the restore of that backup is given the list of later revocations,
// the workload must stay revoked. The restore also ends the sessions of all other workloads, but those can sign in
// again.
func TestRestoreRevivesNoWorkload(t *testing.T) {
	apitest.EachWorkloadRevocation(t, func(t *testing.T, v apitest.WorkloadRevocation) {
		r := newPairWorld(t, 1, 0).a
		w := v.NewWorkload(t, r.Harness)
		bystander := v.NewWorkload(t, r.Harness)
		backup := r.backUp()
		w.RevokeIn(t, r.Harness)
		r.restore(backup, true)
		w.WantRevoked(t, r.Harness)
		bystander.Session.SigningIn(r.Harness).WantSession(t, apitest.SessionEnded)
		bystander.In(r.Harness).NewSession(t).WantSession(t, "")
	})
}

// After a backup, one of a token issuer's signing keys is removed and another is added. The backup is then restored
// with the list of later revocations. The region must accept neither of those two keys, even though the issuer's JWKS
// URL in the backup still publishes the removed one. A third key, which was never changed, keeps working.
func TestRestoreKeepsOnlyTheIssuerKeysThatAreInBothTheBackupAndTheList(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	w := r.NewWorkload(t, apitest.PodSubject)
	removed := oidctest.NewKey(t, "removed")
	added := oidctest.NewKey(t, "added")
	server := apitest.NewKeyServer(t, w.Key, removed)
	r.OK(t, "UpdateIssuer", w.Named(server.Source()...))
	backup := r.backUp()
	r.OK(t, "UpdateIssuer", w.Named("Keys", oidctest.KeySet(t, w.Key, added)))
	r.AddIssuer(t, added)
	r.restore(backup, true)
	w = w.In(r.Harness)
	r.Server.Parts().Poller.Poll(t.Context(), true)
	for _, key := range []*oidctest.Key{removed, added} {
		w.Exchange(t, apitest.ExchangeDenied, key.Sign(t, oidctest.Claims(apitest.PodSubject, r.Clock.Now())))
	}
	w.NewSession(t)
	issuers := r.OK(t, "ListIssuers", nil).List("Issuers", "Issuer", "IssuerName")
	if len(issuers) != 1 || len(r.Server.IssuerProblems()) != 1 {
		t.Errorf("the region has the issuers %v and the problems %v, want one of each", issuers, r.Server.IssuerProblems())
	}
}

// A session is issued after a backup. Restoring that backup must end the session, even if the restore is not given the
// list of revocations since the backup.
func TestRestoreWithoutTheListStillEndsAllSessions(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	w := r.NewWorkload(t, apitest.PodSubject)
	backup := r.backUp()
	session := w.NewSession(t)
	r.restore(backup, false)
	session.SigningIn(r.Harness).WantSession(t, apitest.SessionEnded)
}
