package audit

import (
	"bytes"
	"slices"
	"time"

	"meridian/cluster/audit/auditlog"
)

// OutcomeRefused stands in a filter for all that was not done: an error, or a batch with rows that were refused.
const OutcomeRefused = "refused"

// Filter says which lines are wanted. The zero value takes all.
//
// Lines are not decoded: a quote within a text is escaped, so "NAME":"VALUE" is always a member. Users choose the names in a context,
// but not the digests behind them.
type Filter struct {
	Members  [][]string // of each list a line has one
	Outcome  string
	Requests bool      // not what a trail says of itself
	Until    time.Time // the first that is not wanted
}

// Member is a text as lines have it under a name.
func Member(name, value string) string { return string(auditlog.Members{}.Text(name, value)) }

// Want narrows a filter to the lines that have one of some members. Empty ones are none, and none at all ask for nothing.
func (f *Filter) Want(oneOf ...string) {
	oneOf = slices.DeleteFunc(oneOf, func(m string) bool { return m == "" })
	if len(oneOf) > 0 {
		f.Members = append(f.Members, oneOf)
	}
}

func (f *Filter) tooLate(t time.Time) bool { return !f.Until.IsZero() && !t.Before(f.Until) }

func (f *Filter) matches(l auditlog.Line) bool {
	concluded := l.Body.Is(EventRequest) || l.Body.Is(EventEnded) || l.Body.Is(EventSettled)
	if f.tooLate(l.Time) || f.Requests && !concluded && !l.Body.Is(EventBegun) {
		return false
	}
	for _, oneOf := range f.Members {
		if !slices.ContainsFunc(oneOf, func(m string) bool { return bytes.Contains(l.Body, []byte(m)) }) {
			return false
		}
	}
	return f.Outcome == "" || concluded && hasOutcome(l.Body, f.Outcome)
}

// hasOutcome looks at the last member of that name: one of a context stands before it.
func hasOutcome(body []byte, want string) bool {
	const opening = `,"outcome":"`
	at := bytes.LastIndex(body, []byte(opening))
	if at < 0 {
		return false
	}
	outcome, _, _ := bytes.Cut(body[at+len(opening):], []byte(`"`))
	if want != OutcomeRefused {
		return bytes.EqualFold(outcome, []byte(want))
	}
	if string(outcome) != OutcomeOK {
		return string(outcome) != OutcomeUnknown
	}
	_, count, _ := bytes.Cut(body, []byte(`,"refused":`)) // the keys stand before a context
	return len(count) > 0 && count[0] != '"'
}
