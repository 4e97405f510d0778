package audit

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
)

// Any client can cause rejections, and they must not evict the records of other callers. So a node records a burst of
// them, then a few per second, and only counts the rest.
const (
	SampleBurst    = 100
	SampleRate     = 10 // per second, for all unauthenticated requests together
	UserSampleRate = 1  // per second, for the minor requests of each user
)

// sampler decides which requests get a record, and counts the others. The caller "" stands for all unauthenticated
// requests.
type sampler struct {
	unauthenticated *rate.Limiter
	userBurst       int

	mu     sync.Mutex
	users  map[string]*rate.Limiter
	counts map[string]map[string]uint64 // by caller and outcome
}

func newSampler(unauthenticated *rate.Limiter, userBurst int) *sampler {
	return &sampler{
		unauthenticated: unauthenticated,
		userBurst:       userBurst,
		users:           map[string]*rate.Limiter{},
		counts:          map[string]map[string]uint64{},
	}
}

// allow reports whether the caller's request gets a record of its own and, if so, charges it to the caller's rate
// limit.
func (s *sampler) allow(who string, now time.Time) bool {
	if who == "" {
		return s.unauthenticated.AllowN(now, 1)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users[who] == nil {
		s.users[who] = rate.NewLimiter(UserSampleRate, s.userBurst)
	}
	return s.users[who].AllowN(now, 1)
}

// count counts n requests, or items of a batch, that got no record.
func (s *sampler) count(who, outcome string, n uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counts[who] == nil {
		s.counts[who] = map[string]uint64{}
	}
	s.counts[who][outcome] += n
}

// takeCounts returns the counts since the last call, and forgets the limiters that have refilled.
func (s *sampler) takeCounts(now time.Time) map[string]map[string]uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.users, func(_ string, l *rate.Limiter) bool { return l.TokensAt(now) >= float64(s.userBurst) })
	counts := s.counts
	s.counts = map[string]map[string]uint64{}
	return counts
}

// writeSampledCounts writes one record for each caller that has requests which were only counted. It resets the counts
// even if a write fails.
func (r *Recorder) writeSampledCounts() (err error) {
	counts := r.sampler.takeCounts(r.now())
	for _, who := range slices.Sorted(maps.Keys(counts)) {
		m := append(auditlog.Fields{}.Event(auditsearch.EventRejections).Text("who", who).Name("counts"), '{')
		for _, outcome := range slices.Sorted(maps.Keys(counts[who])) {
			m = m.Number(outcome, counts[who][outcome])
		}
		err = errors.Join(err, r.log.WriteOrQueue(auditlog.Uses, append(m, '}')))
	}
	return err
}
