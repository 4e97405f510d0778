package members

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
)

func TestHistoryAtItsBound(t *testing.T) {
	own := func(start uint64) processRun { return processRun{start, []byte{byte(start)}} }
	forgotten := func(start uint64) processRun { return processRun{start, []byte("forgotten")} }
	var h runHistory
	if h.lacks(processRun{}) || !h.lacks(forgotten(1)) {
		t.Error("a folder without runs lacks all but none")
	}
	for last := uint64(1); last <= maxRuns+2; last++ {
		h.add(own(last))
		h.add(own(last))
		if want := min(int(last), maxRuns); len(h.Runs) != want {
			t.Fatalf("%d runs are kept, want %d", len(h.Runs), want)
		}
		if h.lacks(own(1)) || h.lacks(own(last)) || !h.lacks(forgotten(last)) || !h.lacks(forgotten(last+1)) {
			t.Fatalf("after %d runs its own are not told from others", last)
		}
		if h.lacks(forgotten(1)) != (last < maxRuns) {
			t.Fatalf("after %d runs the oldest is judged wrongly", last)
		}
	}
}

// A node that is not known here is answered, but leaves nothing on the disk.
func TestGreetingOfAStranger(t *testing.T) {
	dir := t.TempDir()
	log := openLogIn(t, dir)
	a := NewAdmitter(Config{Self: "a", Peers: openPeerList(t, log, "a", "b"), Log: log, Leader: func() protocol.Peer { return protocol.Peer{ID: "a"} }})
	before, err := os.ReadFile(filepath.Join(dir, "raft.db"))
	must(t, err)
	for size, want := range map[int]codes.Code{0: codes.InvalidArgument, tokenBytes: codes.OK, tokenBytes + 1: codes.InvalidArgument} {
		resp, err := a.HandleHandshake(t.Context(), "x", &clusterpb.EnterRequest{Run: &clusterpb.Run{Start: 7, Token: make([]byte, size)}})
		if status.Code(err) != want || resp.GetLetIn() || resp.GetRemembered().GetStart() != 0 {
			t.Errorf("token of %d bytes: %v, %v", size, resp, err)
		}
	}
	after, err := os.ReadFile(filepath.Join(dir, "raft.db"))
	must(t, err)
	if !bytes.Equal(before, after) {
		t.Error("the handshakes of an unknown node have changed raft.db")
	}
}
