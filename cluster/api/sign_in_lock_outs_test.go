package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// A lock-out bars a person from signing in through an OIDC issuer, and ends their sessions. Other tests cover lock-outs
// during partitions, restores, imports and the return of a lost region: see the table workloadRevocations.

// about returns the parameters of LockOutPeople or UnlockPeople for the named people, who sign in through the same OIDC
// issuer as this workload.
func (w *workloadClient) about(names ...string) params { return w.named("People", people(names...)) }

// LockOutPeople bans Ada by her OIDC token's subject, or by her email address in upper or lower case. Her session ends,
// but not Grace's, nor that of an Ada from another issuer. If another user is later configured to accept her token, she
// cannot sign in as that user either.
func TestLockOutByNameOrSubjectCoversLaterTrusts(t *testing.T) {
	for _, person := range []string{adaSubject, adaEmail, strings.ToUpper(adaEmail)} {
		h := newHarness(t, Limits{})
		ada := h.newPerson(t)
		session := ada.newSession(t)
		grace := ada.asPerson("grace", "grace@example.com", "admins").newSession(t)
		ofOtherIssuer := h.newPerson(t).newSession(t)
		grace.ok(t, "LockOutPeople", ada.about(person))
		session.wantSession(t, sessionEnded)
		grace.wantSession(t, "")
		ofOtherIssuer.wantSession(t, "")
		ada.user = h.newUser(t).user
		h.ok(t, "AddUserTrust", ada.named())
		ada.exchange(t, exchangeDenied, ada.token(t))
	}
}

// LockOutPeople can ban a person by the name of their session, but only if that name comes from a claim of the OIDC
// token. Here the client chooses the name "job-1" itself, so a ban of that name does not apply.
func TestLockOutIgnoresANameThatTheClientHasChosen(t *testing.T) {
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	h.ok(t, "LockOutPeople", w.about("job-1"))
	w.newSession(t, "RoleSessionName", "job-1").wantSession(t, "")
}

// Region a locks Ada out (bans her from signing in), and region b lifts the ban. Both regions must then accept her new
// OIDC tokens, but still reject the session and the tokens that were issued before the ban was lifted. The clock moves
// by whole seconds between the steps, because a token's issue time has no finer resolution.
func TestUnlockAdmitsOnlyLaterTokensInBothRegions(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.newPerson(t)
	stolenToken := ada.token(t)
	stolenSession := ada.newSession(t)
	p.a.fails(t, protocol.CodeForbiddenResourceNotFound, "UnlockPeople", ada.about(adaEmail))
	p.a.ok(t, "LockOutPeople", ada.about(adaEmail))
	p.advance(2 * time.Second)
	whileLockedOut := ada.token(t)
	p.advance(time.Second)
	p.b.ok(t, "UnlockPeople", ada.about(strings.ToLower(adaEmail)))
	p.advance(2 * time.Second)
	p.requireReady()
	for _, r := range p.regions() {
		stolenSession.signingIn(r.harness).wantSession(t, sessionEnded)
		ada.in(r.harness).exchange(t, exchangeDenied, stolenToken)
		ada.in(r.harness).exchange(t, exchangeDenied, whileLockedOut)
		ada.in(r.harness).newSession(t).wantSession(t, "")
		says(t, r.ok(t, "ListLockOuts", ada.named()), `"LockOut":[]`)
	}
}

// Ada is locked out (banned from signing in), and then the two paired regions are cut off from each other. Region b
// either bans her again, or declares region a lost and takes over. After that, region a lifts the ban. Once the regions
// are in sync, both must still deny her tokens.
func TestUnlockDoesNotUndoALockOutThatItHasNotSeen(t *testing.T) {
	for _, takesOver := range []bool{false, true} {
		p := newPairedWorld(t, 0)
		ada := p.a.newPerson(t)
		p.a.ok(t, "LockOutPeople", ada.about(adaEmail))
		p.setCut(true)
		// A takeover makes region b the only region that may change users, so its ban on Ada must win over the unlock
		// in region a.
		if takesOver {
			p.b.takeOver()
		} else {
			p.b.ok(t, "LockOutPeople", ada.about(adaEmail))
		}
		p.advance(2 * time.Second)
		p.a.ok(t, "UnlockPeople", ada.about(adaEmail))
		p.setCut(false)
		if takesOver {
			p.b.rejoin()
		}
		p.requireReady()
		for _, r := range p.regions() {
			ada.in(r.harness).exchange(t, exchangeDenied, ada.token(t))
		}
	}
}

func (h *harness) countLockOuts(t *testing.T, w *workloadClient) (count int) {
	t.Helper()
	for marker := ""; ; {
		r := h.ok(t, "ListLockOuts", w.named("MaxItems", "1000", "Marker", marker))
		count += len(r.list("LockOuts", "LockOut", "Person"))
		if !strings.Contains(r.raw, `"IsTruncated":true`) {
			return count
		}
		marker = r.text("Marker")
	}
}

// Region a locks out 10,000 people (bans them from signing in), including Ada. All of these bans must reach a third
// region that imports Ada's user. They must reach region b once it is paired with region a. They must also survive a
// restore of region a from an older backup, which reapplies them from the revocation list.
func TestTenThousandLockOutsSurviveAnExportAPairingAndARestore(t *testing.T) {
	const total = 10_000
	p := newPairWorld(t, 1, 0)
	ada := p.a.newPerson(t)
	backup := p.a.backUp()
	var all []string
	for i := range total - 1 {
		all = append(all, fmt.Sprintf("%036d", i))
	}
	for part := range slices.Chunk(append(all, adaSubject), workload.MaxPeoplePerCall) {
		p.a.ok(t, "LockOutPeople", ada.about(part...))
	}
	far := &userTransfer{here: p.a.harness, there: newHarnessOf(t, Limits{}, farRegion, farAccount)}
	far.key = far.here.pin(t, far.there)
	far.carryWorkload(t, ada, "10000 more")
	p.pair()
	p.requireReady()
	if got := p.b.countLockOuts(t, ada); got != total {
		t.Errorf("the partner has %d lock-outs, want %d", got, total)
	}
	p.a.restore(backup, true)
	if got := p.a.countLockOuts(t, ada); got != total {
		t.Errorf("the restored region has %d lock-outs, want %d", got, total)
	}
	p.b.rejoin()
	p.requireReady()
	for _, h := range []*harness{p.a.harness, p.b.harness, far.there} {
		if got := h.countLockOuts(t, ada); got != total {
			t.Errorf("%s has %d lock-outs, want %d", h.id, got, total)
		}
		ada.in(h).exchange(t, exchangeDenied, ada.token(t))
		ada.in(h).asPerson("grace", "grace@example.com", "admins").newSession(t)
	}
}

func TestLimitsOfLockOuts(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	ada := r.newPerson(t)
	longest := strings.Repeat("s", workload.MaxSubjectBytes)
	most := slices.Repeat([]string{longest}, workload.MaxPeoplePerCall)
	r.ok(t, "LockOutPeople", ada.about(most...))

	// Rejected are: one name too many, too long a name, an empty name, a wildcard, a trailing space, and a line break.
	for _, names := range [][]string{append(most, "x"), {longest + "s"}, {""}, {"*@example.com"}, {"ada "}, {"a\nb"}} {
		r.fails(t, protocol.CodeInvalidParameter, "LockOutPeople", ada.about(names...))
	}
	for _, action := range []string{"LockOutPeople", "UnlockPeople", "ListLockOuts", "ListCreatedCredentials"} {
		r.fails(t, protocol.CodeEntityNotExistIssuer, action, with(ada.about("eve"), "Issuer", "absent"))
	}

	// Each Raft command carries the limit on the number of people who are banned from signing in. Lower that limit. One
	// person is banned so far. Banning the same person again does not add to the count, even if the name differs in
	// case.
	limit := uint64(2)
	r.proposing = func(c *storepb.Command) { c.GetSetLockOuts().Limit = limit }
	r.fails(t, protocol.CodeRejectedLimitExceeded, "LockOutPeople", ada.about("second", "third"))
	r.ok(t, "LockOutPeople", ada.about("second", "SECOND", longest))
	limit = 1
	r.ok(t, "LockOutPeople", ada.about("second"))
}

// Ada, who has signed in through OIDC, creates an access key and a trust rule (which lets OIDC tokens sign in as a
// user). That access key then creates a second one. In both regions, ListCreatedCredentials must list all three for
// Ada. It must not list the access key that Grace has created.
func TestCreatedCredentialsAreListedInBothRegions(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.newPerson(t)
	p.a.ok(t, "SetUserGrant", ada.grant("administer", "true"))
	session := ada.newSession(t)
	app := p.a.newUser(t)
	first := session.ok(t, "CreateAccessKey", ada.named())
	second := p.a.signingWith(first, ada.user).ok(t, "CreateAccessKey", app.named())
	session.ok(t, "AddUserTrust", ada.requiring(`["groups=friends"]`, "UserName", app.user))
	ada.asPerson("grace", "grace@example.com", "admins").newSession(t).ok(t, "CreateAccessKey", ada.named())
	// The list also has the rule that AddUserTrust created. That entry has an empty access key id.
	want := []string{"", first.text("AccessKey.AccessKeyId"), second.text("AccessKey.AccessKeyId")}
	slices.Sort(want)
	for _, r := range p.regions() {
		for _, person := range []string{adaSubject, strings.ToLower(adaEmail)} {
			listed := r.ok(t, "ListCreatedCredentials", ada.about(person))
			says(t, listed, `"Trust":"* with groups=friends"`, `"CreatedBy":"`+adaEmail)
			got := listed.list("Credentials", "Credential", "AccessKeyId")
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("%s lists %q for %s, want %q", r.id, got, person, want)
			}
		}
	}
}

// Ada is locked out (banned from signing in) after a backup. A restore of that backup reapplies the ban from the
// revocation list, a file that records what was revoked since. The restored region must also include the ban in the
// next such list that it writes.
func TestRestoredLockOutsEnterTheNextList(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	ada := r.newPerson(t)
	backup := r.backUp()
	r.ok(t, "LockOutPeople", ada.about(adaEmail))
	r.restore(backup, true)
	if note := read(r, (*store.View).TrustNote); len(note.LockOuts) != 1 {
		t.Errorf("the next revocation list would have the lock-outs %v, want one", note.LockOuts)
	}
}

// While region a is cut off, it locks Ada out (bans her from signing in), and then lifts the ban. Its partner, region
// b, never sees the ban. Once region a has rejoined the pair, both regions must still reject her token and session from
// before the ban, and accept a new token. That also holds if region a was first restored from an older backup.
func TestLiftedLockOutSurvivesARejoinAndARestore(t *testing.T) {
	for _, isRestored := range []bool{false, true} {
		p := newPairedWorld(t, 0)
		ada := p.a.newPerson(t)
		stolenToken := ada.token(t)
		stolenSession := ada.newSession(t)
		backup := p.a.backUp()
		p.setCut(true)
		p.b.takeOver()
		p.a.ok(t, "LockOutPeople", ada.about(adaEmail))
		p.a.ok(t, "UnlockPeople", ada.about(adaEmail))
		if isRestored {
			p.a.restore(backup, true)
		}
		p.setCut(false)
		p.b.rejoin()
		p.requireReady()
		p.advance(2 * time.Second)
		for _, r := range p.regions() {
			stolenSession.signingIn(r.harness).wantSession(t, sessionEnded)
			ada.in(r.harness).exchange(t, exchangeDenied, stolenToken)
			ada.in(r.harness).newSession(t)
		}
	}
}

// Region a is restored from a backup that predates its pairing, so it does not know which features its partner
// supports. It must still be able to ban a person from signing in (LockOutPeople). The ban must reach the partner once
// region a has returned to the pair.
func TestLockOutNeedsNoReportOfThePartnersLevel(t *testing.T) {
	p := newPairWorld(t, 1, 0)
	ada := p.a.newPerson(t)
	backup := p.a.backUp()
	p.pair()
	p.requireReady()
	p.a.restore(backup, true)
	p.a.ok(t, "LockOutPeople", ada.about(adaEmail))
	p.b.rejoin()
	p.requireReady()
	ada.in(p.b.harness).exchange(t, exchangeDenied, ada.token(t))
}
