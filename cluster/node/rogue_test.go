package node_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/settings"
	"meridian/store/storetest/must"
)

// A certificate from the region's CA does not make a node a member. A follower accepts Raft messages from an unknown
// node, because that node may have joined and become the leader while the follower was down. It accepts none from a
// removed node. A removed node can only make its start-up call, whose response says that it was removed.
func TestRegionRejectsARemovedNode(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := clustertest.New(t, clustertest.Options{})
		victim := r.Follower()
		before := r.Node(victim).Status()
		const rogue = "retired-9"
		c := r.NonMemberConfig(rogue).Transport
		c.Region, c.NodeID = regionName, rogue
		tr, err := transport.Open(c)
		must.OK(t, err)
		tr.Start()
		defer func() { _ = tr.Close() }()
		voter := r.Config(victim).Voters[victim]

		// The node is not a member, but has not been removed either, so a follower responds to its Raft messages.
		net := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: tr.Raft(), MaxPool: 1, Timeout: 5 * time.Second, MsgpackUseNewTimeFormat: true,
		})
		defer func() { _ = net.Close() }()
		var response raft.AppendEntriesResponse
		header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte(rogue), Addr: []byte(c.Address)}
		stale := &raft.AppendEntriesRequest{RPCHeader: header, Term: 1}
		err = net.AppendEntries(raft.ServerID(voter.ID), raft.ServerAddress(voter.Address), stale, &response)
		if err != nil || response.Term < before.Term {
			t.Fatalf("an unknown node got %+v, %v; want a response with at least term %d", response, err, before.Term)
		}
		net.CloseStreams()

		// Once the node has been removed, the follower ignores it, even with a far higher term.
		waitFor(t, func() bool { return r.Node(r.Leader()).AddAndRemove(rogue, "127.0.0.1:1") == nil })
		waitFor(t, func() bool { return r.Node(victim).KnowsAsRemoved(rogue) })
		err = net.AppendEntries(raft.ServerID(voter.ID), raft.ServerAddress(voter.Address), &raft.AppendEntriesRequest{
			RPCHeader: header,
			Term:      before.Term + 1000,
		}, &response)
		if err == nil || response.Success {
			t.Errorf("the removed node's AppendEntries got %+v, %v; want an error", response, err)
		}
		if after := r.Node(victim).Status(); after.Term >= before.Term+1000 || after.LeaderID == rogue {
			t.Errorf("the follower is in term %d under %q; want it to ignore the removed node's term %d",
				after.Term, after.LeaderID, before.Term+1000)
		}

		// A removed node gets a response only to Enter, the call that it makes at start-up. That response reveals nothing
		// except that the node was removed.
		wantEveryCallDenied(t, tr, voter, "Enter")
		conn, err := tr.Connect(voter.ID, voter.Address)
		must.OK(t, err)
		defer conn.Close()
		entered, err := clusterpb.NewInternodeClient(conn).Enter(t.Context(), new(clusterpb.EnterRequest))
		must.OK(t, err)
		if entered.Term != 0 {
			t.Errorf("Enter reveals the term %d to the removed node; want 0", entered.Term)
		}
		if want := `"members":null,"removed":["` + rogue + `"]}`; !strings.HasSuffix(string(entered.Book), want) {
			t.Errorf("Enter returns the peer list %s; want it to end with %s", entered.Book, want)
		}
	})
}

// Once the region has formed, adding a node to the list of voters in the configuration does not make it a member.
func TestRegionRejectsAConfiguredVoterThatNeverJoined(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const rogue = "planned-9"
		var listed atomic.Bool
		r := clustertest.New(t, clustertest.Options{Configure: func(_ int, c *node.Config) {
			if listed.Load() {
				c.Voters = append(slices.Clone(c.Voters), settings.Voter{ID: rogue, Address: "127.0.0.1:1"})
			}
		}})
		victim := r.Follower()
		must.OK(t, r.Stop(victim))
		listed.Store(true)
		must.OK(t, r.Start(victim))
		r.WaitReady()
		c := r.NonMemberConfig(rogue).Transport
		c.Region, c.NodeID = regionName, rogue
		tr, err := transport.Open(c)
		must.OK(t, err)
		tr.Start()
		defer func() { _ = tr.Close() }()
		wantEveryCallDenied(t, tr, r.Config(victim).Voters[victim], "Enter", "Identify")
	})
}

// wantEveryCallDenied sends an empty message to each method of the service, apart from the exceptions, and expects a
// denial.
func wantEveryCallDenied(t *testing.T, from *transport.Transport, to settings.Voter, exceptions ...string) {
	t.Helper()
	conn, err := from.Connect(to.ID, to.Address)
	must.OK(t, err)
	ctx, service := within(t, 30*time.Second), clusterpb.Internode_ServiceDesc
	wantDenied := func(name string, err error) {
		t.Helper()
		code := status.Code(err)
		// Greet is the RPC with which nodes form a new region. It may fail with FailedPrecondition instead, because
		// this region has already formed.
		late := name == "Greet" && code == codes.FailedPrecondition
		if code != codes.PermissionDenied && !late || !strings.Contains(err.Error(), "is not a member") {
			t.Errorf("%s: %v; want PermissionDenied", name, err)
		}
	}
	t.Cleanup(func() { _ = conn.Close() })
	for _, m := range service.Methods {
		if slices.Contains(exceptions, m.MethodName) {
			continue
		}
		method := "/" + service.ServiceName + "/" + m.MethodName
		wantDenied(m.MethodName, conn.Invoke(ctx, method, &clusterpb.AckRequest{}, &clusterpb.AckResponse{}))
	}
	for _, s := range service.Streams {
		stream, err := conn.NewStream(ctx, &s, "/"+service.ServiceName+"/"+s.StreamName)
		must.OK(t, err)
		must.OK(t, stream.SendMsg(&clusterpb.AckRequest{}))
		must.OK(t, stream.CloseSend())
		wantDenied(s.StreamName, stream.RecvMsg(&clusterpb.AckResponse{}))
	}
}
