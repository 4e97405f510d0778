package transport

import (
	"sync/atomic"
	"testing"

	"meridian/cluster/internal/clusterpb"
)

func TestExpelledNodeIsNotCalled(t *testing.T) {
	var out atomic.Bool
	ca := newTestCA(t, "r1")
	cfg := ca.config("a")
	cfg.Member = func(string) bool { return !out.Load() }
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
	out.Store(true)
	a.Expel("b")
	for which, client := range map[string]clusterpb.InternodeClient{"standing": old, "new": dial()} {
		if _, err := client.ReadIndex(t.Context(), new(clusterpb.ReadIndexRequest)); err == nil {
			t.Errorf("answered on a %s connection", which)
		}
	}
}
