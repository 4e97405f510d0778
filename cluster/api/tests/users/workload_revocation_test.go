package users_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/workload"
)

func TestRevocationOfAWorkloadIsFinalOnEveryNode(t *testing.T) {
	apitest.EachWorkloadRevocation(t, func(t *testing.T, v apitest.WorkloadRevocation) {
		h := apitest.NewHarness(t, api.Limits{})
		other := h.OnNewNode(t)
		w := v.NewWorkload(t, h)
		bystander := h.NewWorkload(t, apitest.PodSubject).NewSession(t)
		w.WantServed(t, h, other)
		// Make this node lag. From here on, a read that does not wait for the latest state misses the revocation.
		h.FallBehind(t)
		w.RevokeIn(t, h)
		w.WantRevoked(t, h, other)
		w.Session.WantSession(t, v.Code)
		bystander.WantSession(t, "")
	})
}

// A session's DisableKey is authorized, and the workload's access is revoked just before the command is proposed to
// Raft. The call must fail, and the key must stay enabled.
func TestRevocationStopsAWriteThatWasAlreadyAuthorized(t *testing.T) {
	apitest.EachWorkloadRevocation(t, func(t *testing.T, v apitest.WorkloadRevocation) {
		h := apitest.NewHarness(t, api.Limits{})
		w := v.NewWorkload(t, h)
		key := h.NewKey(t)
		h.Proposing = func(*storepb.Command) {
			h.Proposing = nil
			w.RevokeIn(t, h)
		}
		w.Session.Fails(t, v.Code, "DisableKey", params{"KeyId": key})
		h.OK(t, "Encrypt", apitest.Sealing(key))
	})
}

// A node without a read lease may have missed a revocation. It must neither exchange tokens nor accept sessions.
func TestExchangeAndSessionNeedALease(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	session := w.NewSession(t)
	session.WantSession(t, "")
	h.NoLease = true
	w.Exchange(t, protocol.CodeServiceUnavailableTemporary, w.Token(t))
	session.WantSession(t, protocol.CodeServiceUnavailableTemporary)
}

func TestSessionSurvivesUnrelatedChangesToItsUserAndIssuer(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.AnyPod)
	session := w.NewSession(t)
	h.OK(t, "AddUserTrust", w.Named("Subject", "repo:acme/*"))
	h.OK(t, "RemoveUserTrust", w.Named("Subject", "repo:acme/*"))
	apitest.Says(t, h.OK(t, "RemoveUserTrust", w.Named("Subject", apitest.OtherSubject)), `"Removed":0`, apitest.AnyPod)
	h.OK(t, "UpdateIssuer", w.Named("Keys", oidctest.KeySet(t, oidctest.NewKey(t, "second"))))
	h.OK(t, "UpdateUser", w.Named("NewUserName", "renamed"))
	session.WantSession(t, "")
}

// Each case deletes something that a workload needs to sign in, and creates it again: its user, its token issuer, or
// the rule (trust) that maps its tokens to the user. New sessions must work, but a session from before the deletion
// must stay ended.
func TestOldSessionsStayRevokedWhenTheWorkloadIsAdmittedAgain(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	for name, recreate := range map[string]func(){
		"the same trust": func() { h.OK(t, "RemoveUserTrust", w.Named()) },
		"an issuer of the same name": func() {
			h.OK(t, "DeleteIssuer", w.Named())
			h.OK(t, "CreateIssuer", apitest.IssuerParams(w.Issuer, "Keys", oidctest.KeySet(t, w.Key)))
			w.Exchange(t, apitest.ExchangeDenied, w.Token(t))
		},
		"a user of the same name": func() {
			h.OK(t, "DetachPolicyFromUser", w.Named("PolicyName", w.User, "PolicyType", "Custom"))
			h.OK(t, "DeleteUser", w.Named())
			h.OK(t, "CreateUser", w.Named())
		},
	} {
		t.Log(name)
		session := w.NewSession(t)
		recreate()
		h.OK(t, "AddUserTrust", w.Named())
		session.WantSession(t, apitest.SessionEnded)
		w.NewSession(t).WantSession(t, "")
	}
}

// After EndUserSessions, a token that was issued in the same second, or has no issue time, is denied. A later token
// gets a session. A second EndUserSessions ends that session too, even if the clock has gone back.
func TestEndOfSessionsAdmitsOnlyLaterTokens(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	h.Clock.Advance(500 * time.Millisecond)
	h.OK(t, "EndUserSessions", w.Named())
	sameSecond := w.Token(t)
	h.Clock.Advance(500 * time.Millisecond)
	// The old token must be denied even under a rule that is added afterwards.
	h.OK(t, "AddUserTrust", w.Named("Subject", apitest.AnyPod))
	w.Exchange(t, apitest.ExchangeDenied, sameSecond)
	undated := oidctest.Claims(apitest.PodSubject, h.Clock.Now())
	undated.IssuedAt = nil
	w.Exchange(t, apitest.ExchangeDenied, w.Key.Sign(t, undated))

	session := w.NewSession(t)
	session.WantSession(t, "")
	h.Clock.Advance(-5 * time.Second) // the node that ends the sessions has a slow clock
	h.OK(t, "EndUserSessions", w.Named())
	session.WantSession(t, apitest.SessionEnded)
	h.Fails(t, protocol.CodeEntityNotExistUserTrust, "EndUserSessions", h.NewUser(t).Named())
}

func TestLimitsOfTrusts(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.AnyPod)
	const limitExceeded = protocol.CodeRejectedLimitExceeded
	for i := 1; i < workload.MaxPerUser; i++ {
		h.OK(t, "AddUserTrust", w.Named("Subject", fmt.Sprint("job-", i)))
	}
	h.Fails(t, limitExceeded, "AddUserTrust", w.Named("Subject", "one-more"))
	// The limit on a user's trusts is separate from the limit on access keys.
	h.OK(t, "CreateAccessKey", w.Named())

	// Removing a subject that only a wildcard admits records that subject as an exception to the wildcard. The number of
	// exceptions is limited too. At the limit, it is still possible to repeat an exception or to remove the wildcard.
	for i := range workload.MaxDeniedSubjects {
		h.OK(t, "RemoveUserTrust", w.Named("Subject", fmt.Sprint(apitest.OtherSubject, i)))
	}
	h.OK(t, "RemoveUserTrust", w.Named("Subject", apitest.OtherSubject+"0"))
	h.Fails(t, limitExceeded, "RemoveUserTrust", w.Named())
	h.OK(t, "RemoveUserTrust", w.Named("Subject", apitest.AnyPod))

	// The longest subject and session name work. A longer subject, an unsafe wildcard and unknown names are rejected.
	longest := w.As(strings.Repeat("s", workload.MaxSubjectBytes))
	h.OK(t, "AddUserTrust", longest.Named())
	longest.NewSession(t, "RoleSessionName", strings.Repeat("n", 64)).WantSession(t, "")
	h.Fails(t, protocol.CodeInvalidParameter, "AddUserTrust", w.Named("Subject", longest.Subject+"s"))
	h.Fails(t, protocol.CodeInvalidParameter, "AddUserTrust", w.Named("Subject", "repo:acme*"))
	h.Fails(t, protocol.CodeEntityNotExistIssuer, "AddUserTrust", w.Named("Issuer", "absent"))
	h.Fails(t, protocol.CodeEntityNotExistUserTrust, "RemoveUserTrust", w.Named("Subject", "absent"))
}

// In a real three-node cluster, a workload is given access through one node, and its access is revoked through another.
// All nodes must serve the workload before the revocation, and reject it as soon as the revoking call returns.
func TestSessionsOnThreeNodes(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, _, servers := apitest.RealRegion(t, 3)
		var nodes []*apitest.Harness
		for _, s := range servers {
			node := h.Root()
			node.Server = s
			nodes = append(nodes, node)
		}
		for i, v := range apitest.WorkloadRevocations {
			w := v.NewWorkload(t, nodes[i%3])
			w.WantServed(t, nodes...)
			w.RevokeIn(t, nodes[(i+1)%3])
			w.WantRevoked(t, nodes...)
		}
	})
}

// An OIDC token that was issued before EndUserSessions stays invalid. That holds even if all of the user's trusts (the
// rules that let tokens sign in as the user) are removed, and a new one is added.
func TestEndOfSessionsOutlastsTheLastTrust(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	stolen := w.Token(t)
	h.OK(t, "EndUserSessions", w.Named())
	h.OK(t, "RemoveUserTrust", w.Named())
	h.OK(t, "AddUserTrust", w.Named("Subject", apitest.AnyPod))
	w.Exchange(t, apitest.ExchangeDenied, stolen)
}

// A user admits OIDC tokens by two subject patterns, anyMain and oneRepo, and a workload's token matches both. Removing
// oneRepo must report that anyMain still admits the workload. Removing oneRepo a second time records it as an exception
// to anyMain. That stops this workload, but not the workloads of other repositories.
func TestRemovalOfAPatternReachesOrNamesEachTrustThatOverlaps(t *testing.T) {
	const anyMain = "repo:acme/*:ref:main"
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, anyMain).As("repo:acme/app:ref:main")
	oneRepo := w.Named("Subject", "repo:acme/app:*")
	h.OK(t, "AddUserTrust", oneRepo)
	apitest.Says(t, h.OK(t, "RemoveUserTrust", oneRepo), `"Removed":1`, `"Remaining":{"Subject":["`+anyMain+`"]}`)
	w.NewSession(t)
	apitest.Says(t, h.OK(t, "RemoveUserTrust", oneRepo), `"Removed":0`, `"ExceptedFrom":{"Subject":["`+anyMain+`"]}`)
	w.Exchange(t, apitest.ExchangeDenied, w.Token(t))
	w.As("repo:acme/web:ref:main").NewSession(t)
	for _, mistyped := range []string{"repo:acme/we?:ref:main", " repo:acme/web:ref:main"} {
		h.Fails(t, protocol.CodeInvalidParameter, "RemoveUserTrust", w.Named("Subject", mistyped))
	}
}

// A user admits OIDC tokens whose subject matches a wildcard. RemoveUserTrust for one such subject records it as an
// exception. The exception must also apply to a wildcard that is added later. Only AddUserTrust for exactly that
// subject admits it again.
func TestNewWildcardKeepsTheExceptions(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.AnyPod)
	h.OK(t, "RemoveUserTrust", w.Named())
	h.OK(t, "AddUserTrust", w.Named("Subject", apitest.PodSubject+"*"))
	w.Exchange(t, apitest.ExchangeDenied, w.Token(t))
	h.OK(t, "AddUserTrust", w.Named())
	w.NewSession(t)
}
