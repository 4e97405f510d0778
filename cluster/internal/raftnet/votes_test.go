package raftnet

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// pipes are streams to a voter, which can be broken.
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
	return near, nil
}

func TestVotesGetPastDeadStreams(t *testing.T) {
	for name, ask := range map[string]func(*Transport) error{
		"vote": func(c *Transport) error {
			return c.RequestVote("b", "b", new(raft.RequestVoteRequest), new(raft.RequestVoteResponse))
		},
		"pre-vote": func(c *Transport) error {
			return c.RequestPreVote("b", "b", new(raft.RequestPreVoteRequest), new(raft.RequestPreVoteResponse))
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := pipes{make(chan net.Conn), make(chan net.Conn, MaxIdleStreams+1)}
			network := raft.NewNetworkTransport(p, MaxIdleStreams, time.Minute, io.Discard) // it answers itself
			defer network.Close()
			defer network.CloseStreams()
			candidate := &Transport{NetworkTransport: network, cfg: Config{Electable: func(_, _ uint64) bool { return true }}}
			for _, atOnce := range []int{MaxIdleStreams, 1} {
				errs := make(chan error, atOnce)
				for range atOnce {
					go func() { errs <- ask(candidate) }()
				}
				if synctest.Wait(); len(errs) > 0 {
					t.Fatalf("%s: got %v; want errs to be empty", name, <-errs)
				}
				for range atOnce {
					rpc := <-network.Consumer()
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
