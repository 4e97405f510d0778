package datadir

import (
	"context"
	"io"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/hashicorp/raft"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/snapshot"
	"meridian/store"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/testcmd"
	"meridian/store/storetest/tier"
)

// statePeer is a client that calls the snapshot service of another node directly.
type statePeer struct {
	clusterpb.InternodeClient
	service      *snapshot.Service
	lostMessages int // at the end of the stream
}

func (p *statePeer) FetchState(
	ctx context.Context, r *clusterpb.FetchStateRequest, _ ...grpc.CallOption,
) (grpc.ServerStreamingClient[clusterpb.FetchStateResponse], error) {
	sent := &sentState{ctx: ctx}
	if err := p.service.FetchState(r, sent); err != nil {
		return nil, err
	}
	return &receivedState{messages: sent.messages[:len(sent.messages)-p.lostMessages]}, nil
}

type sentState struct {
	grpc.ServerStream
	ctx      context.Context
	messages []*clusterpb.FetchStateResponse
}

func (s *sentState) Context() context.Context { return s.ctx }

func (s *sentState) Send(m *clusterpb.FetchStateResponse) error {
	s.messages = append(s.messages, proto.CloneOf(m))
	return nil
}

type receivedState struct {
	grpc.ClientStream
	messages []*clusterpb.FetchStateResponse
}

func (s *receivedState) Recv() (*clusterpb.FetchStateResponse, error) {
	if len(s.messages) == 0 {
		return nil, io.EOF
	}
	next := s.messages[0]
	s.messages = s.messages[1:]
	return next, nil
}

// A node fetches the state of a peer. The first transfer breaks off, and must leave no files. The second must store the
// same snapshot as the peer has, and bind the log to the peer's cluster.
func TestFetchedSnapshotEqualsThatOfThePeer(t *testing.T) {
	tier.Slow(t)
	source := openDirWithSnapshot(t)
	first := testcmd.InitRegion(store.FeatureLevel)
	first.Id = []byte("command id 00001")
	first.Version = store.CommandVersion
	first.StampUnixMs = 1_800_000_000_000
	initRegion, err := proto.Marshal(first)
	must.OK(t, err)
	const applied = snapshotIndex + 1
	_, err = source.Store.Apply([]store.Entry{{Index: applied, Term: 3, Data: initRegion}})
	must.OK(t, err)
	source.env.Life.Running.Store(true)
	peer := &statePeer{lostMessages: 1, service: snapshot.NewService(snapshot.Config{
		TakeSnapshot: func(context.Context) error { return raft.ErrNotLeader },
		Applied:      func() uint64 { return applied },
		Life:         source.env.Life,
		Log:          source.Log,
		Store:        source.Store,
		Logger:       source.cfg.Logger,
	})}
	d := newDir(t, memdir.New(t))
	must.OK(t, d.Open(t.Context()))
	needed := &contents{snapshotFloor: applied} // later than the snapshot that the peer has

	if d.fetchFrom(t.Context(), peer, needed, raft.SnapshotSink.Close) == nil {
		t.Fatal("an incomplete transfer succeeded")
	}
	wantEntries(t, d.Log.Snapshots.Path(""))

	peer.lostMessages = 0
	must.OK(t, d.fetchFrom(t.Context(), peer, needed, raft.SnapshotSink.Close))
	want, _, err := source.Log.Snapshots.Newest()
	must.OK(t, err)
	got, _, err := d.Log.Snapshots.Newest()
	must.OK(t, err)
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(raft.SnapshotMeta{}, "ID")); diff != "" {
		t.Errorf("the fetched snapshot (-want +got):\n%s", diff)
	}
	bound, err := d.Identity.Stable.Bytes(KeyCluster)
	must.OK(t, err)
	if want := "cluster id 00001" + "data epoch 00001"; string(bound) != want {
		t.Errorf("the log is bound to %q; want %q", bound, want)
	}
}
