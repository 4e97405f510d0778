// Package logging provides the loggers of a node: [NewRateLimited] suppresses repeated messages, and [NewRaftLogger]
// adapts slog for hashicorp/raft.
package logging

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"
)

const (
	repeatInterval     = 30 * time.Second
	maxInfoRepeats     = 3   // INFO messages that pass per repeatInterval; WARN and above pass once
	maxTrackedMessages = 512 // the counts are reset when there are more distinct messages
)

// rateLimitHandler is the slog.Handler behind NewRateLimited.
type rateLimitHandler struct {
	slog.Handler
	limiter  *repeatLimiter
	attrsKey string // the part of a message's key that comes from WithAttrs
}

// repeatLimiter counts messages by key. Handlers derived by WithAttrs and WithGroup share it.
type repeatLimiter struct {
	now      func() time.Time
	stopping func() bool

	mu   sync.Mutex
	seen map[string]*repeatCount
}

// repeatCount counts the occurrences of one message in the interval that began at since.
type repeatCount struct {
	since              time.Time
	passed, suppressed int
}

// NewRateLimited returns a logger that writes to l and suppresses repeated messages, such as those that a peer that is
// down causes several times a second.
//
// Within 30 seconds the same message passes three times at INFO, and once at WARN or above. The first message of the
// next interval reports the number suppressed as "held_back". DEBUG messages are not limited. Two messages are the same
// if they have the same level, text, peer and error, ignoring digits in the error; other attributes do not count.
//
// now is the clock, usually time.Now. While stopping returns true, warnings and errors are lowered to DEBUG, because a
// shutdown causes them. stopping may be nil.
func NewRateLimited(l *slog.Logger, now func() time.Time, stopping func() bool) *slog.Logger {
	if stopping == nil {
		stopping = func() bool { return false }
	}
	return slog.New(&rateLimitHandler{
		Handler: l.Handler(),
		limiter: &repeatLimiter{now: now, stopping: stopping, seen: map[string]*repeatCount{}},
	})
}

// Handle passes r on unless the same message has been repeated too often; the next one that passes has the number of
// dropped records in held_back. Debug records are never limited. While the node is stopping, warnings and errors are
// lowered to debug level.
func (h *rateLimitHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level > slog.LevelInfo && h.limiter.stopping() {
		r.Level = slog.LevelDebug
		if !h.Enabled(ctx, r.Level) {
			return nil
		}
	}
	if r.Level < slog.LevelInfo {
		return h.Handler.Handle(ctx, r)
	}
	key := r.Level.String() + " " + r.Message + h.attrsKey
	r.Attrs(func(a slog.Attr) bool {
		key += attrKey(a)
		return true
	})
	allowed := maxInfoRepeats
	if r.Level > slog.LevelInfo {
		allowed = 1
	}
	suppressed, pass := h.limiter.allow(key, allowed)
	if !pass {
		return nil
	}
	if suppressed > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("held_back", suppressed))
	}
	return h.Handler.Handle(ctx, r)
}

func (h *rateLimitHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	next := &rateLimitHandler{Handler: h.Handler.WithAttrs(attrs), limiter: h.limiter, attrsKey: h.attrsKey}
	for _, a := range attrs {
		next.attrsKey += attrKey(a)
	}
	return next
}

func (h *rateLimitHandler) WithGroup(name string) slog.Handler {
	return &rateLimitHandler{Handler: h.Handler.WithGroup(name), limiter: h.limiter, attrsKey: h.attrsKey}
}

// attrKey returns the part of an attribute that distinguishes messages: the peer that the message is about, or the
// error without its digits, which are ports and times.
func attrKey(a slog.Attr) string {
	switch a.Key {
	case "peer", "server-id", "id", "from", "candidate", "target", "remote", "address":
		return " " + a.Value.String()
	case "error":
		return " " + strings.Map(func(c rune) rune {
			if c >= '0' && c <= '9' {
				return -1
			}
			return c
		}, a.Value.String())
	}
	return ""
}

// allow reports whether a message may be logged. At the start of a new interval it also returns how many messages with
// the same key were suppressed in the last one.
func (m *repeatLimiter) allow(key string, allowed int) (suppressed int, pass bool) {
	now := m.now()
	m.mu.Lock()
	defer m.mu.Unlock()
	count := m.seen[key]
	if count == nil {
		if len(m.seen) >= maxTrackedMessages {
			clear(m.seen)
		}
		count = &repeatCount{since: now}
		m.seen[key] = count
	}
	if now.Sub(count.since) >= repeatInterval {
		suppressed = count.suppressed
		*count = repeatCount{since: now}
	}
	if count.passed >= allowed {
		count.suppressed++
		return 0, false
	}
	count.passed++
	return suppressed, true
}
