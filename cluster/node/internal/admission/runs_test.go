package admission

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
)

// A node keeps a history of its latest starts ("runs"). If a peer remembers a run that this history lacks, the node's
// disk was rolled back. The exception is a run so old that it may have been dropped from the history.
func TestRunHistoryDetectsForgottenRunsWithinItsBound(t *testing.T) {
	own := func(start uint64) processRun { return processRun{start, []byte{byte(start)}} }
	// The function forgotten returns a run (one start of the node) that a rollback of the disk has erased. The history
	// may have a run with the same start number, but that run has a different random token.
	forgotten := func(start uint64) processRun { return processRun{start, []byte("forgotten")} }
	var h runHistory
	if h.lacks(processRun{}) || !h.lacks(forgotten(1)) {
		t.Error("an empty history must lack every run except the zero run")
	}
	for last := uint64(1); last <= maxRuns+2; last++ {
		h.add(own(last))
		h.add(own(last)) // A run that is added twice must be recorded only once.
		if want := min(int(last), maxRuns); len(h.Runs) != want {
			t.Fatalf("%d runs are kept, want %d", len(h.Runs), want)
		}
		if h.lacks(own(1)) || h.lacks(own(last)) {
			t.Fatalf("after %d runs, the history lacks one of its own", last)
		}
		if !h.lacks(forgotten(last)) || !h.lacks(forgotten(last+1)) {
			t.Fatalf("after %d runs, the history does not detect a forgotten run", last)
		}
		if got, want := h.lacks(forgotten(1)), last < maxRuns; got != want {
			t.Fatalf("after %d runs, a forgotten first run is detected: %v; want %v", last, got, want)
		}
	}
}

// The node "x", which is not a member, sends the handshake with which a starting node asks to be admitted. It gets a
// response if the handshake's random token has the right length, and an error otherwise. Either way, the node is not
// admitted, and nothing is written to disk.
func TestHandshakeOfAnUnknownNodeLeavesNoTrace(t *testing.T) {
	dir := t.TempDir()
	log := openLogIn(t, dir)
	a := NewAdmitter(Config{
		Self:   "a",
		Peers:  openPeerList(t, log, "a", "b"),
		Log:    log,
		Leader: func() protocol.Peer { return protocol.Peer{ID: "a"} },
	})
	before, err := os.ReadFile(filepath.Join(dir, "raft.db"))
	must.OK(t, err)
	for size, want := range map[int]codes.Code{0: codes.InvalidArgument, tokenBytes: codes.OK, tokenBytes + 1: codes.InvalidArgument} {
		resp, err := a.HandleHandshake(t.Context(), "x", &clusterpb.EnterRequest{Run: &clusterpb.Run{Start: 7, Token: make([]byte, size)}})
		if status.Code(err) != want || resp.GetLetIn() || resp.GetRemembered().GetStart() != 0 {
			t.Errorf("a token of %d bytes got %v, %v; want the code %v, no admission and no remembered run",
				size, resp, err, want)
		}
	}
	after, err := os.ReadFile(filepath.Join(dir, "raft.db"))
	must.OK(t, err)
	if !bytes.Equal(before, after) {
		t.Error("the handshakes of an unknown node have changed raft.db")
	}
}
