package users_test

import (
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
)

// A lock-out bars a person from signing in through an OIDC issuer, and ends their sessions. Other tests cover lock-outs
// during partitions, restores, imports and the return of a lost region: see the table WorkloadRevocations.

// LockOutPeople bans Ada by her OIDC token's subject, or by her email address in upper or lower case. Her session ends,
// but not Grace's, nor that of an Ada from another issuer. If another user is later configured to accept her token, she
// cannot sign in as that user either.
func TestLockOutByNameOrSubjectCoversLaterTrusts(t *testing.T) {
	for _, person := range []string{apitest.AdaSubject, apitest.AdaEmail, strings.ToUpper(apitest.AdaEmail)} {
		h := apitest.NewHarness(t, api.Limits{})
		ada := h.NewPerson(t)
		session := ada.NewSession(t)
		grace := ada.AsPerson("grace", "grace@example.com", "admins").NewSession(t)
		ofOtherIssuer := h.NewPerson(t).NewSession(t)
		grace.OK(t, "LockOutPeople", ada.About(person))
		session.WantSession(t, apitest.SessionEnded)
		grace.WantSession(t, "")
		ofOtherIssuer.WantSession(t, "")
		ada.User = h.NewUser(t).User
		h.OK(t, "AddUserTrust", ada.Named())
		ada.Exchange(t, apitest.ExchangeDenied, ada.Token(t))
	}
}

// LockOutPeople can ban a person by the name of their session, but only if that name comes from a claim of the OIDC
// token. Here the client chooses the name "job-1" itself, so a ban of that name does not apply.
func TestLockOutIgnoresANameThatTheClientHasChosen(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	h.OK(t, "LockOutPeople", w.About("job-1"))
	w.NewSession(t, "RoleSessionName", "job-1").WantSession(t, "")
}
