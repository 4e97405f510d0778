package remote

import (
	"sync"
	"time"
)

// Bounds of the cooldown of a node that failed to respond. The cooldown doubles after each further failure.
const (
	minCooldown = 500 * time.Millisecond
	maxCooldown = 30 * time.Second
)

// nodeList picks a region's nodes round robin, skipping those that are cooling down after a failure. It is safe for
// concurrent use.
type nodeList struct {
	mu    sync.Mutex
	next  int
	nodes []nodeState
}

type nodeState struct {
	retryAt  time.Time     // when the node may be tried again
	cooldown time.Duration // the current cooldown; 0 if the node is healthy
}

func newNodeList(nodes int) *nodeList { return &nodeList{nodes: make([]nodeState, nodes)} }

// pick returns the index of the next node that is not marked in tried, or -1 if all are marked. When a node's cooldown
// has expired, one caller gets to probe it while the others keep skipping it. If all remaining nodes are cooling down,
// pick returns the node whose cooldown ends first.
func (l *nodeList) pick(now time.Time, tried []bool) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	best := -1
	for i := range l.nodes {
		index := (l.next + i) % len(l.nodes)
		n := &l.nodes[index]
		switch {
		case tried[index]:
		case !n.retryAt.After(now):
			l.next = index + 1
			if n.cooldown > 0 {
				n.retryAt = now.Add(n.cooldown)
			}
			return index
		case best < 0 || n.retryAt.Before(l.nodes[best].retryAt):
			best = index
		}
	}
	return best
}

// markHealthy clears a node's cooldown.
func (l *nodeList) markHealthy(index int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nodes[index] = nodeState{}
}

// markFailed starts or doubles a node's cooldown. It ignores a call that started before the current cooldown did,
// because that failure is already accounted for.
func (l *nodeList) markFailed(index int, started, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := &l.nodes[index]
	if n.cooldown > 0 && started.Before(n.retryAt.Add(-n.cooldown)) {
		return
	}
	n.cooldown = min(max(2*n.cooldown, minCooldown), maxCooldown)
	n.retryAt = now.Add(n.cooldown)
}
