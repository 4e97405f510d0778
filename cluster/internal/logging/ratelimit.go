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
	maxInfoRepeats     = 3   // lines below WARN that may repeat within repeatInterval; of others one
	maxTrackedMessages = 512 // different lines that are remembered
)

// rateLimitHandler holds back lines of Raft and of the transport that repeat, which a
// peer that is down would cause several times a second. Once an interval one of
// them passes, with the number of those held back. Once the node stops, their
// complaints are about what the stop does, and pass as DEBUG.
type rateLimitHandler struct {
	slog.Handler
	limiter  *repeatLimiter
	attrsKey string // part of the key, from WithAttrs
}

type repeatLimiter struct {
	now      func() time.Time
	stopping func() bool

	mu   sync.Mutex
	seen map[string]*repeatCount
}

type repeatCount struct {
	since              time.Time
	passed, suppressed int
}

// NewRateLimited wraps the handler of l.
func NewRateLimited(l *slog.Logger, now func() time.Time, stopping func() bool) *slog.Logger {
	return slog.New(&rateLimitHandler{Handler: l.Handler(), limiter: &repeatLimiter{now: now, stopping: stopping, seen: map[string]*repeatCount{}}})
}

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

// attrKey is what of an attribute makes a line another one: whom it is about, and
// the error without its numbers, which hold ports and times.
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

// allow decides whether a line passes, and how many like it were held back.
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
