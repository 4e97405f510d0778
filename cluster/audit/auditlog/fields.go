package auditlog

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"
)

// Fields is the encoded fields of a JSON object, without the braces. A record's body is a Fields. Like the built-in
// append, the methods that add a field return the extended slice.
type Fields []byte

// Events that the log writes about itself. Each comment lists the event's fields.
const (
	EventBegan      = "began"      // a chain started: why
	EventStarted    = "started"    // the node started: after_crash
	EventStopped    = "stopped"    // the node shut down cleanly
	EventLost       = "lost"       // unsynced records may be lost: cause, after, since, seen
	EventFileLost   = "file_lost"  // another program removed an open file: file, since, first, last
	EventResumed    = "resumed"    // writing resumed after a disk error: since, error, after, refused
	EventCheckpoint = "checkpoint" // a checkpoint of a live chain: note
	EventFollows    = "follows"    // the last checkpoint of an ended chain: note
	EventRemoved    = "removed"    // old records were deleted: why, up_to, note
)

// Event starts a new body with the "event" field. It overwrites f, reusing its capacity.
func (f Fields) Event(name string) Fields { return f[:0].Text("event", name) }

// IsEvent reports whether f starts with the given event.
func (f Fields) IsEvent(event string) bool {
	rest, ok := bytes.CutPrefix(f, []byte(`"event":"`))
	return ok && len(rest) > len(event) && string(rest[:len(event)]) == event && rest[len(event)] == '"'
}

// Decode unmarshals the fields into v as a JSON object.
func (f Fields) Decode(v any) error {
	return json.Unmarshal(slices.Concat([]byte("{"), f, []byte("}")), v)
}

// Comma appends a comma, unless f is empty or has just opened an object or array.
func (f Fields) Comma() Fields {
	if len(f) == 0 || f[len(f)-1] == '{' || f[len(f)-1] == '[' {
		return f
	}
	return append(f, ',')
}

// Name appends a field name and its colon; the caller appends the value. The name is not escaped, so it must not come
// from a user.
func (f Fields) Name(name string) Fields {
	return append(append(append(f.Comma(), '"'), name...), `":`...)
}

// Text appends a string field. It omits an empty value.
func (f Fields) Text(name, value string) Fields {
	if value == "" {
		return f
	}
	return Quote(f.Name(name), value)
}

// Number appends an integer field.
func (f Fields) Number(name string, value uint64) Fields {
	return strconv.AppendUint(f.Name(name), value, 10)
}

// Flag appends a boolean field. It omits a false value.
func (f Fields) Flag(name string, value bool) Fields {
	if !value {
		return f
	}
	return append(f.Name(name), "true"...)
}

// Time appends a time field in [TimeLayout]. It omits a zero value.
func (f Fields) Time(name string, value time.Time) Fields {
	if value.IsZero() {
		return f
	}
	return append(value.UTC().AppendFormat(append(f.Name(name), '"'), TimeLayout), '"')
}

// Quote appends text as a JSON string. It escapes control characters, line separators and bidirectional controls, which
// a terminal or editor would interpret. Invalid UTF-8 becomes U+FFFD.
func Quote(f Fields, text string) Fields {
	const digits = "0123456789abcdef"
	f = append(f, '"')
	plain := 0 // start of the bytes that need no escaping and are not yet appended
	for i := 0; i < len(text); {
		if c := text[i]; c >= ' ' && c < 0x7f && c != '"' && c != '\\' {
			i++
			continue
		}
		r, size := utf8.DecodeRuneInString(text[i:])
		f = append(f, text[plain:i]...)
		switch {
		case r == '"', r == '\\':
			f = append(f, '\\', byte(r))
		case r == '\n':
			f = append(f, `\n`...)
		case r < 0xa0, r == utf8.RuneError, 0x2028 <= r && r <= 0x202e, 0x2066 <= r && r <= 0x2069:
			f = append(f, '\\', 'u', digits[r>>12], digits[r>>8&15], digits[r>>4&15], digits[r&15])
		default:
			f = append(f, text[i:i+size]...)
		}
		i += size
		plain = i
	}
	return append(append(f, text[plain:]...), '"')
}
