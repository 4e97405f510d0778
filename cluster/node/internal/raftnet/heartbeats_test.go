package raftnet

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// heartbeat returns a request that Raft's transport recognizes as a heartbeat.
func heartbeat(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{Addr: []byte("a")}, Term: term}
}

// run makes the transport deliver incoming requests, in the background, until the test ends.
func run(t *testing.T, tr *Transport) {
	go func() {
		if err := tr.Run(t.Context()); err != nil {
			t.Error(err)
		}
	}()
}

// Raft's fast path handles a heartbeat outside its main loop. Only a follower that is already in the heartbeat's term
// may use it. Any other heartbeat must go to the main loop.
func TestOnlyAFollowerInTheSameTermTakesTheFastPath(t *testing.T) {
	for _, c := range []struct {
		following, term uint64 // following is 0 for a leader or candidate
		fast            bool
	}{{7, 7, true}, {7, 8, false}, {0, 7, false}} {
		synctest.Test(t, func(t *testing.T) {
			tr, _ := newLoopback(t, Config{Following: func(term uint64) bool { return term == c.following }})
			run(t, tr)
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
				rpc := <-tr.Consumer() // stands in for Raft's main loop
				rpc.Respond(new(raft.AppendEntriesResponse), nil)
			}
			if err := <-sent; err != nil {
				t.Errorf("%+v: %v", c, err)
			}
		})
	}
}

// Raft handles a heartbeat outside its main loop, and stores the heartbeat's term. If another request raised the term
// meanwhile, the heartbeat would lower it again. The test blocks a heartbeat of term 7 in its handler. No request that
// could raise the term may reach Raft until that handler has returned.
func TestNoTermIsRaisedUnderAHeartbeatOnTheFastPath(t *testing.T) {
	for name, send := range map[string]func(*Transport) error{
		"its own campaign": func(tr *Transport) error {
			return tr.RequestPreVote("b", "b", new(raft.RequestPreVoteRequest), new(raft.RequestPreVoteResponse))
		},
		"a vote": func(tr *Transport) error {
			return tr.RequestVote("b", "b", &raft.RequestVoteRequest{Term: 8}, new(raft.RequestVoteResponse))
		},
		"entries": func(tr *Transport) error {
			return tr.AppendOnce("b", "b", &raft.AppendEntriesRequest{Term: 8, PrevLogEntry: 1}, new(raft.AppendEntriesResponse))
		},
		"a heartbeat": func(tr *Transport) error {
			return tr.AppendOnce("b", "b", heartbeat(8), new(raft.AppendEntriesResponse))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			tr, _ := newLoopback(t, Config{Following: func(term uint64) bool { return term == 7 }})
			run(t, tr)
			handled := make(chan struct{})
			tr.SetHeartbeatHandler(func(rpc raft.RPC) {
				<-handled
				rpc.Respond(new(raft.AppendEntriesResponse), nil)
			})
			sent := make(chan error)
			go func() { sent <- tr.AppendEntries("b", "b", heartbeat(7), new(raft.AppendEntriesResponse)) }()
			synctest.Wait()
			go func() { sent <- send(tr) }()
			synctest.Wait()
			var rpc raft.RPC
			select {
			case rpc = <-tr.Consumer():
				t.Errorf("%s: the request reached Raft while the heartbeat was being handled", name)
				close(handled)
			default:
				close(handled)
				rpc = <-tr.Consumer()
			}
			rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			for range 2 {
				if err := <-sent; err != nil {
					t.Errorf("%s: %v", name, err)
				}
			}
		})
	}
}

// The fast path handles one heartbeat at a time. A second one that arrives meanwhile must go to Raft's main loop.
func TestSecondHeartbeatDoesNotShareTheFastPath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, _ := newLoopback(t, Config{Following: func(uint64) bool { return true }})
		run(t, tr)
		var onFastPath atomic.Int32
		release := make(chan struct{})
		tr.SetHeartbeatHandler(func(rpc raft.RPC) {
			onFastPath.Add(1)
			<-release
			rpc.Respond(new(raft.AppendEntriesResponse), nil)
		})
		sent := make(chan error, 2)
		for range 2 {
			go func() { sent <- tr.AppendEntries("b", "b", heartbeat(7), new(raft.AppendEntriesResponse)) }()
			synctest.Wait()
		}
		close(release)
		if got := onFastPath.Load(); got != 1 {
			t.Fatalf("%d heartbeats were on the fast path at once; want 1", got)
		}
		rpc := <-tr.Consumer() // stands in for Raft's main loop
		rpc.Respond(new(raft.AppendEntriesResponse), nil)
		for range 2 {
			if err := <-sent; err != nil {
				t.Error(err)
			}
		}
	})
}
