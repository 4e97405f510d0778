package api

import (
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// maxMisdirectedGap is the longest pause within one series of misdirected changes.
const maxMisdirectedGap = 15 * time.Minute

// misdirectedChanges counts the changes that reach this region although only its partner accepts them, as when the name
// in front of the pair has moved.
type misdirectedChanges struct {
	total atomic.Uint64

	mu          sync.Mutex
	count       int // in the current series
	first, last time.Time
}

// isMisdirected reports whether a change has failed because it names the reachable partner, or has its home there.
func (s *Server) isMisdirected(e *wire.Error) bool {
	hasOtherHome := e.Code == protocol.CodeRejectedReplication && e.Details.HomeRegion != ""
	if !hasOtherHome && e.Details.Reason != protocol.ReasonWriteForPartner {
		return false
	}
	pair := s.pair.get()
	return pair.GetState() == storepb.Pair_ACTIVE && pair.AwaySinceMs == 0
}

func (m *misdirectedChanges) add(now time.Time) {
	m.total.Add(1)
	m.mu.Lock()
	defer m.mu.Unlock()
	if now.Sub(m.last) > maxMisdirectedGap {
		m.count = 0
		m.first = now
	}
	m.count++
	m.last = now
}

// MisdirectedChanges describes the current series of misdirected changes, if there is one.
func (s *Server) MisdirectedChanges() protocol.MisdirectedChanges {
	m := &s.misdirected
	m.mu.Lock()
	defer m.mu.Unlock()
	now := s.cfg.Now()
	if now.Sub(m.last) > maxMisdirectedGap {
		return protocol.MisdirectedChanges{}
	}
	return protocol.MisdirectedChanges{Count: m.count, FirstAge: now.Sub(m.first), LastAge: now.Sub(m.last)}
}
