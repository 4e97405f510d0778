package audit

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"meridian/cluster/audit/auditlog"
)

// Anyone can cause rejections, and they must not evict the lines of other callers. So a node records a burst of them,
// then a few per second, and only counts the rest.
const (
	SampleBurst    = 100
	SampleRate     = 10 // per second, for all unauthenticated requests together
	UserSampleRate = 1  // per second, for the minor requests of each user
)

// samples decides which requests get a line, and counts the others. The caller "" stands for all unauthenticated ones.
type samples struct {
	strangers *rate.Limiter
	userBurst int

	mu     sync.Mutex
	users  map[string]*rate.Limiter
	counts map[string]map[string]uint64 // by caller and outcome
}

func newSamples(strangers *rate.Limiter, userBurst int) *samples {
	return &samples{strangers: strangers, userBurst: userBurst, users: map[string]*rate.Limiter{}, counts: map[string]map[string]uint64{}}
}

func (s *samples) admit(who string, now time.Time) bool {
	if who == "" {
		return s.strangers.AllowN(now, 1)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users[who] == nil {
		s.users[who] = rate.NewLimiter(UserSampleRate, s.userBurst)
	}
	return s.users[who].AllowN(now, 1)
}

func (s *samples) count(who, outcome string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts[who] == nil {
		s.counts[who] = map[string]uint64{}
	}
	s.counts[who][outcome]++
}

// takeCounts returns the counts since the last call, and forgets the limiters that have refilled.
func (s *samples) takeCounts(now time.Time) map[string]map[string]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.users, func(_ string, l *rate.Limiter) bool { return l.TokensAt(now) >= float64(s.userBurst) })
	counts := s.counts
	s.counts = map[string]map[string]uint64{}
	return counts
}

// writeCounts writes one line for each caller with requests that were only counted.
func (r *Recorder) writeCounts() (err error) {
	counts := r.samples.takeCounts(r.now())
	for _, who := range slices.Sorted(maps.Keys(counts)) {
		m := append(auditlog.Members{}.Event(EventRefusals).Text("who", who).Name("counts"), '{')
		for _, outcome := range slices.Sorted(maps.Keys(counts[who])) {
			m = m.Number(outcome, counts[who][outcome])
		}
		err = errors.Join(err, r.trail.Owe(auditlog.Uses, append(m, '}')))
	}
	return err
}
