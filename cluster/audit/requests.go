package audit

import (
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"meridian/cluster/audit/trail"
)

// Of the refusals before authentication this many have lines: at once, and then each second.
const (
	SampleBurst = 100
	SampleRate  = 10
)

// Describe takes from a record what its line needs of the request, which may be wiped then.
func (r *Recorder) Describe(record *Record) {
	if r == nil {
		return
	}
	event := EventRequest
	if record.Begun() {
		event = EventEnded
	}
	record.describe(event, r.digestKey())
}

// Conclude returns when the line of a record that was described is written. After an error the answer must not leave.
func (r *Recorder) Conclude(record *Record, outcome string, took time.Duration) error {
	switch {
	case r == nil:
		return nil
	case record.Begun():
		if record.Unknown {
			r.doubt(record)
		}
		return r.trail.Owe(trail.Changes, record.conclude(outcome, took))
	case record.Lasting && outcome == OutcomeOK:
		return r.trail.Write(trail.Changes, record.conclude(outcome, took))
	case record.Who == "":
		// A stranger is refused either way, and can't be told more by a line that is missing.
		if !r.strangers.sample(r.now()) || r.trail.Write(trail.Uses, record.conclude(outcome, took)) != nil {
			r.strangers.count(outcome)
		}
		return nil
	}
	return r.trail.Write(trail.Uses, record.conclude(outcome, took))
}

// strangers are the refusals before authentication. Anybody can cause them, and must not push the lines of others out.
type strangers struct {
	limiter *rate.Limiter
	mu      sync.Mutex
	counts  map[string]uint64 // of those without a line, by code
}

func (s *strangers) sample(now time.Time) bool { return s.limiter.AllowN(now, 1) }

func (s *strangers) count(code string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.counts[code]++
}

// countStrangers writes what was counted since the last time.
func (r *Recorder) countStrangers() error {
	s := &r.strangers
	s.mu.Lock()
	counts := s.counts
	s.counts = map[string]uint64{}
	s.mu.Unlock()
	if len(counts) == 0 {
		return nil
	}
	m := append(trail.Members{}.Event(EventRefusals).Name("counts"), '{')
	for _, code := range slices.Sorted(maps.Keys(counts)) {
		m = m.Number(code, counts[code])
	}
	return r.trail.Owe(trail.Uses, append(m, '}'))
}
