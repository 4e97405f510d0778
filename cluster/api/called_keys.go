package api

import (
	"context"
	"errors"
	"sync"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// calledKeys remembers, in memory only, the keys that are still called although they are pending deletion or deleted.
type calledKeys struct {
	mu   sync.Mutex
	keys map[crypto.KeyID]rejectedCalls // protocol.MaxCalledKeys at most
}

// rejectedCalls counts the calls that one deletion of a key has caused to fail.
type rejectedCalls struct {
	key   *store.Key // as of the last call
	count int64
	last  time.Time
}

func (r rejectedCalls) hasExpired(now time.Time) bool {
	return now.Sub(r.last) >= protocol.CalledKeyWindow
}

// appliesTo reports whether the calls are recent, and the key has not been undeleted since. A key that is deleted anew
// stays pending for longer than the calls are remembered. k is nil if the key has been purged.
func (r rejectedCalls) appliesTo(k *store.Key, now time.Time) bool {
	if k == nil || r.hasExpired(now) {
		return false
	}
	return k.State == store.Deleted || k.State == store.PendingDeletion && k.StateChanged.Equal(r.key.StateChanged)
}

// add counts rejected calls of a key.
func (c *calledKeys) add(k *store.Key, calls int, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keys == nil {
		c.keys = map[crypto.KeyID]rejectedCalls{}
	}
	r := c.keys[k.ID]
	if !r.appliesTo(k, now) {
		r.count = 0
	}
	c.keys[k.ID] = rejectedCalls{key: k, count: r.count + int64(calls), last: now}
	if len(c.keys) <= protocol.MaxCalledKeys {
		return
	}
	evicted := k // an expired key, or else the one that is purged last
	for _, other := range c.keys {
		if other.hasExpired(now) {
			evicted = other.key
			break
		}
		if other.key.PurgeAt().After(evicted.PurgeAt()) {
			evicted = other.key
		}
	}
	delete(c.keys, evicted.ID)
}

// CalledKeys returns the keys that are pending deletion or deleted, and for which this node has recently rejected a
// permitted caller's cryptographic call. It needs no leader.
func (s *Server) CalledKeys() (keys []protocol.CalledKey) {
	c := &s.called
	c.mu.Lock() // before the view is opened, which must not be older than that of any counted call
	defer c.mu.Unlock()
	if len(c.keys) == 0 {
		return nil
	}
	now := s.cfg.Now()
	// If the state cannot be read, each key is reported as its last call saw it. The node's status shows the failure.
	_ = s.cfg.Backend.ReadWith(context.Background(), node.ReadOptions{Stale: true}, func(v *store.View) error {
		return c.refresh(v, now)
	})
	for _, r := range c.keys {
		if !r.hasExpired(now) {
			keys = append(keys, r.describe(s.cfg.RegionID))
		}
	}
	return keys
}

// refresh updates the remembered keys from the state, and forgets the calls that no longer apply. c.mu must be held.
func (c *calledKeys) refresh(v *store.View, now time.Time) error {
	for id, r := range c.keys {
		k, err := v.Key(id)
		if errors.Is(err, store.ErrKeyNotFound) {
			k, err = v.DeletedKey(id)
		}
		switch {
		case err != nil:
			return err
		case r.appliesTo(k, now):
			r.key = k
			c.keys[id] = r
		default:
			delete(c.keys, id)
		}
	}
	return nil
}

func (r rejectedCalls) describe(region string) protocol.CalledKey {
	called := protocol.CalledKey{
		KeyID:    r.key.ID.String(),
		Region:   region,
		Calls:    r.count,
		LastCall: r.last.UTC().Truncate(time.Second),
		PurgeAt:  r.key.PurgeAt().UTC().Truncate(time.Second),
		Deleted:  r.key.State == store.Deleted,
	}
	switch copies := r.key.Replication; {
	case copies == nil || !replica.IsShared(copies, region):
	case copies.GetOrder().GetKind() != storepb.Order_DELETE:
		called.Scope = protocol.DeletedHere
	case r.key.Pairing.IsPaired() && len(copies.Regions) <= 2:
		called.Scope = protocol.DeletedInPair
		called.PrimaryRegion = copies.PrimaryRegion
	default:
		called.Scope = protocol.DeletedEverywhere
		called.PrimaryRegion = copies.PrimaryRegion
	}
	return called
}
