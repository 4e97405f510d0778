package pairs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// Region a locks Ada out (bans her from signing in), and region b lifts the ban. Both regions must then accept her new
// OIDC tokens, but still reject the session and the tokens that were issued before the ban was lifted. The clock moves
// by whole seconds between the steps, because a token's issue time has no finer resolution.
func TestUnlockAdmitsOnlyLaterTokensInBothRegions(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.NewPerson(t)
	stolenToken := ada.Token(t)
	stolenSession := ada.NewSession(t)
	p.a.Fails(t, protocol.CodeForbiddenResourceNotFound, "UnlockPeople", ada.About(apitest.AdaEmail))
	p.a.OK(t, "LockOutPeople", ada.About(apitest.AdaEmail))
	p.advance(2 * time.Second)
	whileLockedOut := ada.Token(t)
	p.advance(time.Second)
	p.b.OK(t, "UnlockPeople", ada.About(strings.ToLower(apitest.AdaEmail)))
	p.advance(2 * time.Second)
	p.requireReady()
	for _, r := range p.regions() {
		stolenSession.SigningIn(r.Harness).WantSession(t, apitest.SessionEnded)
		ada.In(r.Harness).Exchange(t, apitest.ExchangeDenied, stolenToken)
		ada.In(r.Harness).Exchange(t, apitest.ExchangeDenied, whileLockedOut)
		ada.In(r.Harness).NewSession(t).WantSession(t, "")
		apitest.Says(t, r.OK(t, "ListLockOuts", ada.Named()), `"LockOut":[]`)
	}
}

// Ada is locked out (banned from signing in), and then the two paired regions are cut off from each other. Region b
// either bans her again, or declares region a lost and takes over. After that, region a lifts the ban. Once the regions
// are in sync, both must still deny her tokens.
func TestUnlockDoesNotUndoALockOutThatItHasNotSeen(t *testing.T) {
	for _, takesOver := range []bool{false, true} {
		p := newPairedWorld(t, 0)
		ada := p.a.NewPerson(t)
		p.a.OK(t, "LockOutPeople", ada.About(apitest.AdaEmail))
		p.setCut(true)
		// A takeover makes region b the only region that may change users, so its ban on Ada must win over the unlock
		// in region a.
		if takesOver {
			p.b.takeOver()
		} else {
			p.b.OK(t, "LockOutPeople", ada.About(apitest.AdaEmail))
		}
		p.advance(2 * time.Second)
		p.a.OK(t, "UnlockPeople", ada.About(apitest.AdaEmail))
		p.setCut(false)
		if takesOver {
			p.b.rejoin()
		}
		p.requireReady()
		for _, r := range p.regions() {
			ada.In(r.Harness).Exchange(t, apitest.ExchangeDenied, ada.Token(t))
		}
	}
}

func countLockOuts(t *testing.T, h *apitest.Harness, w *apitest.WorkloadClient) (count int) {
	t.Helper()
	for marker := ""; ; {
		r := h.OK(t, "ListLockOuts", w.Named("MaxItems", "1000", "Marker", marker))
		count += len(r.List("LockOuts", "LockOut", "Person"))
		if !strings.Contains(r.Raw, `"IsTruncated":true`) {
			return count
		}
		marker = r.Text("Marker")
	}
}

// Region a locks out 10,000 people (bans them from signing in), including Ada. All of these bans must reach a third
// region that imports Ada's user. They must reach region b once it is paired with region a. They must also survive a
// restore of region a from an older backup, which reapplies them from the revocation list.
func TestTenThousandLockOutsSurviveAnExportAPairingAndARestore(t *testing.T) {
	const total = 10_000
	p := newPairWorld(t, 1, 0)
	ada := p.a.NewPerson(t)
	backup := p.a.backUp()
	var all []string
	for i := range total - 1 {
		all = append(all, fmt.Sprintf("%036d", i))
	}
	for part := range slices.Chunk(append(all, apitest.AdaSubject), workload.MaxPeoplePerCall) {
		p.a.OK(t, "LockOutPeople", ada.About(part...))
	}
	far := &apitest.UserTransfer{Here: p.a.Harness,
		There: apitest.NewHarnessOf(t, api.Limits{}, apitest.FarRegion, apitest.FarAccount)}
	far.Key = far.Here.Pin(t, far.There)
	far.CarryWorkload(t, ada, "10000 more")
	p.pair()
	p.requireReady()
	if got := countLockOuts(t, p.b.Harness, ada); got != total {
		t.Errorf("the partner has %d lock-outs, want %d", got, total)
	}
	p.a.restore(backup, true)
	if got := countLockOuts(t, p.a.Harness, ada); got != total {
		t.Errorf("the restored region has %d lock-outs, want %d", got, total)
	}
	p.b.rejoin()
	p.requireReady()
	for _, h := range []*apitest.Harness{p.a.Harness, p.b.Harness, far.There} {
		if got := countLockOuts(t, h, ada); got != total {
			t.Errorf("%s has %d lock-outs, want %d", h.ID, got, total)
		}
		ada.In(h).Exchange(t, apitest.ExchangeDenied, ada.Token(t))
		ada.In(h).AsPerson("grace", "grace@example.com", "admins").NewSession(t)
	}
}

func TestLimitsOfLockOuts(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	ada := r.NewPerson(t)
	longest := strings.Repeat("s", workload.MaxSubjectBytes)
	most := slices.Repeat([]string{longest}, workload.MaxPeoplePerCall)
	r.OK(t, "LockOutPeople", ada.About(most...))

	// Rejected are: one name too many, too long a name, an empty name, a wildcard, a trailing space, and a line break.
	for _, names := range [][]string{append(most, "x"), {longest + "s"}, {""}, {"*@example.com"}, {"ada "}, {"a\nb"}} {
		r.Fails(t, protocol.CodeInvalidParameter, "LockOutPeople", ada.About(names...))
	}
	for _, action := range []string{"LockOutPeople", "UnlockPeople", "ListLockOuts", "ListCreatedCredentials"} {
		r.Fails(t, protocol.CodeEntityNotExistIssuer, action, apitest.With(ada.About("eve"), "Issuer", "absent"))
	}

	// Each Raft command carries the limit on the number of people who are banned from signing in. Lower that limit. One
	// person is banned so far. Banning the same person again does not add to the count, even if the name differs in
	// case.
	limit := uint64(2)
	r.Proposing = func(c *storepb.Command) { c.GetSetLockOuts().Limit = limit }
	r.Fails(t, protocol.CodeRejectedLimitExceeded, "LockOutPeople", ada.About("second", "third"))
	r.OK(t, "LockOutPeople", ada.About("second", "SECOND", longest))
	limit = 1
	r.OK(t, "LockOutPeople", ada.About("second"))
}

// Ada, who has signed in through OIDC, creates an access key and a trust rule (which lets OIDC tokens sign in as a
// user). That access key then creates a second one. In both regions, ListCreatedCredentials must list all three for
// Ada. It must not list the access key that Grace has created.
func TestCreatedCredentialsAreListedInBothRegions(t *testing.T) {
	p := newPairedWorld(t, 0)
	ada := p.a.NewPerson(t)
	p.a.OK(t, "SetUserGrant", ada.Grant("administer", "true"))
	session := ada.NewSession(t)
	app := p.a.NewUser(t)
	first := session.OK(t, "CreateAccessKey", ada.Named())
	second := p.a.SigningWith(first, ada.User).OK(t, "CreateAccessKey", app.Named())
	session.OK(t, "AddUserTrust", ada.Requiring(`["groups=friends"]`, "UserName", app.User))
	ada.AsPerson("grace", "grace@example.com", "admins").NewSession(t).OK(t, "CreateAccessKey", ada.Named())
	// The list also has the rule that AddUserTrust created. That entry has an empty access key id.
	want := []string{"", first.Text("AccessKey.AccessKeyId"), second.Text("AccessKey.AccessKeyId")}
	slices.Sort(want)
	for _, r := range p.regions() {
		for _, person := range []string{apitest.AdaSubject, strings.ToLower(apitest.AdaEmail)} {
			listed := r.OK(t, "ListCreatedCredentials", ada.About(person))
			apitest.Says(t, listed, `"Trust":"* with groups=friends"`, `"CreatedBy":"`+apitest.AdaEmail)
			got := listed.List("Credentials", "Credential", "AccessKeyId")
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("%s lists %q for %s, want %q", r.ID, got, person, want)
			}
		}
	}
}

// Ada is locked out (banned from signing in) after a backup. A restore of that backup reapplies the ban from the
// revocation list, a file that records what was revoked since. The restored region must also include the ban in the
// next such list that it writes.
func TestRestoredLockOutsEnterTheNextList(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	ada := r.NewPerson(t)
	backup := r.backUp()
	r.OK(t, "LockOutPeople", ada.About(apitest.AdaEmail))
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
		ada := p.a.NewPerson(t)
		stolenToken := ada.Token(t)
		stolenSession := ada.NewSession(t)
		backup := p.a.backUp()
		p.setCut(true)
		p.b.takeOver()
		p.a.OK(t, "LockOutPeople", ada.About(apitest.AdaEmail))
		p.a.OK(t, "UnlockPeople", ada.About(apitest.AdaEmail))
		if isRestored {
			p.a.restore(backup, true)
		}
		p.setCut(false)
		p.b.rejoin()
		p.requireReady()
		p.advance(2 * time.Second)
		for _, r := range p.regions() {
			stolenSession.SigningIn(r.Harness).WantSession(t, apitest.SessionEnded)
			ada.In(r.Harness).Exchange(t, apitest.ExchangeDenied, stolenToken)
			ada.In(r.Harness).NewSession(t)
		}
	}
}

// Region a is restored from a backup that predates its pairing, so it does not know which features its partner
// supports. It must still be able to ban a person from signing in (LockOutPeople). The ban must reach the partner once
// region a has returned to the pair.
func TestLockOutNeedsNoReportOfThePartnersLevel(t *testing.T) {
	p := newPairWorld(t, 1, 0)
	ada := p.a.NewPerson(t)
	backup := p.a.backUp()
	p.pair()
	p.requireReady()
	p.a.restore(backup, true)
	p.a.OK(t, "LockOutPeople", ada.About(apitest.AdaEmail))
	p.b.rejoin()
	p.requireReady()
	ada.In(p.b.Harness).Exchange(t, apitest.ExchangeDenied, ada.Token(t))
}
