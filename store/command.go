package store

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
	"meridian/store/workload"
)

const (
	// CommandVersion is the version of storepb.Command that this build creates and applies.
	CommandVersion = 1
	// CommandIDBytes is the length of a command id. A command with an id of another length is rejected as INVALID.
	CommandIDBytes = record.IDBytes
)

// CheckCommand returns ErrUnknownCommand if a command has another version, an unknown field, or no body. Such a command
// stops the node once it is committed, so callers must not propose it.
func CheckCommand(c *storepb.Command) error {
	if c.Version != CommandVersion {
		return fmt.Errorf("%w: command version %d, but this node supports %d", ErrUnknownCommand, c.Version, CommandVersion)
	}
	if unknown := FindUnknownField(c); unknown != "" {
		return fmt.Errorf("%w: unknown field in %s", ErrUnknownCommand, unknown)
	}
	if c.Body == nil {
		return fmt.Errorf("%w: command without a body", ErrUnknownCommand)
	}
	return nil
}

// FindUnknownField returns the name of the first message within m that has a field which this build does not know, or ""
// if there is none. m must have no map fields.
func FindUnknownField(m proto.Message) (message protoreflect.FullName) {
	forEachMessage(m.ProtoReflect(), func(m protoreflect.Message) {
		if message == "" && len(m.GetUnknown()) > 0 {
			message = m.Descriptor().FullName()
		}
	})
	return message
}

// forEachMessage calls f for m and, recursively, for every message nested in m.
func forEachMessage(m protoreflect.Message, f func(protoreflect.Message)) {
	f(m)
	if !hasMessageFields(m.Descriptor()) {
		return // Range is slow
	}
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() == nil:
		case field.IsList():
			for i := range v.List().Len() {
				forEachMessage(v.List().Get(i).Message(), f)
			}
		default: // a map field would panic here, but no command has a map
			forEachMessage(v.Message(), f)
		}
		return true
	})
}

func hasMessageFields(d protoreflect.MessageDescriptor) bool {
	fields := d.Fields()
	for i := range fields.Len() {
		if fields.Get(i).Message() != nil {
			return true
		}
	}
	return false
}

// EntryKind identifies the type of an Entry's data.
type EntryKind uint8

const (
	// Command marks an entry that holds an encoded storepb.Command.
	Command EntryKind = iota
	// Configuration marks an entry that holds a Raft configuration, which is stored unchanged.
	Configuration
)

// Entry is one entry of the replicated log.
type Entry struct {
	Index, Term uint64
	Kind        EntryKind
	Data        []byte
}

// A rejectedCommandError carries the result of a rejected command out of the command's handler. It is a normal outcome,
// not a storage error.
type rejectedCommandError struct{ result *storepb.Result }

func (r rejectedCommandError) Error() string { return "store: rejected: " + r.result.Code.String() }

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
// not a mistake of the API caller. The text is part of the state hash, so it must be the same in every build.
func rejectInvalid(format string, args ...any) rejectedCommandError {
	text := workload.EscapeNewerCharacters(fmt.Sprintf(format, args...))
	return rejectedCommandError{&storepb.Result{Code: storepb.Code_INVALID, What: text}}
}
