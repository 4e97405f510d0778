package actions

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster"
	"meridian/cluster/access"
	"meridian/cluster/api/wire"
	"meridian/cluster/share"
	"meridian/crypto"
	"meridian/store"
)

// What actions answer is tested in package api, through a server.

// wrapping is a backend that has a keyring and nothing else.
type wrapping struct {
	*crypto.Keyring
	absent
}

type absent struct{ Backend }

func newTestService(tb testing.TB) *Service {
	keyring, err := crypto.GenerateKeyring()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(keyring.Close)
	return &Service{cfg: Config{Backend: wrapping{Keyring: keyring}, RegionID: "cn-test-1"}}
}

func (s *Service) testCall(action, caller string) *Call {
	c := s.NewCall(new(wire.Answer))
	c.Action, c.Identity = kmsByName[action], &access.Identity{AccessKeyID: caller, Principal: caller, Owner: share.Owner(caller)}
	return c
}

func TestScratchIsWiped(t *testing.T) {
	c := newTestService(t).testCall("Encrypt", "root")
	outgrown, last := append(c.Scratch(6), "secret"...), append(c.Scratch(wire.KeptBuffer), "secret"...)
	if c.Wipe(); strings.Trim(string(outgrown)+string(last), "\x00") != "" {
		t.Errorf("left: %q, %q", outgrown, last)
	}
}

func TestTagTokensHaveOneLength(t *testing.T) {
	c, lengths := newTestService(t).testCall("ListTagResources", "root"), map[int]bool{}
	for _, tagKey := range []string{"a", strings.Repeat("𠀀", maxTagKeyChars)} {
		token, err := c.newTagToken(store.TagPosition{TagKey: tagKey})
		if lengths[len(token)] = true; err != nil || len(lengths) != 1 {
			t.Errorf("lengths %v: %v", lengths, err)
		}
		if at, err := c.parseTagToken(token); err != nil || at.TagKey != tagKey {
			t.Errorf("%v, %v", at, err)
		}
	}
}

// Work that has waited runs in a goroutine that no server guards.
func TestPanicInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		counted := 0
		s := &Service{cfg: Config{Logger: slog.New(slog.NewTextHandler(&log, nil)), Panicked: func() { counted++ }}}
		one, c := &workQueue{Queue: share.Queue{Slots: 1, Places: 1, Patience: time.Hour}}, s.testCall("AsymmetricSign", "root")
		go one.Do(t.Context(), "other", func() { time.Sleep(time.Second) })
		synctest.Wait()
		err := c.runQueued(t.Context(), one, c.Owner(), func() error { panic("canary") })
		if !errors.Is(err, wire.Internal("")) || counted != 1 || strings.Contains(log.String(), "canary") || !strings.Contains(log.String(), "TestPanicInTurn") {
			t.Errorf("%v, counted %d, log %s", err, counted, &log)
		}
		if err := c.runQueued(t.Context(), one, c.Owner(), func() error { return nil }); err != nil {
			t.Errorf("afterwards: %v", err)
		}
	})
}

// behind never reaches an index that is asked for.
type behind struct{ Backend }

func (behind) ReadWith(context.Context, cluster.ReadOptions, func(*store.View) error) error {
	return cluster.ErrBehind
}

func TestWaitingForAnIndexTakesNoSlot(t *testing.T) {
	s := &Service{cfg: Config{Backend: behind{}}, asymmetric: new(workQueue)} // which refuse everybody
	for _, name := range []string{"ImportDataKeys", "TagDataKeys", "DescribeKeys"} {
		for index, want := range map[uint64]error{0: wire.Throttled("", 0), 1 << 60: cluster.ErrBehind} {
			c := s.testCall("", "root")
			c.Action, c.ReadOptions.MinIndex = meridianByName[name], index
			if err := c.Action.Handle(t.Context(), c); !errors.Is(err, want) {
				t.Errorf("%s from index %d: %v", name, index, err)
			}
		}
	}
}
