package raftnet

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// heartbeat returns a request that Raft's transport takes for a heartbeat.
func heartbeat(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{Addr: []byte("a")}, Term: term}
}

func TestOnlyAFollowerInTheSameTermTakesTheFastPath(t *testing.T) {
	for _, c := range []struct {
		following, term uint64 // following is 0 for a leader or candidate
		fast            bool
	}{{7, 7, true}, {7, 8, false}, {0, 7, false}} {
		synctest.Test(t, func(t *testing.T) {
			tr, _ := newLoopback(t, Config{Following: func(term uint64) bool { return term == c.following }})
			var fast atomic.Bool
			tr.SetHeartbeatHandler(func(rpc raft.RPC) {
				fast.Store(true)
				rpc.Respond(new(raft.AppendEntriesResponse), nil)
			})
			sent := make(chan error)
			go func() { sent <- tr.AppendEntries("b", "b", heartbeat(c.term), new(raft.AppendEntriesResponse)) }()
			synctest.Wait()
			if fast.Load() != c.fast {
				t.Errorf("%+v: the heartbeat took the fast path: %t", c, fast.Load())
			}
			if !fast.Load() {
				rpc := <-tr.Consumer() // Raft's main loop
				rpc.Respond(new(raft.AppendEntriesResponse), nil)
			}
			if err := <-sent; err != nil {
				t.Errorf("%+v: %v", c, err)
			}
		})
	}
}

// A heartbeat that has found a follower would otherwise reset the term of the candidate that the node has become.
func TestCampaignWaitsForAHeartbeatOnTheFastPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, _ := newLoopback(t, Config{Following: func(uint64) bool { return true }})
		handled := make(chan struct{})
		tr.SetHeartbeatHandler(func(rpc raft.RPC) {
			<-handled
			rpc.Respond(new(raft.AppendEntriesResponse), nil)
		})
		sent := make(chan error)
		go func() { sent <- tr.AppendEntries("b", "b", heartbeat(7), new(raft.AppendEntriesResponse)) }()
		synctest.Wait()
		go func() {
			sent <- tr.RequestPreVote("b", "b", new(raft.RequestPreVoteRequest), new(raft.RequestPreVoteResponse))
		}()
		synctest.Wait()
		select {
		case <-tr.NetworkTransport.Consumer():
			t.Fatal("the pre-vote was sent while the heartbeat was being handled")
		default:
		}
		close(handled)
		rpc := <-tr.NetworkTransport.Consumer()
		rpc.Respond(new(raft.RequestPreVoteResponse), nil)
		for range 2 {
			if err := <-sent; err != nil {
				t.Error(err)
			}
		}
	})
}
