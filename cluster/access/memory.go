package access

import (
	"context"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"meridian/crypto"
	"meridian/store/policy"
)

// RefusalsKept is how many a node remembers.
const RefusalsKept = 10_000

// Memory is what a node has seen of known access keys.
type Memory struct {
	since time.Time
	used  sync.Map // access key id to *atomic.Int64, Unix seconds

	mu       sync.Mutex
	refusals [RefusalsKept]*Refusal
	next     int
}

// Refusal is a request that was refused, without its parameters.
type Refusal struct {
	RequestID, AccessKeyID, Principal string
	Action, Code, Source              string
	Time                              time.Time
	Dated                             time.Time // by the caller's clock; zero: unreadable
	Denial                            *Denial   // if a permission was missing
}

// Denial is a permission that was missing.
type Denial struct {
	Action, Resource string
	Key              crypto.KeyID // that it was judged for, if any
	RootOnly         bool
	policy.Reason
}

// NewMemory makes one that begins now.
func NewMemory(now time.Time) *Memory { return &Memory{since: now} }

// Used notes that an access key has signed a request.
func (m *Memory) Used(accessKeyID string, now time.Time) {
	found, ok := m.used.Load(accessKeyID)
	if !ok {
		found, _ = m.used.LoadOrStore(accessKeyID, new(atomic.Int64))
	}
	if last := found.(*atomic.Int64); last.Load() != now.Unix() {
		last.Store(now.Unix())
	}
}

// LastUsed returns when it last has; zero if never.
func (m *Memory) LastUsed(accessKeyID string) time.Time {
	var last int64
	if found, ok := m.used.Load(accessKeyID); ok {
		last = found.(*atomic.Int64).Load()
	}
	if last == 0 {
		return time.Time{}
	}
	return time.Unix(last, 0).UTC()
}

// Refused keeps a refusal in place of the oldest.
func (m *Memory) Refused(r *Refusal) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refusals[m.next], m.next = r, (m.next+1)%RefusalsKept
}

func (m *Memory) refusal(requestID string) *Refusal {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range &m.refusals {
		if r != nil && r.RequestID == requestID {
			return r
		}
	}
	return nil
}

// Topic is that of a Memory among those of its node. It has no name, for it was the first.
const Topic = ""

// Question is what nodes ask each other's memory, as JSON: one of both.
type Question struct{ RequestID, AccessKeyID string }

// Answer is what a memory has on a question.
type Answer struct {
	Refusal         *Refusal
	LastUsed, Since time.Time // uses before Since are not known
}

// Answer is a cluster.Memory.
func (m *Memory) Answer(_ context.Context, question []byte) ([]byte, error) {
	var q Question
	if err := json.Unmarshal(question, &q); err != nil {
		return nil, err
	}
	return json.Marshal(Answer{m.refusal(q.RequestID), m.LastUsed(q.AccessKeyID), m.since})
}
