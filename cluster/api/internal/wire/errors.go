package wire

import (
	"fmt"
	"net/http"
	"regexp"
	"time"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/errorkind"
	"meridian/store"
)

// Error is an API error as the client receives it. It never contains a plaintext, a ciphertext or a secret, except that
// SignatureDoesNotMatch echoes the request's own string to sign.
type Error struct {
	Code       string                // a key of errorkind.ByCode
	Status     int                   // HTTP status
	Message    string                // for people; programs use Code and Details
	Recommend  string                // advice for the caller, or empty
	RetryAfter time.Duration         // if positive, sent as Retry-After in whole seconds
	Details    protocol.ErrorDetails // for programs
	Cause      Cause                 // for the audit log and ExplainRefusal; not sent with the error
	DeletedKey *store.Key            // set if only this key's deletion has failed a cryptographic call; not sent
}

// Cause says which parameter was rejected, and why. Unlike a message, it is recorded and shown to other users, so it
// must hold nothing that the caller sent: any value, and the name of an unknown parameter, may be a misplaced secret.
type Cause struct {
	Parameter string // empty if the parameter is unknown, or if no single one is at fault
	Problem   string
}

// Error returns the code and the message. For SignatureDoesNotMatch the result can contain a plaintext, so it must not
// be logged.
func (e *Error) Error() string { return e.Code + ": " + e.Message }

// Is reports whether target is an *Error of the same code, so that errors.Is(err, &Error{Code: CodeX}) works.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

// NewError returns the error for a code in errorkind.ByCode. The arguments fill the message's {placeholders} in order. An
// unknown code becomes InternalFailure. An error with status 429 or 503 gets a RetryAfter of one second.
func NewError(code string, args ...any) *Error {
	kind, ok := errorkind.ByCode[code]
	if !ok {
		code = protocol.CodeInternalFailure
		kind = errorkind.ByCode[protocol.CodeInternalFailure]
	}
	e := &Error{Code: code, Status: kind.Status, Message: fillTemplate(kind.Message, args), Recommend: kind.Recommend}
	if kind.Status == http.StatusTooManyRequests || kind.Status == http.StatusServiceUnavailable {
		e.RetryAfter = time.Second
	}
	e.Cause = causeOfCode[code]
	return e
}

// causeOfCode holds the [Cause] of the codes that always reject a parameter for the same reason.
var causeOfCode = map[string]Cause{
	protocol.CodeMalformedPolicyDocument:    {Problem: "the policy document is not valid"},
	protocol.CodeUnsupportedProtectionLevel: {Parameter: "ProtectionLevel", Problem: "only SOFTWARE is supported"},
	protocol.CodeInvalidTimeStampFormat:     {Problem: "the request's timestamp is malformed"},
}

// With replaces all of the error's details in place and returns the error.
func (e *Error) With(details protocol.ErrorDetails) *Error {
	e.Details = details
	return e
}

// WithCause replaces the error's [Cause] in place and returns the error. Neither argument may come from the request.
func (e *Error) WithCause(parameter, problem string) *Error {
	e.Cause = Cause{Parameter: parameter, Problem: problem}
	return e
}

// fillTemplate replaces each {name} with the next argument. A placeholder without an argument becomes its bare name.
func fillTemplate(template string, args []any) string {
	return placeholderPattern.ReplaceAllStringFunc(template, func(placeholder string) string {
		if len(args) == 0 {
			return placeholder[1 : len(placeholder)-1]
		}
		arg := args[0]
		args = args[1:]
		return fmt.Sprint(arg)
	})
}

var placeholderPattern = regexp.MustCompile(`\{[^}]*\}`)

// Missing returns the error for a required parameter or header that is absent.
func Missing(name string) *Error {
	e := NewError(protocol.CodeMissingParameter, name).With(protocol.ErrorDetails{Parameter: name})
	return e.WithCause(name, "it is missing")
}

// Invalid returns the error for an invalid parameter value. The reason becomes part of a sentence, so it starts in
// lower case and has no final period. Both arguments become the [Cause], so neither may come from the request.
func Invalid(name, reason string) *Error { return InvalidQuoting(name, reason, reason) }

// InvalidQuoting is like [Invalid] for a reason that may quote the request. Only the caller gets that reason, and the
// [Cause] has problem instead.
func InvalidQuoting(name, reason, problem string) *Error {
	return invalid(name, reason).WithCause(name, problem)
}

// InvalidName is like [Invalid] for a parameter whose name the caller chose. The [Cause] omits the name.
func InvalidName(name, reason string) *Error {
	return invalid(Truncate(name), reason).WithCause("", reason)
}

func invalid(name, reason string) *Error {
	return NewError(protocol.CodeInvalidParameter, name, reason).With(protocol.ErrorDetails{Parameter: name})
}

// Malformed returns the error for a request that cannot be parsed.
func Malformed(reason string) *Error {
	return NewError(protocol.CodeParseRequestParameterException, reason)
}

// Unavailable returns a 503 error that says why this node cannot serve the request and when to retry. If after is not
// positive, the response has no Retry-After.
func Unavailable(reason string, after time.Duration) *Error {
	e := NewError(protocol.CodeServiceUnavailableTemporary, reason)
	e.RetryAfter = after
	return e
}

// Throttled returns a 429 error that says which limit was reached and when to retry.
func Throttled(limit string, after time.Duration) *Error {
	e := NewError(protocol.CodeRejectedThrottling, limit, RetrySeconds(after))
	e.RetryAfter = after
	return e
}

// Internal returns the error for an unexpected server failure. The cause belongs in the log and is not sent.
func Internal(requestID string) *Error { return NewError(protocol.CodeInternalFailure, requestID) }

// RetrySeconds converts d to a value of Retry-After: whole seconds, rounded up, and at least one.
func RetrySeconds(d time.Duration) int { return max(1, int((d+time.Second-1)/time.Second)) }
