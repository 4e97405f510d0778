package clockguard

import (
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"meridian/cluster/internal/lease"
)

// stamps gives commands their time: the leader's wall clock, never lower than a
// stamp before it, whatever the clock does. Commands enter the log in the order
// of their stamps, because one goroutine stamps them and gives them to Raft.
//
// A stamp cannot be taken back, and what the state keeps for a time it forgets by
// stamps: nonces of writes, for one. So a wall clock that leaps forward is not
// followed before a quorum's clocks agree with it; until then time goes on at the
// pace of the boot clock.
type Clock struct {
	now  func() time.Time
	boot func() lease.Instant

	mu         sync.Mutex
	last       int64     // Unix milliseconds
	anchored   bool      // the two below are known
	anchorWall time.Time // where the wall clock was last followed to
	anchorBoot lease.Instant
}

func NewClock(now func() time.Time, boot func() lease.Instant) *Clock {
	return &Clock{now: now, boot: boot}
}

// anchor takes a reading of the wall clock, of a moment ago, for right.
func (s *Clock) anchor(wall time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.anchorWall, s.anchorBoot, s.anchored = wall.Round(0), s.boot(), true
}

// wallTime is the wall clock's, unless that has leapt.
func (s *Clock) wallTime() time.Time {
	wall := s.now().Round(0)
	at := s.boot()
	if s.anchored {
		if paced := s.anchorWall.Add(at - s.anchorBoot); wall.Sub(paced) > Tolerance {
			return paced
		}
	}
	s.anchorWall = wall
	s.anchorBoot = at
	s.anchored = true
	return wall
}

// Raise makes sure that later stamps are not below t.
func (s *Clock) Raise(t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !t.IsZero() {
		s.last = max(s.last, t.UnixMilli())
	}
}

// Next returns the next stamp. The clock may have been ahead from the start: where limit lowers its time, that of the majority is
// followed instead.
func (s *Clock) Next(limit func(unixMs int64) (int64, error)) (int64, error) {
	s.mu.Lock()
	wanted := s.wallTime().UnixMilli()
	s.mu.Unlock()
	timestamp, err := limit(wanted)
	if err != nil {
		return 0, err
	}
	if timestamp < wanted {
		timestamp -= maxLead.Milliseconds()
		s.anchor(time.UnixMilli(timestamp))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = max(s.last, timestamp)
	return s.last, nil
}

// timestampField is the number of a command's stamp in its message.
const timestampField = protowire.Number(3)

// WithTimestamp returns a copy of an encoded command with its stamp. In a message the
// last value of a field counts, so a stamp from elsewhere has no effect.
func WithTimestamp(command []byte, unixMs int64) []byte {
	const maxFieldSize = 11 // bytes of the field
	out := append(make([]byte, 0, len(command)+maxFieldSize), command...)
	out = protowire.AppendTag(out, timestampField, protowire.VarintType)
	return protowire.AppendVarint(out, uint64(unixMs))
}

// readTimestamp reads the stamp of an encoded command, and no more of it. What is malformed is never applied.
func readTimestamp(command []byte) (unixMs int64) {
	for {
		number, kind, size := protowire.ConsumeField(command)
		if size < 0 {
			return unixMs
		}
		if number == timestampField && kind == protowire.VarintType {
			_, _, tag := protowire.ConsumeTag(command)
			value, _ := protowire.ConsumeVarint(command[tag:])
			unixMs = int64(value)
		}
		command = command[size:]
	}
}

// Last returns the highest timestamp assigned so far, in Unix milliseconds.
func (s *Clock) Last() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}
