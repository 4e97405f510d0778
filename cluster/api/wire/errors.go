package wire

import (
	"fmt"
	"net/http"
	"regexp"
	"time"

	"meridian/cluster/api/protocol"
)

// Error is an error as the caller of the API sees it. It never holds plaintext, ciphertext or a secret.
type Error struct {
	Code       string                // one of those in error_codes.go
	Status     int                   // HTTP status
	Message    string                // for people; clients go by Code
	Recommend  string                // what the caller can do, or empty
	RetryAfter time.Duration         // sent as Retry-After, in whole seconds, if above zero
	Details    protocol.ErrorDetails // for programs
}

// Error returns code and message.
func (e *Error) Error() string { return e.Code + ": " + e.Message }

// Is reports whether target is an *Error of the same code, so that errors.Is(err, &Error{Code: CodeX}) works.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

// NewError makes an error of the table. The arguments fill the {places} of its message, in order of appearance.
// A code that the table does not hold becomes InternalFailure.
func NewError(code string, args ...any) *Error {
	kind, ok := errorKinds[code]
	if !ok {
		code = protocol.CodeInternalFailure
		kind = errorKinds[protocol.CodeInternalFailure]
	}
	e := &Error{Code: code, Status: kind.status, Message: fillTemplate(kind.message, args), Recommend: kind.recommend}
	if kind.status == http.StatusTooManyRequests || kind.status == http.StatusServiceUnavailable {
		e.RetryAfter = time.Second
	}
	return e
}

// With sets the error's details and returns the error.
func (e *Error) With(details protocol.ErrorDetails) *Error {
	e.Details = details
	return e
}

// fillTemplate replaces each {name} by the next argument; a place without an argument loses its braces.
func fillTemplate(template string, args []any) string {
	return templatePlace.ReplaceAllStringFunc(template, func(place string) string {
		if len(args) == 0 {
			return place[1 : len(place)-1]
		}
		arg := args[0]
		args = args[1:]
		return fmt.Sprint(arg)
	})
}

var templatePlace = regexp.MustCompile(`\{[^}]*\}`)

// Missing says that a parameter or header was not given.
func Missing(name string) *Error {
	return NewError(protocol.CodeMissingParameter, name).With(protocol.ErrorDetails{Parameter: name})
}

// Invalid says why the value of a parameter is not allowed. The reason is part of a sentence: no capital, no stop.
func Invalid(name, reason string) *Error {
	return NewError(protocol.CodeInvalidParameter, name, reason).With(protocol.ErrorDetails{Parameter: name})
}


// Unreadable says why a request cannot be read.
func Unreadable(reason string) *Error {
	return NewError(protocol.CodeParseRequestParameterException, reason)
}

// errTooLarge says that a body is over the limit, with status 413.
func errTooLarge(reason string) *Error {
	e := Unreadable(reason)
	e.Status = http.StatusRequestEntityTooLarge
	return e
}

// Unavailable says why this node cannot answer now, and when to ask again.
func Unavailable(reason string, after time.Duration) *Error {
	e := NewError(protocol.CodeServiceUnavailableTemporary, reason)
	e.RetryAfter = after
	return e
}

// Throttled names the limit that was reached, and when to ask again.
func Throttled(limit string, after time.Duration) *Error {
	e := NewError(protocol.CodeRejectedThrottling, limit, RetrySeconds(after))
	e.RetryAfter = after
	return e
}

// Internal is the answer to a fault of ours; its cause goes to the log, not to the caller.
func Internal(requestID string) *Error { return NewError(protocol.CodeInternalFailure, requestID) }

// RetrySeconds rounds up to whole seconds, one at the least.
func RetrySeconds(d time.Duration) int { return max(1, int((d+time.Second-1)/time.Second)) }

// Messages returns the message of each code, with its {places}, for documents.
func Messages() map[string]string {
	all := make(map[string]string, len(errorKinds))
	for code, kind := range errorKinds {
		all[code] = kind.message
	}
	return all
}
