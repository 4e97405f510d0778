package api

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// workloadRevocation is one way to revoke the access of a workload that signs in with an OIDC token.
type workloadRevocation struct {
	name       string
	trusts     string // the pattern of token subjects that may sign in as the user
	claims     string // if set, tokens are admitted by these claims instead of by their subject
	action     string
	more       []string // further parameters of the action, as names and values
	code       string   // the error that a session gets afterwards
	onlyInHome bool     // whether the action works only in the region that owns the user, not in its partner
}

var workloadRevocations = []workloadRevocation{
	{name: "the trust", trusts: podSubject, action: "RemoveUserTrust", code: sessionEnded},
	{name: "one subject", trusts: anyPod, action: "RemoveUserTrust", code: sessionEnded},
	{
		name: "a trust with claims", claims: `["groups=admins"]`, action: "RemoveUserTrust", code: sessionEnded,
		more: []string{"Subject", "", "Claims", `["groups=admins"]`},
	},
	{name: "one subject of a group", claims: `["groups=admins"]`, action: "RemoveUserTrust", code: sessionEnded},
	{
		name: "a lock-out", trusts: anyPod, action: "LockOutPeople", code: sessionEnded,
		more: []string{"People", people(podSubject)},
	},
	{name: "the issuer", trusts: podSubject, action: "DeleteIssuer", code: sessionEnded},
	{name: "the sessions", trusts: podSubject, action: "EndUserSessions", code: sessionEnded},
	{
		name: "the secrets", trusts: podSubject, action: "EndUserSessions", more: []string{"NewSecrets", "true"},
		code: sessionEnded, onlyInHome: true,
	},
	{
		name: "the user", trusts: podSubject, action: "RestrictUser", more: []string{"Status", "Inactive"},
		code: protocol.CodeForbiddenAccessKey,
	},
}

func eachWorkloadRevocation(t *testing.T, f func(*testing.T, workloadRevocation)) {
	for _, v := range workloadRevocations {
		t.Run(v.name, func(t *testing.T) { f(t, v) })
	}
}

// stolenWorkload is a workload whose OIDC token and session have been stolen. It includes the revocation that must make
// both useless.
type stolenWorkload struct {
	*workloadClient
	workloadRevocation
	jwt     string
	session *harness
}

func (v workloadRevocation) newWorkload(t *testing.T, h *harness) *stolenWorkload {
	t.Helper()
	w := &stolenWorkload{workloadClient: h.newWorkload(t, cmp.Or(v.trusts, otherSubject)), workloadRevocation: v}
	if v.claims != "" {
		w.workloadClient.claims = `{"groups": ["admins"]}`
		h.ok(t, "AddUserTrust", w.requiring(v.claims))
	}
	w.jwt = w.token(t)
	w.session = w.newSession(t)
	return w
}

func (w *stolenWorkload) revokeIn(t *testing.T, region *harness) reply {
	t.Helper()
	return region.ok(t, w.action, w.named(w.more...))
}

func (w *stolenWorkload) wantServed(t *testing.T, regions ...*harness) {
	t.Helper()
	for _, h := range regions {
		w.session.signingIn(h).wantSession(t, "")
		w.in(h).exchange(t, "", w.jwt)
	}
}

func (w *stolenWorkload) wantRevoked(t *testing.T, regions ...*harness) {
	t.Helper()
	for _, h := range regions {
		if r := w.session.signingIn(h).call(t, "ListKeys", nil); r.code != w.code && r.code != sessionEnded {
			t.Errorf("the session gets %s, want %s", r.raw, w.code)
		}
		w.in(h).exchange(t, exchangeDenied, w.jwt)
	}
}

func TestRevocationOfAWorkloadIsFinalOnEveryNode(t *testing.T) {
	eachWorkloadRevocation(t, func(t *testing.T, v workloadRevocation) {
		h := newHarness(t, Limits{})
		other := h.onNewNode(t)
		w := v.newWorkload(t, h)
		bystander := h.newWorkload(t, podSubject).newSession(t)
		w.wantServed(t, h, other)
		// Make this node lag. From here on, a read that does not wait for the latest state misses the revocation.
		h.fallBehind(t)
		w.revokeIn(t, h)
		w.wantRevoked(t, h, other)
		w.session.wantSession(t, v.code)
		bystander.wantSession(t, "")
	})
}

// A session's DisableKey is authorized, and the workload's access is revoked just before the command is proposed to
// Raft. The call must fail, and the key must stay enabled.
func TestRevocationStopsAWriteThatWasAlreadyAuthorized(t *testing.T) {
	eachWorkloadRevocation(t, func(t *testing.T, v workloadRevocation) {
		h := newHarness(t, Limits{})
		w := v.newWorkload(t, h)
		key := h.newKey(t)
		h.proposing = func(*storepb.Command) {
			h.proposing = nil
			w.revokeIn(t, h)
		}
		w.session.fails(t, v.code, "DisableKey", params{"KeyId": key})
		h.ok(t, "Encrypt", sealing(key))
	})
}

// A node without a read lease may have missed a revocation. It must neither exchange tokens nor accept sessions.
func TestExchangeAndSessionNeedALease(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	session := w.newSession(t)
	session.wantSession(t, "")
	h.noLease = true
	w.exchange(t, protocol.CodeServiceUnavailableTemporary, w.token(t))
	session.wantSession(t, protocol.CodeServiceUnavailableTemporary)
}

func TestSessionSurvivesUnrelatedChangesToItsUserAndIssuer(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, anyPod)
	session := w.newSession(t)
	h.ok(t, "AddUserTrust", w.named("Subject", "repo:acme/*"))
	h.ok(t, "RemoveUserTrust", w.named("Subject", "repo:acme/*"))
	says(t, h.ok(t, "RemoveUserTrust", w.named("Subject", otherSubject)), `"Removed":0`, anyPod)
	h.ok(t, "UpdateIssuer", w.named("Keys", oidctest.KeySet(t, oidctest.NewKey(t, "second"))))
	h.ok(t, "UpdateUser", w.named("NewUserName", "renamed"))
	session.wantSession(t, "")
}

// Each case deletes something that a workload needs to sign in, and creates it again: its user, its token issuer, or
// the rule (trust) that maps its tokens to the user. New sessions must work, but a session from before the deletion
// must stay ended.
func TestOldSessionsStayRevokedWhenTheWorkloadIsAdmittedAgain(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	for name, recreate := range map[string]func(){
		"the same trust": func() { h.ok(t, "RemoveUserTrust", w.named()) },
		"an issuer of the same name": func() {
			h.ok(t, "DeleteIssuer", w.named())
			h.ok(t, "CreateIssuer", issuerParams(w.issuer, "Keys", oidctest.KeySet(t, w.key)))
			w.exchange(t, exchangeDenied, w.token(t))
		},
		"a user of the same name": func() {
			h.ok(t, "DetachPolicyFromUser", w.named("PolicyName", w.user, "PolicyType", "Custom"))
			h.ok(t, "DeleteUser", w.named())
			h.ok(t, "CreateUser", w.named())
		},
	} {
		t.Log(name)
		session := w.newSession(t)
		recreate()
		h.ok(t, "AddUserTrust", w.named())
		session.wantSession(t, sessionEnded)
		w.newSession(t).wantSession(t, "")
	}
}

// After EndUserSessions, a token that was issued in the same second, or has no issue time, is denied. A later token
// gets a session. A second EndUserSessions ends that session too, even if the clock has gone back.
func TestEndOfSessionsAdmitsOnlyLaterTokens(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	h.clock.advance(500 * time.Millisecond)
	h.ok(t, "EndUserSessions", w.named())
	sameSecond := w.token(t)
	h.clock.advance(500 * time.Millisecond)
	// The old token must be denied even under a rule that is added afterwards.
	h.ok(t, "AddUserTrust", w.named("Subject", anyPod))
	w.exchange(t, exchangeDenied, sameSecond)
	undated := oidctest.Claims(podSubject, h.clock.now())
	undated.IssuedAt = nil
	w.exchange(t, exchangeDenied, w.key.Sign(t, undated))

	session := w.newSession(t)
	session.wantSession(t, "")
	h.clock.advance(-5 * time.Second) // the node that ends the sessions has a slow clock
	h.ok(t, "EndUserSessions", w.named())
	session.wantSession(t, sessionEnded)
	h.fails(t, protocol.CodeEntityNotExistUserTrust, "EndUserSessions", h.newUser(t).named())
}

func TestLimitsOfTrusts(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, anyPod)
	const limitExceeded = protocol.CodeRejectedLimitExceeded
	for i := 1; i < workload.MaxPerUser; i++ {
		h.ok(t, "AddUserTrust", w.named("Subject", fmt.Sprint("job-", i)))
	}
	h.fails(t, limitExceeded, "AddUserTrust", w.named("Subject", "one-more"))
	// The limit on a user's trusts is separate from the limit on access keys.
	h.ok(t, "CreateAccessKey", w.named())

	// Removing a subject that only a wildcard admits records that subject as an exception to the wildcard. The number of
	// exceptions is limited too. At the limit, it is still possible to repeat an exception or to remove the wildcard.
	for i := range workload.MaxDeniedSubjects {
		h.ok(t, "RemoveUserTrust", w.named("Subject", fmt.Sprint(otherSubject, i)))
	}
	h.ok(t, "RemoveUserTrust", w.named("Subject", otherSubject+"0"))
	h.fails(t, limitExceeded, "RemoveUserTrust", w.named())
	h.ok(t, "RemoveUserTrust", w.named("Subject", anyPod))

	// The longest subject and session name work. A longer subject, an unsafe wildcard and unknown names are rejected.
	longest := w.as(strings.Repeat("s", workload.MaxSubjectBytes))
	h.ok(t, "AddUserTrust", longest.named())
	longest.newSession(t, "RoleSessionName", strings.Repeat("n", 64)).wantSession(t, "")
	h.fails(t, protocol.CodeInvalidParameter, "AddUserTrust", w.named("Subject", longest.subject+"s"))
	h.fails(t, protocol.CodeInvalidParameter, "AddUserTrust", w.named("Subject", "repo:acme*"))
	h.fails(t, protocol.CodeEntityNotExistIssuer, "AddUserTrust", w.named("Issuer", "absent"))
	h.fails(t, protocol.CodeEntityNotExistUserTrust, "RemoveUserTrust", w.named("Subject", "absent"))
}

// A workload's access is revoked after a backup. If the restore of that backup is given the list of later revocations,
// the workload must stay revoked. The restore also ends the sessions of all other workloads, but those can sign in
// again.
func TestRestoreRevivesNoWorkload(t *testing.T) {
	eachWorkloadRevocation(t, func(t *testing.T, v workloadRevocation) {
		r := newPairWorld(t, 1, 0).a
		w := v.newWorkload(t, r.harness)
		bystander := v.newWorkload(t, r.harness)
		backup := r.backUp()
		w.revokeIn(t, r.harness)
		r.restore(backup, true)
		w.wantRevoked(t, r.harness)
		bystander.session.signingIn(r.harness).wantSession(t, sessionEnded)
		bystander.in(r.harness).newSession(t).wantSession(t, "")
	})
}

// After a backup, one of a token issuer's signing keys is removed and another is added. The backup is then restored
// with the list of later revocations. The region must accept neither of those two keys, even though the issuer's JWKS
// URL in the backup still publishes the removed one. A third key, which was never changed, keeps working.
func TestRestoreKeepsOnlyTheIssuerKeysThatAreInBothTheBackupAndTheList(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	w := r.newWorkload(t, podSubject)
	removed := oidctest.NewKey(t, "removed")
	added := oidctest.NewKey(t, "added")
	server := newKeyServer(t, w.key, removed)
	r.ok(t, "UpdateIssuer", w.named(server.source()...))
	backup := r.backUp()
	r.ok(t, "UpdateIssuer", w.named("Keys", oidctest.KeySet(t, w.key, added)))
	r.addIssuer(t, added)
	r.restore(backup, true)
	w = w.in(r.harness)
	r.server.issuers.poller.Poll(t.Context(), true)
	for _, key := range []*oidctest.Key{removed, added} {
		w.exchange(t, exchangeDenied, key.Sign(t, oidctest.Claims(podSubject, r.clock.now())))
	}
	w.newSession(t)
	issuers := r.ok(t, "ListIssuers", nil).list("Issuers", "Issuer", "IssuerName")
	if len(issuers) != 1 || len(r.server.IssuerProblems()) != 1 {
		t.Errorf("the region has the issuers %v and the problems %v, want one of each", issuers, r.server.IssuerProblems())
	}
}

// A session is issued after a backup. Restoring that backup must end the session, even if the restore is not given the
// list of revocations since the backup.
func TestRestoreWithoutTheListStillEndsAllSessions(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	w := r.newWorkload(t, podSubject)
	backup := r.backUp()
	session := w.newSession(t)
	r.restore(backup, false)
	session.signingIn(r.harness).wantSession(t, sessionEnded)
}

// In a real three-node cluster, a workload is given access through one node, and its access is revoked through another.
// All nodes must serve the workload before the revocation, and reject it as soon as the revoking call returns.
func TestSessionsOnThreeNodes(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, _, servers := realRegion(t, 3)
		var nodes []*harness
		for _, s := range servers {
			node := h.root()
			node.server = s
			nodes = append(nodes, node)
		}
		for i, v := range workloadRevocations {
			w := v.newWorkload(t, nodes[i%3])
			w.wantServed(t, nodes...)
			w.revokeIn(t, nodes[(i+1)%3])
			w.wantRevoked(t, nodes...)
		}
	})
}

// An OIDC token that was issued before EndUserSessions stays invalid. That holds even if all of the user's trusts (the
// rules that let tokens sign in as the user) are removed, and a new one is added.
func TestEndOfSessionsOutlastsTheLastTrust(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	stolen := w.token(t)
	h.ok(t, "EndUserSessions", w.named())
	h.ok(t, "RemoveUserTrust", w.named())
	h.ok(t, "AddUserTrust", w.named("Subject", anyPod))
	w.exchange(t, exchangeDenied, stolen)
}

// A user admits OIDC tokens by two subject patterns, anyMain and oneRepo, and a workload's token matches both. Removing
// oneRepo must report that anyMain still admits the workload. Removing oneRepo a second time records it as an exception
// to anyMain. That stops this workload, but not the workloads of other repositories.
func TestRemovalOfAPatternReachesOrNamesEachTrustThatOverlaps(t *testing.T) {
	const anyMain = "repo:acme/*:ref:main"
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, anyMain).as("repo:acme/app:ref:main")
	oneRepo := w.named("Subject", "repo:acme/app:*")
	h.ok(t, "AddUserTrust", oneRepo)
	says(t, h.ok(t, "RemoveUserTrust", oneRepo), `"Removed":1`, `"Remaining":{"Subject":["`+anyMain+`"]}`)
	w.newSession(t)
	says(t, h.ok(t, "RemoveUserTrust", oneRepo), `"Removed":0`, `"ExceptedFrom":{"Subject":["`+anyMain+`"]}`)
	w.exchange(t, exchangeDenied, w.token(t))
	w.as("repo:acme/web:ref:main").newSession(t)
	for _, mistyped := range []string{"repo:acme/we?:ref:main", " repo:acme/web:ref:main"} {
		h.fails(t, protocol.CodeInvalidParameter, "RemoveUserTrust", w.named("Subject", mistyped))
	}
}

// A user admits OIDC tokens whose subject matches a wildcard. RemoveUserTrust for one such subject records it as an
// exception. The exception must also apply to a wildcard that is added later. Only AddUserTrust for exactly that
// subject admits it again.
func TestNewWildcardKeepsTheExceptions(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, anyPod)
	h.ok(t, "RemoveUserTrust", w.named())
	h.ok(t, "AddUserTrust", w.named("Subject", podSubject+"*"))
	w.exchange(t, exchangeDenied, w.token(t))
	h.ok(t, "AddUserTrust", w.named())
	w.newSession(t)
}
