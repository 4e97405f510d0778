package store

import (
	"fmt"

	"meridian/crypto"
	"meridian/store/storepb"
)

// A rejectedCommandError carries the result of a rejected command out of the command's handler. It is a normal outcome,
// not a storage error.
type rejectedCommandError struct{ result *storepb.Result }

func (r rejectedCommandError) Error() string { return "store: refused: " + r.result.Code.String() }

// resultAt returns the rejection's result with its log index set.
func (r rejectedCommandError) resultAt(index uint64) *storepb.Result {
	r.result.CommandIndex = index
	return r.result
}

// forKey records which key caused the rejection of a command on several keys.
func (r rejectedCommandError) forKey(id crypto.KeyID) rejectedCommandError {
	r.result.KeyId = id[:]
	return r
}

func reject(code storepb.Code) rejectedCommandError {
	return rejectedCommandError{&storepb.Result{Code: code}}
}

// rejectState rejects a command that the key's state does not allow.
func rejectState(state storepb.KeyState) rejectedCommandError {
	return rejectedCommandError{&storepb.Result{Code: storepb.Code_KEY_STATE, State: state}}
}

// rejectLimit rejects a command that would exceed the limit on the named resource.
func rejectLimit(what string, limit uint64) rejectedCommandError {
	return rejectedCommandError{&storepb.Result{Code: storepb.Code_LIMIT, What: what, Limit: limit}}
}

// rejectInvalid rejects a malformed or inconsistent command. That indicates a bug in the node that built the command,
// not a mistake of the API caller.
func rejectInvalid(format string, args ...any) rejectedCommandError {
	return rejectedCommandError{&storepb.Result{Code: storepb.Code_INVALID, What: fmt.Sprintf(format, args...)}}
}
