package api

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store/storepb"
)

// linkAttemptTimeout limits a request to one node of another region. It covers a write during an election there.
const linkAttemptTimeout = 10 * time.Second

// linkTransport calls SyncKeys in linked regions. It keeps one client for each, so that connections are reused.
type linkTransport struct {
	region string
	now    func() time.Time

	mu      sync.Mutex
	clients map[string]linkClient
}

// linkClient is a client together with the entry that it was made from.
type linkClient struct {
	*client.Client
	peer *storepb.TrustedRegion
}

func newLinkTransport(region string, now func() time.Time) *linkTransport {
	return &linkTransport{region: region, now: now, clients: map[string]linkClient{}}
}

// Send implements replicate.Transport.
func (t *linkTransport) Send(
	ctx context.Context, peer *storepb.TrustedRegion, secret crypto.Secret, request []byte,
) (replicate.Reply, error) {
	c, err := t.clientFor(peer, secret)
	if err != nil {
		return replicate.Reply{}, err
	}
	var reply replicate.Reply
	// The client tries each endpoint once. A second round covers a lone endpoint whose idle connection has broken.
	for range 2 {
		_, err = c.SendRows(ctx, protocol.ActionSyncKeys, nil, request, &reply)
		if !errors.Is(err, client.ErrOutcomeUnknown) || ctx.Err() != nil {
			break
		}
	}
	return reply, t.classify(peer.Id, err)
}

// classify turns an error with which a region has definitely rejected a request into a *replicate.RejectedError. It
// wraps any other error response of a node in a *replicate.ResponseError.
func (t *linkTransport) classify(peer string, err error) error {
	e, ok := errors.AsType[*client.Error](err)
	if !ok {
		return err
	}
	message := strings.TrimSuffix(actions.Excerpt(e.Message), ".")
	if e.Status >= http.StatusTooManyRequests || errors.Is(err, client.ErrOutcomeUnknown) {
		if e.Code == client.CodeHTTP { // a gateway has responded in place of the region
			return err
		}
		return &replicate.ResponseError{Err: err, Message: message}
	}
	switch e.Code {
	case protocol.CodeInvalidAccessKeyIdNotFound, protocol.CodeSignatureDoesNotMatch:
		return &replicate.RejectedError{Text: peer + " does not accept the link with " + t.region + ", because " +
			"it was restored, untrusted or linked again: " +
			"run meridian region trust --both --replicas --create-user"}
	}
	return &replicate.RejectedError{Text: peer + " responds: " + message}
}

func (t *linkTransport) clientFor(peer *storepb.TrustedRegion, secret crypto.Secret) (*client.Client, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old, found := t.clients[peer.Id]
	if found && proto.Equal(old.peer, peer) {
		return old.Client, nil
	}
	c, err := client.New(client.Config{
		Endpoints:   peer.Endpoints,
		AccessKeyID: protocol.LinkKeyPrefix + t.region,
		Secret:      bytes.Clone(secret),
		CA:          []byte(peer.Ca),
		OnlyCA:      peer.Ca != "",
		Timeout:     linkAttemptTimeout,
		Now:         t.now,
	})
	if err != nil {
		return nil, err
	}
	if found {
		old.Close()
	}
	t.clients[peer.Id] = linkClient{c, peer}
	return c, nil
}

func (t *linkTransport) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.clients {
		c.Close()
	}
}
