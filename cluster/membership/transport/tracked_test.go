package transport

import (
	"sync/atomic"
	"testing"

	"meridian/cluster/membership/clusterpb"
)

func TestExpelledNodeIsNotCalled(t *testing.T) {
	var isExpelled atomic.Bool
	ca := newTestCA(t, "r1")
	cfg := ca.config("a")
	cfg.Member = func(string) bool { return !isExpelled.Load() }
	a, _ := open(t, cfg)
	b, _ := open(t, ca.config("b"))
	dial := func() clusterpb.InternodeClient {
		conn, err := connect(t, a, "b", b.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		return clusterpb.NewInternodeClient(conn)
	}
	old := dial()
	if _, err := old.ReadIndex(t.Context(), new(clusterpb.ReadIndexRequest)); err != nil {
		t.Fatal(err)
	}
	isExpelled.Store(true)
	a.Expel("b")
	for which, client := range map[string]clusterpb.InternodeClient{"existing": old, "new": dial()} {
		if _, err := client.ReadIndex(t.Context(), new(clusterpb.ReadIndexRequest)); err == nil {
			t.Errorf("a call on the %s connection succeeded, want an error", which)
		}
	}
}
