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

// change proposes a command that replaces a record which it was made from; full is the refusal where the region has no room for it. A
// node makes one after the other, or all but one of those for the same record would be overtaken.
func (c *Call) change(ctx context.Context, full error, plan func(*store.View) (*storepb.Command, error)) error {
	if err := c.awaitWanted(ctx); err != nil {
		return err
	}
	return c.inTurn(ctx, c.service.changes, c.Owner(), func() error {
		var command *storepb.Command
		err := c.read(ctx, func(v *store.View) (err error) {
			command, err = plan(v)
			return err
		})
		if err == nil {
			_, err = c.propose(ctx, command, subject{refusals: refusals{storepb.Code_LIMIT: cmp.Or[error](full, wire.Internal(c.RequestID))}})
		}
		return err
	})
}

// scanning makes the handler of a read that may look at every user or policy.
func scanning(answer func(*Call, *store.View) error) func(context.Context, *Call) error {
	return func(ctx context.Context, c *Call) error {
		return c.largeRead(ctx, func() error { return c.read(ctx, func(v *store.View) error { return answer(c, v) }) })
	}
}

func (c *Call) maxItems() int { return int(c.integer("MaxItems")) }

// answerMarked answers MaxItems of the items, and the marker of the next if there are more.
func answerMarked[T any](c *Call, outer, inner string, items []T, marker func(T) string, members func(T)) {
	n := min(len(items), c.maxItems())
	answerList(c, outer, inner, items[:n], members)
	c.Answer.Bool("IsTruncated", n < len(items))
	if n < len(items) {
		c.Answer.Text(paramMarker, marker(items[n]))
	}
}

func answerList[T any](c *Call, outer, inner string, items []T, members func(T)) {
	c.Answer.List(outer, inner)
	for _, item := range items {
		c.Answer.Item()
		members(item)
		c.Answer.EndItem()
	}
	c.Answer.EndList()
}

func (c *Call) answerTexts(outer, inner string, texts []string) {
	c.Answer.List(outer, inner)
	for _, text := range texts {
		c.Answer.ItemText(text)
	}
	c.Answer.EndList()
}

func (c *Call) answerNone(outer, inner string) { c.answerTexts(outer, inner, nil) }

// nameFault applies ParamSpec.Marks.
func nameFault(spec *ParamSpec, value string) string {
	const lettersAndDigits = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	if spec.Marks != "" && strings.Trim(value, lettersAndDigits+spec.Marks) != "" {
		return "it may hold letters, digits and " + spec.Marks
	}
	return ""
}

// errInvalid refuses a value with the code that RAM has for that fault of that parameter, if the action lists one.
func errInvalid(a *Action, spec *ParamSpec, value, reason string) *wire.Error {
	e := wire.Invalid(spec.Name, reason)
	code := protocol.CodeInvalidParameter + "." + spec.Name
	switch {
	case nameFault(spec, value) != "":
		code += ".InvalidChars"
	case spec.Max > 0 && int64(len(value)) > spec.Max:
		code += ".Length"
	}
	if slices.Contains(a.Errors, code) {
		e.Code = code
	}
	return e
}

func changeTurns() *turns {
	return &turns{share.Queue{Slots: 1, Places: WaitingWrites, Patience: Patience}, "changes to users and policies"}
}
