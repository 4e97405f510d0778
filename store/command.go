package store

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/store/internal/record"
	"meridian/store/storepb"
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
		return fmt.Errorf("%w: command version %d, this node knows %d", ErrUnknownCommand, c.Version, CommandVersion)
	}
	var unknown protoreflect.FullName
	forEachMessage(c.ProtoReflect(), func(m protoreflect.Message) {
		if unknown == "" && len(m.GetUnknown()) > 0 {
			unknown = m.Descriptor().FullName()
		}
	})
	if unknown != "" {
		return fmt.Errorf("%w: unknown field in %s", ErrUnknownCommand, unknown)
	}
	if c.Body == nil {
		return fmt.Errorf("%w: command without a body", ErrUnknownCommand)
	}
	return nil
}

// forEachMessage calls f for m and, recursively, for every message nested in m.
func forEachMessage(m protoreflect.Message, f func(protoreflect.Message)) {
	f(m)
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
