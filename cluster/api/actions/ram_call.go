package actions

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/share"
	"meridian/store"
	"meridian/store/storepb"
)

// readModifyWrite runs a read-modify-write of a user or policy: plan builds a command from a view, and the command is
// proposed. limitErr is returned if the region has reached its limit of such records. A node runs these changes one at
// a time, because concurrent changes to one record would conflict.
func (c *Call) readModifyWrite(ctx context.Context, limitErr error, plan func(*store.View) (*storepb.Command, error)) error {
	if err := c.awaitConsistency(ctx); err != nil {
		return err
	}
	return c.runQueued(ctx, c.service.changes, c.Owner(), func() error {
		var command *storepb.Command
		err := c.read(ctx, func(v *store.View) (err error) {
			command, err = plan(v)
			return err
		})
		if err == nil {
			_, err = c.propose(ctx, command, writeSubject{errors: resultErrors{storepb.Code_LIMIT: cmp.Or[error](limitErr, wire.Internal(c.RequestID))}})
		}
		return err
	})
}

// scanHandler builds the handler of a read that may scan all users or policies.
func scanHandler(respond func(*Call, *store.View) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		return c.runLargeRead(ctx, func() error { return c.read(ctx, func(v *store.View) error { return respond(c, v) }) })
	}
}

func (c *Call) maxItems() int { return int(c.intParam("MaxItems")) }

// writeMarkerPage writes up to MaxItems items and, if more remain, the marker of the next one.
func writeMarkerPage[T any](c *Call, outer, inner string, items []T, marker func(T) string, fields func(T)) {
	n := min(len(items), c.maxItems())
	writeList(c, outer, inner, items[:n], fields)
	c.Response.Bool("IsTruncated", n < len(items))
	if n < len(items) {
		c.Response.Text(paramMarker, marker(items[n]))
	}
}

// writeList writes a list of objects, and calls writeFields for each. outer and inner name the list and its elements.
func writeList[T any](c *Call, outer, inner string, items []T, writeFields func(T)) {
	c.Response.List(outer, inner)
	for _, item := range items {
		c.Response.Item()
		writeFields(item)
		c.Response.EndItem()
	}
	c.Response.EndList()
}

// writeStrings writes a list of strings.
func (c *Call) writeStrings(outer, inner string, texts []string) {
	c.Response.List(outer, inner)
	for _, text := range texts {
		c.Response.ItemText(text)
	}
	c.Response.EndList()
}

func (c *Call) writeEmptyList(outer, inner string) { c.writeStrings(outer, inner, nil) }

// charactersProblem returns why a value violates ParamSpec.Punctuation, or "".
func charactersProblem(spec *ParamSpec, value string) string {
	const lettersAndDigits = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	if spec.Punctuation != "" && strings.Trim(value, lettersAndDigits+spec.Punctuation) != "" {
		return "it may hold letters, digits and " + spec.Punctuation
	}
	return ""
}

// errInvalidValue rejects a parameter's value. It uses RAM's specific code, such as InvalidParameter.UserName.Length,
// if the action lists that code.
func errInvalidValue(a *Action, spec *ParamSpec, value, reason string) *wire.Error {
	e := wire.Invalid(spec.Name, reason)
	code := protocol.CodeInvalidParameter + "." + spec.Name
	switch {
	case charactersProblem(spec, value) != "":
		code += ".InvalidChars"
	case spec.Max > 0 && int64(len(value)) > spec.Max:
		code += ".Length"
	}
	if slices.Contains(a.Errors, code) {
		e.Code = code
	}
	return e
}

func newChangeQueue() *workQueue {
	return &workQueue{share.Queue{Slots: 1, Places: MaxQueuedWrites, Patience: MaxWait}, "changes to users and policies"}
}
