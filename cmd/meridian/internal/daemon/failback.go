package daemon

import (
	"context"
	"errors"
	"sync"
	"time"

	"meridian/cluster/node"
)

const (
	// failbackTopic asks the leader whether balancers may return. The response is the reason why not, or empty.
	failbackTopic node.Topic = "failback"
	// verdictLifetime bounds the work that unauthenticated probes can cause.
	verdictLifetime = 500 * time.Millisecond
	verdictTimeout  = time.Second
)

// failbackCheck gives any node the leader's recent verdict, because a Service hides which node leads.
type failbackCheck struct {
	node *node.Node

	mu      sync.Mutex
	expires time.Time
	verdict error
}

// newFailbackCheck also makes the node answer the others with the result of decide.
func newFailbackCheck(node *node.Node, decide func(context.Context) error) *failbackCheck {
	node.HandlePeerQuery(failbackTopic, func(ctx context.Context, _ []byte) ([]byte, error) {
		if err := decide(ctx); err != nil {
			return []byte(err.Error()), nil
		}
		return nil, nil
	})
	return &failbackCheck{node: node}
}

func (f *failbackCheck) check(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Now().Before(f.expires) {
		return f.verdict
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), verdictTimeout) // other probes share the result
	defer cancel()
	reason, err := f.node.QueryLeader(ctx, failbackTopic, nil)
	if len(reason) > 0 {
		err = errors.New(string(reason))
	}
	f.verdict = err
	f.expires = time.Now().Add(verdictLifetime)
	return err
}
