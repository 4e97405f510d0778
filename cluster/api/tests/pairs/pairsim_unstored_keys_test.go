package pairs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store/pair"
	"meridian/store/storepb"
)

const movedAlias = "alias/moved"

// aliasScene is a pair in which movedAlias names the scene's key.
type aliasScene struct{ *pairScene }

func newAliasScene(t *testing.T, maxChanges int) aliasScene {
	s := aliasScene{newPairScene(t, maxChanges)}
	s.a.OK(t, "CreateAlias", params{"AliasName": movedAlias, "KeyId": s.key.id})
	s.advance(time.Second)
	return s
}

func (r *simRegion) setDiskLow(isLow bool) {
	r.Proposing = func(c *storepb.Command) {
		r.ProposeErr = nil
		if isLow && len(c.GetSyncPair().GetReplicas().GetVersions()) > 0 {
			r.ProposeErr = &nodeerr.UnavailableError{Reason: "the disk is nearly full"}
		}
	}
}

func (s aliasScene) moveTo(key string) {
	s.a.OK(s.t, "UpdateAlias", params{"AliasName": movedAlias, "KeyId": key})
}

func (s aliasScene) moveToNewKey() string {
	key := s.a.createUntrackedKey(nil).id
	s.moveTo(key)
	return key
}

// useAlias returns the key with which region b encrypts for the alias, or else the error code.
func (s aliasScene) useAlias() string {
	r := s.b.Call(s.t, "Encrypt", params{"KeyId": movedAlias, "Plaintext": apitest.B64("text")})
	if r.Code != "" {
		return r.Code
	}
	return r.Text("KeyId")
}

func (s aliasScene) wantAlias(want string) {
	s.t.Helper()
	if got := s.useAlias(); got != want {
		s.t.Fatalf("the alias leads to %s in the partner, want %s", got, want)
	}
}

func TestPartnerWithALowDiskReceivesAnAccessKeyBesideANewKey(t *testing.T) {
	s := newPairScene(t, 0)
	s.b.setDiskLow(true)
	s.setCut(true)
	s.a.createUntrackedKey(nil)
	s.a.createAccessKey(s.user)
	s.accessKey = s.accessKeys[len(s.accessKeys)-1]
	s.setCut(false)
	s.wantProblem(s.b, "lacks key material")
	s.wantCode("", s.b)
}

func TestAliasStaysOnItsOldKeyUntilThePartnerStoresTheNewOne(t *testing.T) {
	causes := map[string]func(b *simRegion, isFull bool){
		"low disk": (*simRegion).setDiskLow,
		"limits.keys": func(b *simRegion, isFull bool) {
			var limits api.Limits
			if isFull {
				limits.Keys = 1
			}
			b.restart(limits)
		},
	}
	// Each step follows the move, and returns the key that the alias must name once the partner has space.
	steps := map[string]func(s aliasScene, next string) string{
		"nothing else": func(_ aliasScene, next string) string { return next },
		"second move":  func(s aliasScene, _ string) string { return s.moveToNewKey() },
		"move back": func(s aliasScene, _ string) string {
			s.moveTo(s.key.id)
			return s.key.id
		},
		"change of the old key after a restart": func(s aliasScene, next string) string {
			s.a.restart(api.Limits{})
			wantPending(s.t, s.a.setDescription(s.key, "new"), "")
			return next
		},
	}
	for cause, setFull := range causes {
		for name, step := range steps {
			for _, maxChanges := range []int{0, 1} {
				t.Run(fmt.Sprintf("%s, %s, page %d", cause, name, maxChanges), func(t *testing.T) {
					s := newAliasScene(t, maxChanges)
					setFull(s.b, true)
					want := step(s, s.moveToNewKey())
					s.wantAlias(s.key.id)
					s.settle()
					s.wantAlias(s.key.id)
					setFull(s.b, false)
					s.advance(replicate.CompareInterval)
					s.requireReady()
					s.wantAlias(want)
				})
			}
		}
	}
}

func TestKeptAliasDelaysNoRevocation(t *testing.T) {
	s := newAliasScene(t, 0)
	s.b.setDiskLow(true)
	s.moveToNewKey()
	if got := fmt.Sprintf("%#v", s.b.status().MissingHere.Examples); !strings.Contains(got, "a moved alias") {
		t.Errorf("status reports %s, want the kept alias", got)
	}
	wantPending(t, s.a.disableKey(s.key), "")
	s.wantAlias(protocol.CodeRejectedDisabled)
	wantPending(t, s.a.deleteKey(s.key), "")
	s.wantAlias(protocol.CodeRejectedPendingDeletion)
}

func TestKeptAliasHidesNoLackOfMaterial(t *testing.T) {
	s := newAliasScene(t, 0)
	s.b.setDiskLow(true)
	s.moveToNewKey()
	s.setCut(true)
	s.a.rotate(s.key)
	s.setCut(false)
	wantPending(t, s.a.setDescription(s.key, "new"), apitest.RegionB)
	s.wantAlias(s.key.id)
}

func TestDeletedAliasIsNotKept(t *testing.T) {
	remove := func(s aliasScene) { s.a.OK(s.t, "DeleteAlias", params{"AliasName": movedAlias}) }
	for name, change := range map[string]func(aliasScene){
		"after a move": func(s aliasScene) {
			s.moveToNewKey()
			remove(s)
		},
		"created again during a cut": func(s aliasScene) {
			s.setCut(true)
			remove(s)
			s.a.NewKeyWithAlias(s.t, movedAlias, nil)
			s.setCut(false)
		},
		"behind pages of keys that cannot be stored": func(s aliasScene) {
			// Problems are sorted by key id. With one change in a request, one lower id is enough.
			for s.moveToNewKey() > s.key.id {
			}
			remove(s)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newAliasScene(t, 1)
			for s.key.id < "4" { // so that a lower id is likely
				s.key = s.a.createKey(false)
				s.moveTo(s.key.id)
			}
			s.advance(time.Second)
			s.b.setDiskLow(true)
			change(s)
			s.settle()
			s.wantAlias(protocol.CodeForbiddenAliasNotFound)
		})
	}
}

// The survivor, region b, has the alias on a local key. That key is never sent, so the returning region must drop its
// own alias of that name instead of keeping it.
func TestRejoinKeepsNoAliasForALocalKey(t *testing.T) {
	s := newPairScene(t, 0)
	local := s.b.createUntrackedKey(params{"Local": "true"})
	s.b.OK(t, "CreateAlias", params{"AliasName": movedAlias, "KeyId": local.id})
	s.a.OK(t, "CreateAlias", params{"AliasName": movedAlias, "KeyId": s.key.id})
	s.setCut(true)
	s.b.takeOver()
	s.setCut(false)
	s.b.rejoin()
	s.requireReady()
	if got := s.a.Call(t, "DescribeKey", params{"KeyId": movedAlias}).Code; got != protocol.CodeForbiddenAliasNotFound {
		t.Errorf("the returning region responds to the alias with the code %q, want none found", got)
	}
}

// The partner stores the new key with the first request. The old key's change comes before or after it, in the same
// request or another.
func TestAliasWorksThroughoutABacklog(t *testing.T) {
	for _, maxChanges := range []int{0, 1} {
		for _, last := range []string{"old key", "new key", "rotation"} {
			t.Run(fmt.Sprintf("page %d, %s last", maxChanges, last), func(t *testing.T) {
				s := newAliasScene(t, maxChanges)
				s.setCut(true)
				next := s.moveToNewKey()
				switch last {
				case "old key":
					s.a.setDescription(s.key, "new")
				case "new key":
					s.a.setDescription(&simKey{id: next}, "new")
				default:
					s.a.rotate(s.key)
				}
				s.setCut(false)
				s.meanwhile = func() {
					if got := s.useAlias(); got != s.key.id && got != next {
						t.Errorf("the alias leads to %s, want the old or the new key", got)
					}
				}
				s.requireReady()
				s.wantAlias(next)
			})
		}
	}
}

func TestAliasMovesWithTheRequestThatBringsItsNewKeyFirst(t *testing.T) {
	s := newAliasScene(t, 0)
	s.setCut(true)
	next := s.moveToNewKey()
	s.setCut(false)
	s.advance(time.Second)
	s.a.setDescription(s.key, "new")
	s.wantAlias(next)
}

// Two nodes send at the same time, so a request that keeps the alias on its old key can be applied after the one that
// has moved it. The test edits a command to that effect.
func TestAliasThatALateRequestHasTakenBackMovesAgain(t *testing.T) {
	s := newAliasScene(t, 0)
	next := s.moveToNewKey()
	s.settle()
	s.b.Proposing = func(c *storepb.Command) {
		s.b.Proposing = nil
		c.GetSyncPair().Replicas.Keys[0].Aliases = []*storepb.SharedAlias{{Name: movedAlias,
			MovedMs: s.a.Now().UnixMilli()}}
		c.GetSyncPair().Request.Changes[0].Problem = storepb.PairProblem_ALIAS_TAKEN
	}
	s.a.setDescription(s.key, "new")
	s.wantAlias(s.key.id)
	s.requireReady()
	s.wantAlias(next)
}

func TestMoveBetweenStoredKeysLeavesNoProblem(t *testing.T) {
	s := newAliasScene(t, 0)
	next := s.moveToNewKey()
	s.wantAlias(next)
	if got := s.b.status().MissingHere.Examples; len(got) > 0 {
		t.Errorf("status reports %#v, want nothing", got)
	}
}

func TestOneRequestKeepsALimitedNumberOfAliases(t *testing.T) {
	s := newAliasScene(t, 0)
	s.b.setDiskLow(true)
	next := s.moveToNewKey()
	for i := range pair.MaxChanges {
		s.a.OK(t, "CreateAlias", params{"AliasName": fmt.Sprint("alias/", i), "KeyId": s.key.id})
	}
	s.setCut(true)
	for i := range pair.MaxChanges {
		s.a.OK(t, "UpdateAlias", params{"AliasName": fmt.Sprint("alias/", i), "KeyId": next})
	}
	s.setCut(false)
	s.settle()
	got := s.b.OK(t, "ListAliasesByKeyId", params{"KeyId": s.key.id}).Body["TotalCount"]
	if fmt.Sprint(got) != fmt.Sprint(pair.MaxChanges) {
		t.Errorf("the old key has %v aliases in the partner, want %d", got, pair.MaxChanges)
	}
}

// The link fails again when only the disable of the alias's old key has arrived, ahead of a backlog.
func TestAliasOfADisabledKeyIsUnavailableWhileCatchingUp(t *testing.T) {
	const unavailable = protocol.CodeServiceUnavailableTemporary
	s := newAliasScene(t, 1)
	s.b.OK(t, "DisableKey", params{"KeyId": s.b.NewKeyWithAlias(t, "alias/own", nil)})
	s.a.NewKeyWithAlias(t, "alias/enabled", nil)
	s.setCut(true)
	s.a.createUntrackedKey(nil)
	next := s.moveToNewKey()
	s.a.disableKey(s.key)
	s.setCut(false)
	s.meanwhile = func() { s.isCut = s.b.pairRecord().CatchingUp }
	s.settle()

	s.wantAlias(unavailable)
	s.b.Fails(t, unavailable, "GenerateDataKey", params{"KeyId": s.a.ARN(movedAlias)})
	items := apitest.JSONArray(t, params{"KeyId": s.key.id}, params{"KeyId": movedAlias})
	s.b.Fails(t, unavailable, "BatchGenerateDataKey", params{"Items": items})
	if r := callAWSFor(t, s.b.Harness, apitest.RegionB, "Encrypt",
		apitest.Fields{"KeyId": movedAlias, "Plaintext": apitest.B64("text")}); r.Status != 503 {
		t.Errorf("the AWS API responds %d %s, want 503", r.Status, r.Raw)
	}
	s.b.Fails(t, protocol.CodeRejectedDisabled, "GenerateDataKey", params{"KeyId": s.key.id})
	s.b.Fails(t, protocol.CodeRejectedDisabled, "GenerateDataKey", params{"KeyId": "alias/own"})
	s.b.OK(t, "GenerateDataKey", params{"KeyId": "alias/enabled"})
	s.b.OK(t, "DescribeKey", params{"KeyId": movedAlias})

	s.meanwhile = nil
	s.setCut(false)
	s.requireReady()
	s.wantAlias(next)
}
