package wire

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/errorkind"
)

func TestErrorCodesMatchThePublishedStatusesAndMessages(t *testing.T) {
	text, err := os.ReadFile("../../testdata/errors.json")
	if err != nil {
		t.Fatal(err)
	}
	var file struct {
		Errors []struct {
			Code    string
			HTTP    int
			Message string
		}
	}
	if err := json.Unmarshal(text, &file); err != nil {
		t.Fatal(err)
	}
	known := 0
	for _, want := range file.Errors {
		kind, ok := errorkind.ByCode[want.Code]
		if !ok {
			t.Errorf("%s is missing", want.Code)
			continue
		}
		known++
		if kind.Status != want.HTTP || kind.Message != want.Message {
			t.Errorf("%s has status %d and the message %q, want %d and %q", want.Code, kind.Status, kind.Message, want.HTTP, want.Message)
		}
	}
	if known != len(errorkind.ByCode) {
		t.Errorf("%d codes of the table are in the published one, %d are not", known, len(errorkind.ByCode)-known)
	}
}

func TestErrorConstructors(t *testing.T) {
	for _, tc := range []struct {
		err    *Error
		code   string
		status int
		text   string
		after  time.Duration
	}{
		{Missing("KeyId"), protocol.CodeMissingParameter, 400, "Required parameter KeyId is missing.", 0},
		{
			Invalid("PageSize", "it is above 100"), protocol.CodeInvalidParameter, 400,
			"The value of PageSize is not allowed: it is above 100.", 0,
		},
		{
			errBodyOver(MaxBodyBytes), protocol.CodeParseRequestParameterException, 413,
			"The request cannot be parsed: the body is over 64 KiB.", 0,
		},
		{
			Throttled("nonces", 1500*time.Millisecond), protocol.CodeRejectedThrottling, 429,
			"Too many requests: nonces. Try again after 2 s.", 1500 * time.Millisecond,
		},
		{
			Unavailable("no leader", 3*time.Second), protocol.CodeServiceUnavailableTemporary, 503,
			"This node is temporarily unavailable: no leader.", 3 * time.Second,
		},
		{
			NewError(protocol.CodeForbiddenKeyNotFound, "{id}", "r"), protocol.CodeForbiddenKeyNotFound, 404,
			"There is no key {id} in region r.", 0,
		},
		// If the arguments are missing, each placeholder shows its own name: "key {id}" becomes "key id".
		{NewError(protocol.CodeForbiddenKeyNotFound), protocol.CodeForbiddenKeyNotFound, 404, "There is no key id in region region.", 0},
		// An unknown code becomes an internal error.
		{NewError("NoSuchCode", "r1"), protocol.CodeInternalFailure, 500, "An internal error occurred; search the node's log for r1.", 0},
	} {
		if tc.err.Code != tc.code || tc.err.Status != tc.status || tc.err.Message != tc.text || tc.err.RetryAfter != tc.after {
			t.Errorf("got %+v, want %+v", tc.err, tc)
		}
	}
	wrapped := fmt.Errorf("outer: %w", Missing("KeyId"))
	if !errors.Is(wrapped, &Error{Code: protocol.CodeMissingParameter}) || errors.Is(wrapped, &Error{Code: protocol.CodeInvalidParameter}) {
		t.Error("errors.Is does not match a wrapped error by its code")
	}
}
