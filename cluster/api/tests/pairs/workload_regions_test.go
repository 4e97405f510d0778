package pairs_test

import (
	"fmt"
	"testing"
	"time"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/workload"
)

// A workload is an application that signs in with OIDC tokens. Its user is created in region a of a pair, and its
// access is then revoked in either region. Both regions must reject the workload as soon as the revocation returns.
// Some kinds of revocation (OnlyInHome) are allowed only in the region that created the user, so region b must reject
// those.
func TestRevocationOfAWorkloadReachesThePartner(t *testing.T) {
	apitest.EachWorkloadRevocation(t, func(t *testing.T, v apitest.WorkloadRevocation) {
		p := newPairedWorld(t, 0)
		for _, in := range p.regions() {
			w := v.NewWorkload(t, p.a.Harness)
			w.WantServed(t, p.a.Harness, p.b.Harness)
			if in == p.b && v.OnlyInHome {
				in.Fails(t, apitest.RejectedReplication, v.Action, w.Named(v.More...))
				continue
			}
			wantPending(t, w.RevokeIn(t, in.Harness), "")
			w.WantRevoked(t, p.a.Harness, p.b.Harness)
			p.requireReady()
			w.WantRevoked(t, p.a.Harness, p.b.Harness)
		}
	})
}

// While the link between two paired regions is cut, one of them revokes a workload's access. The workload's OIDC issuer
// and user are then updated. Those later updates must not undo the revocation: once the link is back, both regions
// reject the workload's token and session.
func TestRevocationOfAWorkloadSurvivesAPartition(t *testing.T) {
	apitest.EachWorkloadRevocation(t, func(t *testing.T, v apitest.WorkloadRevocation) {
		p := newPairedWorld(t, 0)
		for _, in := range p.regions() {
			if in == p.b && v.OnlyInHome {
				continue
			}
			w := v.NewWorkload(t, p.a.Harness)
			p.setCut(true)
			wantPending(t, w.RevokeIn(t, in.Harness), in.other().ID+protocol.PendingRevocation)
			w.WantRevoked(t, in.Harness)
			// The other region updates the issuer, and region a, which created the user, updates the user.
			p.advance(time.Second)
			in.other().OK(t, "UpdateIssuer", w.Named("Keys", oidctest.KeySet(t, w.Key)))
			p.a.OK(t, "UpdateUser", w.Named("NewComments", "later"))
			p.setCut(false)
			p.requireReady()
			w.WantRevoked(t, p.a.Harness, p.b.Harness)
		}
	})
}

// While the link between two paired regions is cut, each revokes the access of one OIDC workload, and region b takes
// over from region a. Region a then rejoins the pair: with its data, from a backup, or empty. Both regions must enforce
// both revocations, except that region a's own revocation is lost if it returns empty. A third workload, which was not
// revoked, can still get a session.
func TestRejoinRevivesNoWorkload(t *testing.T) {
	apitest.EachWorkloadRevocation(t, func(t *testing.T, v apitest.WorkloadRevocation) {
		for _, returnsWith := range []string{"its data", "a backup", "nothing"} {
			t.Run(returnsWith, func(t *testing.T) {
				p := newPairedWorld(t, 0)
				inSurvivor := v.NewWorkload(t, p.a.Harness)
				inLost := v.NewWorkload(t, p.a.Harness)
				bystander := v.NewWorkload(t, p.a.Harness)
				backup := p.a.backUp()
				p.setCut(true)
				inLost.RevokeIn(t, p.a.Harness)
				p.b.takeOver()
				bystander.WantServed(t, p.b.Harness)
				inSurvivor.RevokeIn(t, p.b.Harness)
				switch returnsWith {
				case "a backup":
					p.a.restore(backup, true)
				case "nothing":
					p.a.reinstall()
				}
				p.setCut(false)
				p.b.rejoin()
				p.requireReady()
				inSurvivor.WantRevoked(t, p.a.Harness, p.b.Harness)
				if returnsWith != "nothing" {
					inLost.WantRevoked(t, p.a.Harness, p.b.Harness)
				}
				bystander.In(p.b.Harness).NewSession(t).SigningIn(p.a.Harness).WantSession(t, "")
			})
		}
	})
}

// Region b declares its partner, region a, lost and takes over from it, although region a still runs. Once region a has
// learned of that, it must not issue sessions for OIDC tokens, nor accept the sessions that it issued earlier.
func TestLostRegionExchangesNoToken(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.NewWorkload(t, apitest.PodSubject)
	session := w.NewSession(t)
	p.b.takeOver()
	p.settle()
	w.Exchange(t, protocol.CodeServiceUnavailableTemporary, w.Token(t))
	session.WantSession(t, protocol.CodeServiceUnavailableTemporary)
}

// Before two regions are paired, each has a workload that has signed in with an OIDC token. After the pairing, both
// sessions must work in both regions. Each region also has an OIDC issuer with the same name. The two issuers stay
// separate, so a request must then identify them by id.
func TestPairingReplicatesTheWorkloadsOfBothRegions(t *testing.T) {
	p := newPairWorld(t, 1, 1)
	fromA := p.a.NewWorkload(t, apitest.PodSubject)
	fromB := p.b.NewWorkload(t, apitest.PodSubject)
	sessions := []*apitest.Harness{fromA.NewSession(t), fromB.NewSession(t)}
	p.b.OK(t, "CreateIssuer", apitest.IssuerParams(fromA.Issuer, "Keys", oidctest.KeySet(t, fromB.Key)))
	p.pair()
	p.requireReady()
	for _, r := range p.regions() {
		for _, session := range sessions {
			session.SigningIn(r.Harness).WantSession(t, "")
		}
		fromA.In(r.Harness).Exchange(t, apitest.ExchangeDenied, fromB.Token(t))
		apitest.Says(t, r.Fails(t, protocol.CodeInvalidParameter, "DeleteIssuer", fromA.Named()), "name one by its id")
	}
}

// Region a is cut off, and its partner takes over from it. Region a then adds a signing key to an OIDC issuer, and lets
// a second OIDC subject sign in as a user. After region a has rejoined the pair, both regions must reject tokens with
// the new key or the new subject. Tokens that were accepted before must still work.
func TestReturningRegionCannotAddKeysToAnIssuer(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.NewWorkload(t, apitest.PodSubject)
	p.setCut(true)
	p.b.takeOver()
	planted := *w
	planted.Key = oidctest.NewKey(t, "planted")
	p.a.OK(t, "UpdateIssuer", w.Named("Keys", oidctest.KeySet(t, w.Key, planted.Key)))
	p.a.OK(t, "AddUserTrust", w.Named("Subject", apitest.OtherSubject))
	p.setCut(false)
	p.b.rejoin()
	p.requireReady()
	for _, r := range p.regions() {
		w.In(r.Harness).NewSession(t)
		w.In(r.Harness).Exchange(t, apitest.ExchangeDenied, planted.Token(t))
		w.In(r.Harness).Exchange(t, apitest.ExchangeDenied, w.As(apitest.OtherSubject).Token(t))
	}
}

// A workload's user is exported to another region, together with its OIDC issuer and its trust (the rule that accepts
// the workload's tokens). The workload can sign in there, but its sessions from the first region do not work there. A
// later export updates the issuer's signing keys, with a warning that this affects all users of that issuer.
func TestExportCarriesTrustsButNoSessions(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	w := j.Here.NewWorkload(t, apitest.PodSubject)
	j.CarryWorkload(t, w, "issuer "+w.Issuer+" is added", apitest.PodSubject)
	j.CarryWorkload(t, w, apitest.NoChanges)
	w.NewSession(t).SigningIn(j.There).WantSession(t, apitest.SessionEnded)
	w.In(j.There).NewSession(t).WantSession(t, "")

	w.Key = oidctest.NewKey(t, "second")
	j.Here.OK(t, "UpdateIssuer", w.Named("Keys", oidctest.KeySet(t, w.Key)))
	j.CarryWorkload(t, w, "FOR ALL ITS USERS")
	w.In(j.There).NewSession(t)
}

// The user that an OIDC workload signs in as is copied to another region. The workload's access is then revoked in the
// source or in the destination, and the user is copied again. Either way, the destination must reject the workload.
func TestImportCarriesRevocationsAndUndoesNone(t *testing.T) {
	apitest.EachWorkloadRevocation(t, func(t *testing.T, v apitest.WorkloadRevocation) {
		j := apitest.NewUserTransfer(t)
		for _, in := range []*apitest.Harness{j.Here, j.There} {
			w := v.NewWorkload(t, j.Here)
			j.CarryWorkload(t, w.WorkloadClient)
			w.Session = w.In(j.There).NewSession(t)
			w.RevokeIn(t, in)
			j.CarryWorkload(t, w.WorkloadClient)
			w.WantRevoked(t, j.There)
		}
	})
}

// eachRevocationOfATrust runs f for each way to revoke a workload's access that meets two conditions. Either region of
// a pair may use it, and it is recorded in the user's trust (the rule that accepts the workload's OIDC tokens).
func eachRevocationOfATrust(t *testing.T, f func(*testing.T, apitest.WorkloadRevocation)) {
	apitest.EachWorkloadRevocation(t, func(t *testing.T, v apitest.WorkloadRevocation) {
		if !v.OnlyInHome && (v.Action == "RemoveUserTrust" || v.Action == "EndUserSessions") {
			f(t, v)
		}
	})
}

// The user that an OIDC workload signs in as is copied from region a to region b, and the workload's access is revoked
// in region b. The regions are then paired, which merges the two copies of the user. Both regions must reject the
// workload.
func TestPairingKeepsTheRevocationsOfAnImportedUser(t *testing.T) {
	eachRevocationOfATrust(t, func(t *testing.T, v apitest.WorkloadRevocation) {
		p := newPairWorld(t, 1, 0)
		j := &apitest.UserTransfer{Here: p.a.Harness, There: p.b.Harness}
		transportKey := p.b.OK(t, "GetTransportKey", nil).Text("PublicKey")
		j.Key = params{"To": p.b.ID, "TransportKey": transportKey, "TransportKeyVersion": "1"}
		w := v.NewWorkload(t, p.a.Harness)
		j.CarryWorkload(t, w.WorkloadClient)
		p.advance(time.Second)
		w.RevokeIn(t, p.b.Harness)
		p.pair()
		p.requireReady()
		w.WantRevoked(t, p.a.Harness, p.b.Harness)
	})
}

// While the link between two paired regions is cut, region a replaces the secrets from which a workload's sessions are
// derived, and issues a new session. Region b, which knows nothing of that, revokes the workload's access. Once the
// link is back, the revocation must also end the new session.
func TestNewSecretsKeepARevocationThatIsStillPending(t *testing.T) {
	eachRevocationOfATrust(t, func(t *testing.T, v apitest.WorkloadRevocation) {
		for _, takesOver := range []bool{false, true} {
			p := newPairedWorld(t, 0)
			w := v.NewWorkload(t, p.a.Harness)
			p.setCut(true)
			if takesOver {
				p.a.takeOver()
			}
			p.a.OK(t, "EndUserSessions", w.Named("NewSecrets", "true"))
			p.advance(2 * time.Second)
			w.Jwt = w.Token(t)
			w.Session = w.NewSession(t)
			w.RevokeIn(t, p.b.Harness)
			p.setCut(false)
			if takesOver {
				p.a.rejoin()
			}
			p.requireReady()
			w.WantRevoked(t, p.a.Harness, p.b.Harness)
		}
	})
}

// A trust is a rule that lets OIDC tokens sign in as a user. Either region of a pair may remove a trust, but only the
// region that created the user (region a) may add it again. New sessions then work in both regions, but the session
// from before the removal stays invalid.
func TestHomeRenewsATrustThatThePartnerHasRemoved(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.NewWorkload(t, apitest.PodSubject)
	old := w.NewSession(t)
	p.b.OK(t, "RemoveUserTrust", w.Named())
	p.b.Fails(t, apitest.RejectedReplication, "AddUserTrust", w.Named())
	p.a.OK(t, "AddUserTrust", w.Named())
	p.requireReady()
	for _, r := range p.regions() {
		old.SigningIn(r.Harness).WantSession(t, apitest.SessionEnded)
		w.In(r.Harness).NewSession(t).WantSession(t, "")
	}
}

// Importing a user again may shorten its sessions, but never lengthen them. The source region lowers the maximum
// session duration to 60 s, and the next import applies that. The source then raises it to 61 s. The import after that
// must change nothing, and say so.
func TestImportOnlyShortensSessions(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	w := j.Here.NewWorkload(t, apitest.PodSubject)
	j.CarryWorkload(t, w)
	j.Here.OK(t, "AddUserTrust", w.Named("MaxSessionDuration", "60"))
	j.CarryWorkload(t, w, "at most 60 seconds")
	j.Here.OK(t, "AddUserTrust", w.Named("MaxSessionDuration", "61"))
	j.CarryWorkload(t, w, apitest.NoChanges, "the longer sessions")
}

// A trust is a rule that lets OIDC tokens sign in as a user. Once a trust has been exported to another region, removing
// it leaves a record, so that the next export can pass on the removal. The test adds, exports and removes trusts until
// the user has MaxStoredPerUser records. Adding one more trust must fail.
func TestLimitOfRememberedTrusts(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	w := j.Here.NewWorkload(t, apitest.PodSubject)
	user := j.Here.Root()
	user.User = w.User
	for i := 1; i < workload.MaxStoredPerUser; i++ {
		another := w.Named("Subject", fmt.Sprint("job-", i))
		j.Here.OK(t, "AddUserTrust", another)
		j.Export(t, user)
		j.Here.OK(t, "RemoveUserTrust", another)
	}
	j.Here.Fails(t, protocol.CodeRejectedLimitExceeded, "AddUserTrust", w.Named("Subject", apitest.OtherSubject))
}

// Region a of a pair replaces the signing key of an OIDC issuer, and is then restored from an older backup. After it
// has rejoined the pair, tokens signed with the old key must work in neither region. The new key must work if the
// change had reached region b before the restore.
func TestRestoredRegionRejoinsWithTheRightKeysOfAnIssuer(t *testing.T) {
	for _, isDelivered := range []bool{true, false} {
		p := newPairedWorld(t, 0)
		w := p.a.NewWorkload(t, apitest.PodSubject)
		backup := p.a.backUp()
		leaked := w.Token(t)
		p.setCut(!isDelivered)
		w.Key = oidctest.NewKey(t, "second")
		p.a.OK(t, "UpdateIssuer", w.Named("Keys", oidctest.KeySet(t, w.Key)))
		p.a.restore(backup, true)
		p.setCut(false)
		p.b.rejoin()
		p.requireReady()
		for _, r := range p.regions() {
			w.In(r.Harness).Exchange(t, apitest.ExchangeDenied, leaked)
			if isDelivered {
				w.In(r.Harness).NewSession(t)
			}
		}
	}
}

// A user is copied to a second region. Its trust (the rule that accepts a workload's OIDC tokens) is removed there, and
// the user is copied back. This second import leaves the trust in place in the first region, so its response must list
// the trust under NotRevoked.
func TestImportInTheOppositeDirectionReportsATrustThatItDoesNotRemove(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	w := j.Here.NewWorkload(t, apitest.PodSubject)
	j.CarryWorkload(t, w)
	j.There.OK(t, "RemoveUserTrust", w.Named())
	back := &apitest.UserTransfer{Here: j.There, There: j.Here, Key: j.There.Pin(t, j.Here)}
	back.CarryWorkload(t, w.In(j.There), `"NotRevoked":{"Item":["the trust in `+apitest.PodSubject)
}
