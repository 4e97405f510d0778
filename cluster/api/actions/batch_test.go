package actions

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/protocol"
	"meridian/crypto/strictjson"
)

// newTestBatch returns a user's batch request with the maximum number of items. The callback serves each item. The
// batch may reserve any amount of memory.
func newTestBatch(s *Service, user fairshare.Owner, handle func(*Call)) *batchRun {
	single := &Action{Handle: func(_ context.Context, item *Call) error {
		handle(item)
		return nil
	}}
	c := s.NewCall(new(wire.Response))
	c.Action = &Action{Single: single}
	c.Identity = &access.Identity{Principal: access.Principal{Kind: access.KindUser, Owner: user}}
	c.ReserveMemory = func(int) *wire.Error { return nil }
	c.Response.Begin(new(wire.Request), "Batch")
	items := slices.Repeat([]strictjson.Field{{Value: []byte("{}")}}, protocol.MaxBatchItems)
	return &batchRun{Call: c, item: s.NewCall(new(wire.Response)), items: items}
}

// A batch may reserve 1 MiB, and each item adds 4 KiB to either the response or the audit records. The batch must be
// throttled before its items exceed that limit.
func TestBatchStopsWhenItsMemoryIsUsedUp(t *testing.T) {
	const limit = 1 << 20
	large := strings.Repeat("a", 4096)
	for name, grow := range map[string]func(item *Call, i int){
		"response":      func(item *Call, _ int) { item.Response.Text("Field", large) },
		"audit records": func(item *Call, i int) { item.Record.Alias = large + Decimal(int64(i)) },
	} {
		handled := 0
		b := newTestBatch(new(Service), "user", func(item *Call) {
			handled++
			// The first item stays small, so the test would fail if the batch estimated its memory from that item.
			if handled > 1 {
				grow(item, handled)
			}
		})
		rejection := wire.Throttled("no memory", 0)
		b.ReserveMemory = func(bytes int) *wire.Error {
			if bytes > limit {
				return rejection
			}
			return nil
		}
		err := b.runItems(t.Context(), nil)
		if !errors.Is(err, rejection) {
			t.Errorf("%s: got the error %v, want %v", name, err, rejection)
		}
		if handled < 2 || handled > limit/len(large) {
			t.Errorf("%s: the batch stopped after %d items, want 2 to %d", name, handled, limit/len(large))
		}
	}
}

func TestBatchStopsWhenItsCallerIsGone(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	handled := 0
	err := newTestBatch(new(Service), "user", func(*Call) {
		handled++
		cancel()
	}).runItems(ctx, nil)
	if !errors.Is(err, context.Canceled) || handled != 1 {
		t.Errorf("%v after %d items; want context.Canceled and 1", err, handled)
	}
}

// A user may run two batches with private key operations at the same time. A third is throttled, while another user's
// batch still runs. The first user can start another once one has ended.
func TestSlowBatchesAreLimitedPerUser(t *testing.T) {
	s := &Service{slowBatches: fairshare.Pool{Size: math.MaxInt32, MaxPerOwner: 2}}
	// run starts a batch for a user, and calls the given function while that batch is running.
	run := func(user fairshare.Owner, want error, during func()) {
		b := newTestBatch(s, user, func(*Call) { during() })
		b.items = b.items[:1]
		if err := b.runQueuedItems(t.Context()); !errors.Is(err, want) {
			t.Errorf("a batch of %s: got %v, want %v", user, err, want)
		}
	}
	run("first", nil, func() {
		run("first", nil, func() {
			run("first", wire.Throttled("", 0), func() { t.Error("a batch beyond the limit ran") })
			run("second", nil, func() {})
		})
		run("first", nil, func() {})
	})
}
