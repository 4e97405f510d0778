package pairs_test

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store"
	"meridian/store/storetest/memdir"
)

// newLaggingScene returns two paired regions. Region a has just started, and has not yet received the disabling of
// s.key. It also returns the log of that region's wait.
func newLaggingScene(t *testing.T) (*pairScene, *strings.Builder) {
	s := newPairScene(t, 0)
	s.setCut(true)
	s.b.disableKey(s.key)
	s.setCut(false)
	s.keys = nil // the invariants would call Encrypt, which blocks for a second during the wait
	return s, s.a.boot()
}

// rollBack replaces the region's state with an earlier copy. Unlike a restore, that leaves no trace in the state.
func (r *simRegion) rollBack(to simBackup) {
	w := r.w
	state, err := store.Open(store.Config{Path: filepath.Join(memdir.New(w.t), "state.db")})
	w.must(err)
	w.t.Cleanup(func() { w.must(state.Close()) })
	w.must(state.Restore(bytes.NewReader(to.state)))
	r.Store = state
	r.restart(api.Limits{})
}

// newRolledBackScene returns two paired regions. Region a has lost the disabling of s.key, which it had confirmed, and
// has just started. It also returns the log of that region's wait.
func newRolledBackScene(t *testing.T) (*pairScene, *strings.Builder) {
	s := newPairScene(t, 0)
	s.keys = nil // a rollback breaks the invariants about keys
	before := s.a.backUp()
	s.b.disableKey(s.key)
	s.advance(replicate.CheckInterval)
	s.b.stepPair()
	s.a.rollBack(before)
	return s, s.a.boot()
}

// wantGiveUp requires that the log has exactly one line, which reports giving up and contains the texts.
func wantGiveUp(t *testing.T, log *strings.Builder, texts ...string) {
	t.Helper()
	if got := strings.Count(log.String(), "\n"); got != 1 {
		t.Errorf("the log has %d lines, want 1:\n%s", got, log)
	}
	for _, text := range append(texts, "level=WARN", "event=partner_wait_abandoned") {
		if !strings.Contains(log.String(), text) {
			t.Errorf("the log lacks %q:\n%s", text, log)
		}
	}
}

func wantEmptyLog(t *testing.T, log *strings.Builder) {
	t.Helper()
	if log.Len() > 0 {
		t.Errorf("the log has %q, want nothing", log)
	}
}

// profileOf returns what a node tells the other nodes about its wait.
func profileOf(w *replicate.StartupWait) []replicate.NodeProfile {
	var node replicate.NodeProfile
	node.Waiting, node.ServesFrom = w.Describe()
	return []replicate.NodeProfile{node}
}

func TestStartedRegionGivesUpAfterFiveSecondsWithoutAResponse(t *testing.T) {
	// wantFiveSeconds cuts the link, and requires that the region gives up exactly five seconds later.
	wantFiveSeconds := func(t *testing.T, s *pairScene, log *strings.Builder) {
		t.Helper()
		s.setCut(true)
		s.a.askPartner(true)
		s.advance(replicate.ReplyTimeout - time.Millisecond)
		s.a.askPartner(true)
		s.advance(time.Millisecond)
		s.a.askPartner(false)
		s.a.askPartner(false)
		wantGiveUp(t, log, s.b.ID+" has not responded for 5s", "connection refused")
	}
	t.Run("from the first request", func(t *testing.T) {
		s, log := newLaggingScene(t)
		s.advance(time.Hour)
		wantFiveSeconds(t, s, log)
	})
	t.Run("a response restarts the time", func(t *testing.T) {
		s, log := newLaggingScene(t)
		s.setCut(true)
		s.a.askPartner(true)
		s.advance(replicate.ReplyTimeout)
		s.setCut(false)
		s.a.askPartner(true)
		wantFiveSeconds(t, s, log)
	})
	t.Run("an outage of this region restarts the time", func(t *testing.T) {
		s, log := newLaggingScene(t)
		s.setCut(true)
		s.a.askPartner(true)
		s.a.NoLease = true
		s.advance(replicate.ReplyTimeout)
		if err := s.a.startup().AskPartner(t.Context(), true); !errors.Is(err, node.ErrUnavailable) {
			t.Errorf("got the error %v, want ErrUnavailable", err)
		}
		s.a.NoLease = false
		wantFiveSeconds(t, s, log)
	})
	t.Run("after a response that showed lost changes", func(t *testing.T) {
		s, log := newRolledBackScene(t)
		s.a.askPartner(true)
		wantFiveSeconds(t, s, log)
		wantGiveUp(t, log, "lost_changes=true")
	})
}

func TestStartedRegionLogsOnlyIfItGivesUp(t *testing.T) {
	t.Run("it catches up", func(t *testing.T) {
		s, log := newLaggingScene(t)
		s.a.startup().Limit(replicate.MaxStartupWait)
		s.a.askPartner(true)
		s.b.stepPair()
		s.a.askPartner(false)
		s.advance(replicate.MaxStartupWait)
		s.a.startup().Limit(replicate.MaxStartupWait)
		wantEmptyLog(t, log)
	})
	t.Run("the minute passes", func(t *testing.T) {
		s, log := newLaggingScene(t)
		s.a.askPartner(true)
		s.a.startup().Limit(0)
		wantGiveUp(t, log, "within a minute", "pending=1", "lost_changes=false")
	})
	t.Run("the partner has another generation", func(t *testing.T) {
		s, log := newLaggingScene(t)
		generation := s.nextGeneration()
		s.succeeds(s.b.changePair(protocol.ActionRejoinRegion, "Role", protocol.RoleReturning, "Generation", generation))
		s.a.askPartner(false)
		wantGiveUp(t, log, s.b.ID+" sends no changes")
	})
}

// The minute has begun, and nearly passed, when the partner's first response shows the loss.
func TestRegionThatHasLostChangesWaitsWithoutADeadline(t *testing.T) {
	s, log := newRolledBackScene(t)
	s.a.startup().Limit(time.Second)
	for range 3 {
		s.a.askPartner(true)
		s.advance(time.Hour)
		s.a.startup().Limit(replicate.MaxStartupWait)
	}
	// Neither a node that serves nor one whose time has run out ends the wait.
	s.a.startup().FollowNodes([]replicate.NodeProfile{{}, {Waiting: new(protocol.PairWait)}}, s.a.Index)
	s.a.wantWaiting(true)
	want := protocol.PairWait{Remaining: replicate.MaxStartupWait, LostChanges: true}
	if got := s.a.Server.PairStatus().Waiting; *got != want {
		t.Errorf("status reports the wait %+v, want %+v", got, want)
	}
	wantEmptyLog(t, log)
}

func TestCommandsEndTheWaitOfARegionThatHasLostChanges(t *testing.T) {
	for name, command := range map[string]func(*pairScene){
		"takeover": func(s *pairScene) { s.a.takeOver() },
		"unpair":   func(s *pairScene) { s.succeeds(s.a.changePair(protocol.ActionUnpairRegion)) },
		"rejoin": func(s *pairScene) {
			s.b.takeOver()
			s.b.rejoin()
			s.requireReady()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, log := newRolledBackScene(t)
			s.a.askPartner(true)
			command(s)
			s.a.askPartner(false)
			if !s.a.startup().IsOver() {
				t.Error("the wait continues, want it to be over")
			}
			wantEmptyLog(t, log)
		})
	}
}

func TestRegionThatHasLostItsTakeoverWaits(t *testing.T) {
	s := newPairScene(t, 0)
	s.keys = nil
	before := s.a.backUp()
	s.a.takeOver()
	s.a.stepPair()
	s.a.rollBack(before)
	s.a.boot()
	s.a.askPartner(true)
	s.a.startup().Limit(0)
	s.a.wantWaiting(true)
}

func TestPartnersLossDoesNotMakeARegionWait(t *testing.T) {
	s, _ := newRolledBackScene(t)
	log := s.b.boot()
	s.b.askPartner(false)
	wantEmptyLog(t, log)
}

// The leader cannot reach the partner, but the follower can. The leader must not give up, because the follower would
// then serve too. Once the partner responds to neither, they must not keep each other waiting.
func TestNodeThatCannotReachThePartnerWaitsWithTheOthers(t *testing.T) {
	for name, c := range map[string]struct {
		newScene func(*testing.T) (*pairScene, *strings.Builder)
		lasts    time.Duration
	}{
		"for a backlog": {newLaggingScene, replicate.MaxStartupWait / 2},
		"for a rejoin":  {newRolledBackScene, 2 * replicate.MaxStartupWait},
	} {
		t.Run(name, func(t *testing.T) {
			s, log := c.newScene(t)
			leader := s.a.startup()
			follower := *s.a.follower.Server.Parts().StartupWait
			for range c.lasts / replicate.ReplyTimeout {
				s.advance(replicate.ReplyTimeout)
				s.setCut(false)
				s.must(follower.AskPartner(t.Context(), true))
				leader.FollowNodes(profileOf(follower), s.a.Index)
				leader.Limit(replicate.MaxStartupWait)
				s.setCut(true)
				s.a.askPartner(true)
			}
			s.advance(replicate.ReplyTimeout)
			leader.FollowNodes(profileOf(follower), s.a.Index)
			s.a.askPartner(false)
			wantGiveUp(t, log, "has not responded")
		})
	}
}
