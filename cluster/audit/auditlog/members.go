package auditlog

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"
)

// Members are those of a JSON object, without its braces: the body of a line. The methods append one, as append does.
type Members []byte

// Events that a trail writes of itself.
const (
	EventBegan      = "began"      // the chain: why
	EventStarted    = "started"    // the node
	EventStopped    = "stopped"    // the node, in order
	EventLost       = "lost"       // lines that were not synced: cause, after, since, seen
	EventFileLost   = "file_lost"  // an open file that another program removed: file, since, first, last
	EventResumed    = "resumed"    // after an error of the disk: since, error, refused
	EventCheckpoint = "checkpoint" // note
	EventFollows    = "follows"    // note: the last checkpoint of a chain that has ended
	EventRemoved    = "removed"    // note
)

// Event begins a body in the room of m.
func (m Members) Event(name string) Members { return m[:0].Text("event", name) }

// Is reports whether a body is that of an event.
func (m Members) Is(event string) bool {
	rest, ok := bytes.CutPrefix(m, []byte(`"event":"`))
	return ok && len(rest) > len(event) && string(rest[:len(event)]) == event && rest[len(event)] == '"'
}

// Decode is json.Unmarshal of the object.
func (m Members) Decode(v any) error {
	return json.Unmarshal(slices.Concat([]byte("{"), m, []byte("}")), v)
}

// Next appends the comma between two members or items, if one is due.
func (m Members) Next() Members {
	if len(m) == 0 || m[len(m)-1] == '{' || m[len(m)-1] == '[' {
		return m
	}
	return append(m, ',')
}

// Name appends the name of a member, which is one of ours; its value comes next.
func (m Members) Name(name string) Members {
	return append(append(append(m.Next(), '"'), name...), `":`...)
}

// Text appends a member, unless its value is empty.
func (m Members) Text(name, value string) Members {
	if value == "" {
		return m
	}
	return Quote(m.Name(name), value)
}

// Number appends a member.
func (m Members) Number(name string, value uint64) Members {
	return strconv.AppendUint(m.Name(name), value, 10)
}

// Flag appends a member that is true, and none that is false.
func (m Members) Flag(name string, value bool) Members {
	if !value {
		return m
	}
	return append(m.Name(name), "true"...)
}

// Time appends a member, unless its value is zero.
func (m Members) Time(name string, value time.Time) Members {
	if value.IsZero() {
		return m
	}
	return append(value.UTC().AppendFormat(append(m.Name(name), '"'), TimeLayout), '"')
}

// Quote appends a JSON string. What a terminal or an editor would act on is escaped, and what is no UTF-8 becomes U+FFFD.
func Quote(m Members, text string) Members {
	const digits = "0123456789abcdef"
	m = append(m, '"')
	plain := 0
	for i := 0; i < len(text); {
		if c := text[i]; c >= ' ' && c < 0x7f && c != '"' && c != '\\' {
			i++
			continue
		}
		r, size := utf8.DecodeRuneInString(text[i:])
		m = append(m, text[plain:i]...)
		switch {
		case r == '"', r == '\\':
			m = append(m, '\\', byte(r))
		case r == '\n':
			m = append(m, `\n`...)
		case r < 0xa0, r == utf8.RuneError, 0x2028 <= r && r <= 0x202e, 0x2066 <= r && r <= 0x2069:
			m = append(m, '\\', 'u', digits[r>>12], digits[r>>8&15], digits[r>>4&15], digits[r&15])
		default:
			m = append(m, text[i:i+size]...)
		}
		i += size
		plain = i
	}
	return append(append(m, text[plain:]...), '"')
}
