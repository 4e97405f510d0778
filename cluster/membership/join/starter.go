package join

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/membership/transport"
)

const (
	retryInterval = 500 * time.Millisecond
	maxQueryBytes = 4 << 10
)

// Starter finds the region for a host that has no data. It asks the host's peers for their status, and tells them its
// own, until a member admits the host or the host must found the region.
//
// Three rules keep the same hosts from serving two regions, whichever of them are killed, cut off or lose their disks:
//
//  1. A host joins if any peer is a member.
//  2. Only the first host in the list founds, and only if every peer has just proved the secret and reported the same
//     list and no region. A host that asks to be admitted does not count as having no region.
//  3. A new region serves only once every host in the list has joined it (see roster.Region.Forming). From then on,
//     every one of them that keeps its disk prevents rule 2.
type Starter struct {
	Host    // Run closes its Listener
	Secret  joinsecret.Secret
	Status  PeerStatus // this host's; Run sets State
	Request Request    // Run sets Time, Peers and Proof
	// OnWait is called with each new reason for waiting, which is one line that says what to do.
	OnWait func(reason string)

	joining atomic.Bool
}

// Run returns the response of the member that admitted the host, or nil if the host must found the region. It waits for
// as long as that takes, and fails only if ctx is done or waiting cannot help.
func (s *Starter) Run(ctx context.Context) (*Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	var handlers sync.WaitGroup
	defer handlers.Wait()
	defer cancel()
	defer s.Listener.Close()
	if len(s.Status.Peers) > 1 { // a host on its own may have no secret
		handlers.Go(func() { s.accept(ctx, &handlers, s.serveQuery) })
	}

	for lastReason := ""; ; {
		response, err := s.attempt(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if !errors.As(err, new(TemporaryError)) {
			return response, err
		}
		if err.Error() != lastReason {
			lastReason = err.Error()
			s.OnWait(lastReason)
		}
		if err := wait.Sleep(ctx, retryInterval, nil); err != nil {
			return nil, err
		}
	}
}

// attempt queries all peers and acts on their replies. It returns a TemporaryError if the host must wait.
func (s *Starter) attempt(ctx context.Context) (*Response, error) {
	members, err := decide(s.Status, s.queryPeers(ctx))
	if err != nil || len(members) == 0 {
		return nil, err
	}
	s.joining.Store(true)
	var firstErr error
	for _, address := range members {
		request := s.Request
		request.Time = time.Now()
		request.Peers = s.Status.Peers
		response, err := s.call(ctx, address, request, ResponseTimeout+2*connectTimeout)
		if !errors.As(err, new(TemporaryError)) {
			return response, err
		}
		if firstErr == nil {
			firstErr = err
		}
	}
	s.joining.Store(false)
	return nil, firstErr
}

// queryPeers asks all other hosts for their status concurrently.
func (s *Starter) queryPeers(ctx context.Context) []peerReply {
	var replies []peerReply
	for _, address := range s.Status.Peers {
		if address != s.Status.Address {
			replies = append(replies, peerReply{address: address})
		}
	}
	var queries sync.WaitGroup
	for i := range replies {
		reply := &replies[i]
		queries.Go(func() {
			response, err := s.call(ctx, reply.address, Request{Query: true}, connectTimeout)
			switch {
			case err != nil:
				reply.err = err
			case response.Status == nil:
				reply.err = fmt.Errorf("%s sent no status: run the same build on all hosts", reply.address)
			default:
				reply.status = *response.Status
			}
		})
	}
	queries.Wait()
	return replies
}

// call sends a request with the proof of the secret, and returns the response if it has a valid proof too. The text of
// any other response is ignored, because anyone may have sent it. Every error is a TemporaryError, except for a final
// rejection by a member.
func (s *Starter) call(ctx context.Context, address string, r Request, timeout time.Duration) (*Response, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := s.connect(ctx, address, nil)
	if err != nil {
		return nil, unreachableError(address, err)
	}
	defer conn.NetConn().Close()
	r.Proof, err = s.Secret.Proof(conn, joinsecret.Client)
	if err != nil {
		return nil, unreachableError(address, err)
	}
	response, err := exchange(ctx, conn, r)
	if err != nil {
		return nil, unreachableError(address, err)
	}
	if !s.Secret.IsProof(response.Proof, conn, joinsecret.Server) {
		return nil, TemporaryError{fmt.Errorf("%s does not have this join secret: it has another one, or was "+
			"started without one. Give every host the same --join-secret file", address)}
	}
	if err := response.rejection(); err != nil {
		return nil, err
	}
	return response, nil
}

// unreachableError describes a failed call. The text has no port numbers of the connection, so it stays the same for as
// long as the cause does.
func unreachableError(address string, err error) error {
	reason := "no response"
	if known, ok := transport.KnownReason(err); ok {
		reason = known
	}
	return TemporaryError{fmt.Errorf("cannot reach %s (%s): start that host, open that port, or correct --peers",
		address, reason)}
}

// serveQuery tells a peer that has the secret this host's status. Any other caller gets an empty response.
func (s *Starter) serveQuery(conn *tls.Conn) {
	var request Request
	if json.NewDecoder(io.LimitReader(conn, maxQueryBytes)).Decode(&request) != nil {
		return // a member's callback sends no request
	}
	status := s.Status
	status.State = Empty
	if s.joining.Load() {
		status.State = Joining
	}
	response := &Response{Passing: true, Refusal: "the host at this address has not joined a region yet"}
	if proof, ok := Authenticate(s.Secret, &request, conn); ok && request.Query {
		response = &Response{Proof: proof, Status: &status}
	}
	_ = json.NewEncoder(conn).Encode(response) // the peer reports the failure and asks again
}

// Authenticate reports whether a request that arrived on conn proves the secret. If so, it returns the proof for the
// response.
func Authenticate(secret joinsecret.Secret, r *Request, conn *tls.Conn) (proof []byte, ok bool) {
	if !secret.IsProof(r.Proof, conn, joinsecret.Client) {
		return nil, false
	}
	proof, err := secret.Proof(conn, joinsecret.Server)
	return proof, err == nil
}
