package api

import (
	"fmt"
	"testing"
	"time"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/protocol"
	"meridian/store/workload"
)

// A workload is an application that signs in with OIDC tokens. Its user is created in region a of a pair, and its
// access is then revoked in either region. Both regions must reject the workload as soon as the revocation returns.
// Some kinds of revocation (onlyInHome) are allowed only in the region that created the user, so region b must reject
// those.
func TestRevocationOfAWorkloadReachesThePartner(t *testing.T) {
	eachWorkloadRevocation(t, func(t *testing.T, v workloadRevocation) {
		p := newPairedWorld(t, 0)
		for _, in := range p.regions() {
			w := v.newWorkload(t, p.a.harness)
			w.wantServed(t, p.a.harness, p.b.harness)
			if in == p.b && v.onlyInHome {
				in.fails(t, rejectedReplication, v.action, w.named(v.more...))
				continue
			}
			wantPending(t, w.revokeIn(t, in.harness), "")
			w.wantRevoked(t, p.a.harness, p.b.harness)
			p.requireReady()
			w.wantRevoked(t, p.a.harness, p.b.harness)
		}
	})
}

// While the link between two paired regions is cut, one of them revokes a workload's access. The workload's OIDC issuer
// and user are then updated. Those later updates must not undo the revocation: once the link is back, both regions
// reject the workload's token and session.
func TestRevocationOfAWorkloadSurvivesAPartition(t *testing.T) {
	eachWorkloadRevocation(t, func(t *testing.T, v workloadRevocation) {
		p := newPairedWorld(t, 0)
		for _, in := range p.regions() {
			if in == p.b && v.onlyInHome {
				continue
			}
			w := v.newWorkload(t, p.a.harness)
			p.setCut(true)
			wantPending(t, w.revokeIn(t, in.harness), in.other().id+protocol.PendingRevocation)
			w.wantRevoked(t, in.harness)
			// The other region updates the issuer, and region a, which created the user, updates the user.
			p.advance(time.Second)
			in.other().ok(t, "UpdateIssuer", w.named("Keys", oidctest.KeySet(t, w.key)))
			p.a.ok(t, "UpdateUser", w.named("NewComments", "later"))
			p.setCut(false)
			p.requireReady()
			w.wantRevoked(t, p.a.harness, p.b.harness)
		}
	})
}

// While the link between two paired regions is cut, each revokes the access of one OIDC workload, and region b takes
// over from region a. Region a then rejoins the pair: with its data, from a backup, or empty. Both regions must enforce
// both revocations, except that region a's own revocation is lost if it returns empty. A third workload, which was not
// revoked, can still get a session.
func TestRejoinRevivesNoWorkload(t *testing.T) {
	eachWorkloadRevocation(t, func(t *testing.T, v workloadRevocation) {
		for _, returnsWith := range []string{"its data", "a backup", "nothing"} {
			t.Run(returnsWith, func(t *testing.T) {
				p := newPairedWorld(t, 0)
				inSurvivor := v.newWorkload(t, p.a.harness)
				inLost := v.newWorkload(t, p.a.harness)
				bystander := v.newWorkload(t, p.a.harness)
				backup := p.a.backUp()
				p.setCut(true)
				inLost.revokeIn(t, p.a.harness)
				p.b.takeOver()
				bystander.wantServed(t, p.b.harness)
				inSurvivor.revokeIn(t, p.b.harness)
				switch returnsWith {
				case "a backup":
					p.a.restore(backup, true)
				case "nothing":
					p.a.reinstall()
				}
				p.setCut(false)
				p.b.rejoin()
				p.requireReady()
				inSurvivor.wantRevoked(t, p.a.harness, p.b.harness)
				if returnsWith != "nothing" {
					inLost.wantRevoked(t, p.a.harness, p.b.harness)
				}
				bystander.in(p.b.harness).newSession(t).signingIn(p.a.harness).wantSession(t, "")
			})
		}
	})
}

// Region b declares its partner, region a, lost and takes over from it, although region a still runs. Once region a has
// learned of that, it must not issue sessions for OIDC tokens, nor accept the sessions that it issued earlier.
func TestLostRegionExchangesNoToken(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.newWorkload(t, podSubject)
	session := w.newSession(t)
	p.b.takeOver()
	p.settle()
	w.exchange(t, protocol.CodeServiceUnavailableTemporary, w.token(t))
	session.wantSession(t, protocol.CodeServiceUnavailableTemporary)
}

// Before two regions are paired, each has a workload that has signed in with an OIDC token. After the pairing, both
// sessions must work in both regions. Each region also has an OIDC issuer with the same name. The two issuers stay
// separate, so a request must then identify them by id.
func TestPairingReplicatesTheWorkloadsOfBothRegions(t *testing.T) {
	p := newPairWorld(t, 1, 1)
	fromA := p.a.newWorkload(t, podSubject)
	fromB := p.b.newWorkload(t, podSubject)
	sessions := []*harness{fromA.newSession(t), fromB.newSession(t)}
	p.b.ok(t, "CreateIssuer", issuerParams(fromA.issuer, "Keys", oidctest.KeySet(t, fromB.key)))
	p.pair()
	p.requireReady()
	for _, r := range p.regions() {
		for _, session := range sessions {
			session.signingIn(r.harness).wantSession(t, "")
		}
		fromA.in(r.harness).exchange(t, exchangeDenied, fromB.token(t))
		says(t, r.fails(t, protocol.CodeInvalidParameter, "DeleteIssuer", fromA.named()), "name one by its id")
	}
}

// Region a is cut off, and its partner takes over from it. Region a then adds a signing key to an OIDC issuer, and lets
// a second OIDC subject sign in as a user. After region a has rejoined the pair, both regions must reject tokens with
// the new key or the new subject. Tokens that were accepted before must still work.
func TestReturningRegionCannotAddKeysToAnIssuer(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.newWorkload(t, podSubject)
	p.setCut(true)
	p.b.takeOver()
	planted := *w
	planted.key = oidctest.NewKey(t, "planted")
	p.a.ok(t, "UpdateIssuer", w.named("Keys", oidctest.KeySet(t, w.key, planted.key)))
	p.a.ok(t, "AddUserTrust", w.named("Subject", otherSubject))
	p.setCut(false)
	p.b.rejoin()
	p.requireReady()
	for _, r := range p.regions() {
		w.in(r.harness).newSession(t)
		w.in(r.harness).exchange(t, exchangeDenied, planted.token(t))
		w.in(r.harness).exchange(t, exchangeDenied, w.as(otherSubject).token(t))
	}
}

// carryWorkload exports the user of a workload, and imports it into the other region. The import's response must
// contain each of the given strings.
func (j *userTransfer) carryWorkload(t *testing.T, w *workloadClient, words ...string) {
	t.Helper()
	user := w.region.root()
	user.user = w.user
	j.carry(t, user, words...)
}

// A workload's user is exported to another region, together with its OIDC issuer and its trust (the rule that accepts
// the workload's tokens). The workload can sign in there, but its sessions from the first region do not work there. A
// later export updates the issuer's signing keys, with a warning that this affects all users of that issuer.
func TestExportCarriesTrustsButNoSessions(t *testing.T) {
	j := newUserTransfer(t)
	w := j.here.newWorkload(t, podSubject)
	j.carryWorkload(t, w, "issuer "+w.issuer+" is added", podSubject)
	j.carryWorkload(t, w, noChanges)
	w.newSession(t).signingIn(j.there).wantSession(t, sessionEnded)
	w.in(j.there).newSession(t).wantSession(t, "")

	w.key = oidctest.NewKey(t, "second")
	j.here.ok(t, "UpdateIssuer", w.named("Keys", oidctest.KeySet(t, w.key)))
	j.carryWorkload(t, w, "FOR ALL ITS USERS")
	w.in(j.there).newSession(t)
}

// The user that an OIDC workload signs in as is copied to another region. The workload's access is then revoked in the
// source or in the destination, and the user is copied again. Either way, the destination must reject the workload.
func TestImportCarriesRevocationsAndUndoesNone(t *testing.T) {
	eachWorkloadRevocation(t, func(t *testing.T, v workloadRevocation) {
		j := newUserTransfer(t)
		for _, in := range []*harness{j.here, j.there} {
			w := v.newWorkload(t, j.here)
			j.carryWorkload(t, w.workloadClient)
			w.session = w.in(j.there).newSession(t)
			w.revokeIn(t, in)
			j.carryWorkload(t, w.workloadClient)
			w.wantRevoked(t, j.there)
		}
	})
}

// eachRevocationOfATrust runs f for each way to revoke a workload's access that meets two conditions. Either region of
// a pair may use it, and it is recorded in the user's trust (the rule that accepts the workload's OIDC tokens).
func eachRevocationOfATrust(t *testing.T, f func(*testing.T, workloadRevocation)) {
	eachWorkloadRevocation(t, func(t *testing.T, v workloadRevocation) {
		if !v.onlyInHome && (v.action == "RemoveUserTrust" || v.action == "EndUserSessions") {
			f(t, v)
		}
	})
}

// The user that an OIDC workload signs in as is copied from region a to region b, and the workload's access is revoked
// in region b. The regions are then paired, which merges the two copies of the user. Both regions must reject the
// workload.
func TestPairingKeepsTheRevocationsOfAnImportedUser(t *testing.T) {
	eachRevocationOfATrust(t, func(t *testing.T, v workloadRevocation) {
		p := newPairWorld(t, 1, 0)
		j := &userTransfer{here: p.a.harness, there: p.b.harness}
		transportKey := p.b.ok(t, "GetTransportKey", nil).text("PublicKey")
		j.key = params{"To": p.b.id, "TransportKey": transportKey, "TransportKeyVersion": "1"}
		w := v.newWorkload(t, p.a.harness)
		j.carryWorkload(t, w.workloadClient)
		p.advance(time.Second)
		w.revokeIn(t, p.b.harness)
		p.pair()
		p.requireReady()
		w.wantRevoked(t, p.a.harness, p.b.harness)
	})
}

// While the link between two paired regions is cut, region a replaces the secrets from which a workload's sessions are
// derived, and issues a new session. Region b, which knows nothing of that, revokes the workload's access. Once the
// link is back, the revocation must also end the new session.
func TestNewSecretsKeepARevocationThatIsStillPending(t *testing.T) {
	eachRevocationOfATrust(t, func(t *testing.T, v workloadRevocation) {
		for _, takesOver := range []bool{false, true} {
			p := newPairedWorld(t, 0)
			w := v.newWorkload(t, p.a.harness)
			p.setCut(true)
			if takesOver {
				p.a.takeOver()
			}
			p.a.ok(t, "EndUserSessions", w.named("NewSecrets", "true"))
			p.advance(2 * time.Second)
			w.jwt = w.token(t)
			w.session = w.newSession(t)
			w.revokeIn(t, p.b.harness)
			p.setCut(false)
			if takesOver {
				p.a.rejoin()
			}
			p.requireReady()
			w.wantRevoked(t, p.a.harness, p.b.harness)
		}
	})
}

// A trust is a rule that lets OIDC tokens sign in as a user. Either region of a pair may remove a trust, but only the
// region that created the user (region a) may add it again. New sessions then work in both regions, but the session
// from before the removal stays invalid.
func TestHomeRenewsATrustThatThePartnerHasRemoved(t *testing.T) {
	p := newPairedWorld(t, 0)
	w := p.a.newWorkload(t, podSubject)
	old := w.newSession(t)
	p.b.ok(t, "RemoveUserTrust", w.named())
	p.b.fails(t, rejectedReplication, "AddUserTrust", w.named())
	p.a.ok(t, "AddUserTrust", w.named())
	p.requireReady()
	for _, r := range p.regions() {
		old.signingIn(r.harness).wantSession(t, sessionEnded)
		w.in(r.harness).newSession(t).wantSession(t, "")
	}
}

// Importing a user again may shorten its sessions, but never lengthen them. The source region lowers the maximum
// session duration to 60 s, and the next import applies that. The source then raises it to 61 s. The import after that
// must change nothing, and say so.
func TestImportOnlyShortensSessions(t *testing.T) {
	j := newUserTransfer(t)
	w := j.here.newWorkload(t, podSubject)
	j.carryWorkload(t, w)
	j.here.ok(t, "AddUserTrust", w.named("MaxSessionDuration", "60"))
	j.carryWorkload(t, w, "at most 60 seconds")
	j.here.ok(t, "AddUserTrust", w.named("MaxSessionDuration", "61"))
	j.carryWorkload(t, w, noChanges, "the longer sessions")
}

// A trust is a rule that lets OIDC tokens sign in as a user. Once a trust has been exported to another region, removing
// it leaves a record, so that the next export can pass on the removal. The test adds, exports and removes trusts until
// the user has MaxStoredPerUser records. Adding one more trust must fail.
func TestLimitOfRememberedTrusts(t *testing.T) {
	j := newUserTransfer(t)
	w := j.here.newWorkload(t, podSubject)
	user := j.here.root()
	user.user = w.user
	for i := 1; i < workload.MaxStoredPerUser; i++ {
		another := w.named("Subject", fmt.Sprint("job-", i))
		j.here.ok(t, "AddUserTrust", another)
		j.export(t, user)
		j.here.ok(t, "RemoveUserTrust", another)
	}
	j.here.fails(t, protocol.CodeRejectedLimitExceeded, "AddUserTrust", w.named("Subject", otherSubject))
}

// Region a of a pair replaces the signing key of an OIDC issuer, and is then restored from an older backup. After it
// has rejoined the pair, tokens signed with the old key must work in neither region. The new key must work if the
// change had reached region b before the restore.
func TestRestoredRegionRejoinsWithTheRightKeysOfAnIssuer(t *testing.T) {
	for _, isDelivered := range []bool{true, false} {
		p := newPairedWorld(t, 0)
		w := p.a.newWorkload(t, podSubject)
		backup := p.a.backUp()
		leaked := w.token(t)
		p.setCut(!isDelivered)
		w.key = oidctest.NewKey(t, "second")
		p.a.ok(t, "UpdateIssuer", w.named("Keys", oidctest.KeySet(t, w.key)))
		p.a.restore(backup, true)
		p.setCut(false)
		p.b.rejoin()
		p.requireReady()
		for _, r := range p.regions() {
			w.in(r.harness).exchange(t, exchangeDenied, leaked)
			if isDelivered {
				w.in(r.harness).newSession(t)
			}
		}
	}
}

// A user is copied to a second region. Its trust (the rule that accepts a workload's OIDC tokens) is removed there, and
// the user is copied back. This second import leaves the trust in place in the first region, so its response must list
// the trust under NotRevoked.
func TestImportInTheOppositeDirectionReportsATrustThatItDoesNotRemove(t *testing.T) {
	j := newUserTransfer(t)
	w := j.here.newWorkload(t, podSubject)
	j.carryWorkload(t, w)
	j.there.ok(t, "RemoveUserTrust", w.named())
	back := &userTransfer{here: j.there, there: j.here, key: j.there.pin(t, j.here)}
	back.carryWorkload(t, w.in(j.there), `"NotRevoked":{"Item":["the trust in `+podSubject)
}
