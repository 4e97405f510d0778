package raftnet

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/membership/transport"
	"meridian/cluster/protocol"
)

// pipes is an in-memory Raft stream layer that connects to itself. The client end of each new stream is sent to the
// channel p.dialled, so that a test can break the stream by closing it.
type pipes struct {
	accepted chan net.Conn
	dialled  chan net.Conn
}

func (p pipes) Addr() net.Addr { return new(net.TCPAddr) }
func (p pipes) Close() error   { close(p.accepted); return nil }

func (p pipes) Accept() (net.Conn, error) {
	if c, ok := <-p.accepted; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	p.accepted <- far
	p.dialled <- near
	return breakable{near}, nil
}
func (p pipes) Expire(raft.ServerAddress, time.Time) {}

// breakable is a connection whose failed writes return transport.ErrBroken, as those of a real Raft stream do.
type breakable struct{ net.Conn }

func (c breakable) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		return n, transport.ErrBroken
	}
	return n, nil
}

// fastElections is a stub for the Transport's election hooks. Like a node with a healthy disk, it lets a pre-vote be
// granted to any candidate. It never asks for the early votes that early_votes.go describes.
type fastElections struct{}

func (fastElections) MaySupport(raft.ServerID) bool               { return true }
func (fastElections) MayAskForEarlyVotes() bool                   { return false }
func (fastElections) UnresponsiveLeader() raft.ServerAddress      { return "" }
func (fastElections) Granted(Vote)                                {}
func (fastElections) VoterResponded(time.Duration)                {}
func (fastElections) RepeatPreVote(_ uint64, request func() bool) { request() }

// newLoopback returns a Transport that receives its own requests.
func newLoopback(t *testing.T, cfg Config) (*Transport, pipes) {
	p := pipes{make(chan net.Conn), make(chan net.Conn, maxIdleStreams+1)}
	cfg.Streams = p
	cfg.Timeout = time.Minute
	cfg.Logger = hclog.NewNullLogger()
	cfg.Electable = func(_, _ uint64) bool { return true }
	cfg.MayCampaign = func() bool { return true }
	cfg.Voters = func() ([]raft.ServerID, uint64) { return nil, 0 }
	cfg.Applied = func() (protocol.LogPosition, uint64) { return protocol.LogPosition{}, 0 }
	cfg.Validate = func(context.Context, []*raft.Log) error { return nil }
	cfg.Elections = fastElections{}
	tr := New(cfg)
	t.Cleanup(func() {
		tr.CloseStreams()
		tr.heartbeats.CloseStreams()
		if err := tr.Close(); err != nil {
			t.Error(err)
		}
	})
	return tr, p
}

// Concurrent vote requests fill the pool of idle streams, and all those streams then break. The next request must still
// reach the voter, on a new stream.
func TestVoteRequestsAreRetriedPastBrokenPooledStreams(t *testing.T) {
	for name, ask := range map[string]func(*Transport) error{
		"vote": func(c *Transport) error {
			return c.RequestVote("b", "b", new(raft.RequestVoteRequest), new(raft.RequestVoteResponse))
		},
		"pre-vote": func(c *Transport) error {
			return c.RequestPreVote("b", "b", new(raft.RequestPreVoteRequest), new(raft.RequestPreVoteResponse))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			candidate, p := newLoopback(t, Config{})
			for _, atOnce := range []int{maxIdleStreams, 1} {
				errs := make(chan error, atOnce)
				for range atOnce {
					go func() { errs <- ask(candidate) }()
				}
				synctest.Wait()
				if len(errs) > 0 {
					t.Fatalf("%s: a request returned %v before the voter responded", name, <-errs)
				}
				for range atOnce {
					rpc := <-candidate.NetworkTransport.Consumer()
					rpc.Respond(new(raft.RequestVoteResponse), nil)
					if err := <-errs; err != nil {
						t.Errorf("%s: %v", name, err)
					}
				}
				for range atOnce {
					(<-p.dialled).Close()
				}
			}
		})
	}
}

// A restarted node may know of writes that a candidate's log lacks. It must refuse its vote, and must not campaign with
// such a log itself. Raft alone would compare the candidate's log only with the voter's.
func TestOldLogIsNotElected(t *testing.T) {
	const electionTerm, oldTerm, oldIndex = 7, 3, 99
	for name, ask := range map[string]func(voteSender) error{
		"vote": func(s voteSender) error {
			request := &raft.RequestVoteRequest{Term: electionTerm, LastLogTerm: oldTerm, LastLogIndex: oldIndex}
			return s.RequestVote("b", "b", request, new(raft.RequestVoteResponse))
		},
		"pre-vote": func(s voteSender) error {
			request := &raft.RequestPreVoteRequest{Term: electionTerm, LastLogTerm: oldTerm, LastLogIndex: oldIndex}
			return s.RequestPreVote("b", "b", request, new(raft.RequestPreVoteResponse))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tr, _ := newLoopback(t, Config{Following: func(uint64) bool { return true }})
				tr.cfg.Electable = func(term, index uint64) bool { return term != oldTerm || index != oldIndex }
				run(t, tr)
				if err := ask(tr); !errors.Is(err, errOldLog) {
					t.Errorf("as the candidate, the node returns %v; want errOldLog before it sends anything", err)
				}
				// Raft's own transport skips the candidate's check. The voter's error arrives as text.
				if err := ask(tr.NetworkTransport); err == nil || err.Error() != errOldLog.Error() {
					t.Errorf("as the voter, the node responds with %v; want %q", err, errOldLog)
				}
			})
		})
	}
}

// voteSender is a Raft transport that can request both votes and pre-votes.
type voteSender interface {
	raft.Transport
	raft.WithPreVote
}
