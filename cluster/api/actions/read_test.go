package actions_test

import (
	"context"
	"errors"
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/actions/crypt"
	"meridian/cluster/api/actions/key"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
)

// laggingBackend is a backend that never catches up to the Raft index that a read demands.
type laggingBackend struct{ actions.Backend }

func (laggingBackend) ReadWith(context.Context, node.ReadOptions, func(*store.View) error) error {
	return node.ErrBehind
}

// The service has no free slot for CPU-heavy work, so a call that asked for one would be throttled. These calls demand
// a Raft index that the node never reaches. Each must fail with ErrBehind, which shows that it waits for the index
// before it asks for a slot.
func TestWaitingForAnIndexTakesNoSlot(t *testing.T) {
	s := actions.NewServiceWithoutSlots(laggingBackend{})
	table := actions.NewTable(crypt.Actions(), key.Actions())
	for _, name := range []string{"ImportDataKeys", "TagDataKeys", "DescribeKeys", "SearchKeys", "ScanKeys"} {
		for index, want := range map[uint64]error{0: wire.Throttled("", 0), 1 << 60: node.ErrBehind} {
			c := s.NewCall(new(wire.Response))
			c.Identity = &access.Identity{AccessKeyID: "root", Principal: access.Principal{Kind: access.KindUser, Owner: "root"}}
			c.Action, _ = table.Lookup(protocol.MeridianVersion, name)
			c.ReadOptions.MinIndex = index
			if err := c.Action.Handle(t.Context(), c); !errors.Is(err, want) {
				t.Errorf("%s from index %d: %v; want the error %v", name, index, err, want)
			}
		}
	}
}
