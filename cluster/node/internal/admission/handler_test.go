package admission

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"testing"

	"google.golang.org/grpc"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/protocol"
	"meridian/store/storetest/must"
)

// The member "b" starts at a new address, and sends its handshake to "a", which calls it back.
func TestHandshakeFromAnUnreachableAddress(t *testing.T) {
	request := &clusterpb.EnterRequest{
		Address: "b:2",
		Run:     &clusterpb.Run{Token: bytes.Repeat([]byte{1}, tokenBytes)},
	}
	newAdmitter := func(t *testing.T) *Admitter {
		log := openLog(t)
		return NewAdmitter(Config{
			Self:    "a",
			Peers:   openPeerList(t, log, "a", "b"),
			Log:     log,
			Logger:  slog.New(slog.DiscardHandler),
			Leader:  func() protocol.Peer { return protocol.Peer{ID: "a"} },
			Connect: func(_, _ string) (*grpc.ClientConn, error) { return nil, errors.New("no route to host") },
		})
	}

	t.Run("is rejected and reported", func(t *testing.T) {
		a := newAdmitter(t)
		response, err := a.HandleHandshake(t.Context(), "b", request)
		must.OK(t, err)
		if !response.Moved || response.LetIn {
			t.Errorf("got the response %v; want a rejection of the address", response)
		}
		if got := a.RejectedNodes(); len(got) != 1 || got[0].Address != request.Address {
			t.Errorf("the rejected nodes are %v; want the one at %s", got, request.Address)
		}
	})

	// The callback fails with the cancelled request, which says nothing about the address.
	t.Run("is not reported if the sender has cancelled it", func(t *testing.T) {
		a := newAdmitter(t)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := a.HandleHandshake(ctx, "b", request); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v; want context.Canceled", err)
		}
		if got := a.RejectedNodes(); len(got) != 0 {
			t.Errorf("the rejected nodes are %v; want none", got)
		}
	})
}
