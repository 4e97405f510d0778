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
type Stamps struct {
	now  func() time.Time
	boot func() lease.Instant

	mu       sync.Mutex
	last     int64     // Unix milliseconds
	followed bool      // the two below are known
	wall     time.Time // where the wall clock was last followed to
	at       lease.Instant
}

func NewStamps(now func() time.Time, boot func() lease.Instant) *Stamps {
	return &Stamps{now: now, boot: boot}
}

// follow takes a reading of the wall clock, of a moment ago, for right.
func (s *Stamps) follow(wall time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wall, s.at, s.followed = wall.Round(0), s.boot(), true
}

// time is the wall clock's, unless that has leapt.
func (s *Stamps) time() time.Time {
	wall := s.now().Round(0)
	at := s.boot()
	if s.followed {
		if paced := s.wall.Add(at - s.at); wall.Sub(paced) > ClockTolerance {
			return paced
		}
	}
	s.wall = wall
	s.at = at
	s.followed = true
	return wall
}

// Raise makes sure that later stamps are not below t.
func (s *Stamps) Raise(t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !t.IsZero() {
		s.last = max(s.last, t.UnixMilli())
	}
}

// Next returns the next stamp. The clock may have been ahead from the start: where limit lowers its time, that of the majority is
// followed instead.
func (s *Stamps) Next(limit func(unixMs int64) (int64, error)) (int64, error) {
	s.mu.Lock()
	wanted := s.time().UnixMilli()
	s.mu.Unlock()
	stamp, err := limit(wanted)
	if err != nil {
		return 0, err
	}
	if stamp < wanted {
		stamp -= stampLead.Milliseconds()
		s.follow(time.UnixMilli(stamp))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = max(s.last, stamp)
	return s.last, nil
}

// stampField is the number of a command's stamp in its message.
const stampField = protowire.Number(3)

// Stamped returns a copy of an encoded command with its stamp. In a message the
// last value of a field counts, so a stamp from elsewhere has no effect.
func Stamped(command []byte, unixMs int64) []byte {
	const most = 11 // bytes of the field
	out := append(make([]byte, 0, len(command)+most), command...)
	out = protowire.AppendTag(out, stampField, protowire.VarintType)
	return protowire.AppendVarint(out, uint64(unixMs))
}

// stampOf reads the stamp of an encoded command, and no more of it. What is malformed is never applied.
func stampOf(command []byte) (unixMs int64) {
	for {
		number, kind, size := protowire.ConsumeField(command)
		if size < 0 {
			return unixMs
		}
		if number == stampField && kind == protowire.VarintType {
			_, _, tag := protowire.ConsumeTag(command)
			value, _ := protowire.ConsumeVarint(command[tag:])
			unixMs = int64(value)
		}
		command = command[size:]
	}
}

// Last returns the highest timestamp assigned so far, in Unix milliseconds.
func (s *Stamps) Last() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}
