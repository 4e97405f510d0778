package admission

import (
	"slices"
	"sync"
	"time"

	"meridian/cluster/protocol"
)

// How long a rejected process stays listed. A duplicate handshakes once and exits, so it is kept for longer than a
// moved or foreign node, which keeps retrying.
const (
	duplicateRetention = 10 * time.Minute
	rejectionRetention = 10 * time.Second
)

// rejectedNodes lists the processes that this node has recently rejected. For each node id it keeps at most one
// duplicate and one other entry.
type rejectedNodes struct {
	mu      sync.Mutex
	entries []rejectedNode
}

type rejectedNode struct {
	protocol.DuplicateNode
	until time.Time
}

// RejectedNodes returns the processes whose handshake this node has recently rejected.
func (a *Admitter) RejectedNodes() []protocol.DuplicateNode { return a.rejected.list() }

func (s *rejectedNodes) list() (list []protocol.DuplicateNode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, node := range s.entries {
		if time.Now().Before(node.until) {
			list = append(list, node.DuplicateNode)
		}
	}
	return list
}

// DuplicateCount returns how many of RejectedNodes are duplicates of a running member.
func (a *Admitter) DuplicateCount() int64 {
	duplicates := slices.DeleteFunc(a.RejectedNodes(), func(node protocol.DuplicateNode) bool { return !node.Copy })
	return int64(len(duplicates))
}

// ForeignNodeCount returns how many of RejectedNodes belong to another region.
func (a *Admitter) ForeignNodeCount() int64 {
	foreign := slices.DeleteFunc(a.RejectedNodes(), func(node protocol.DuplicateNode) bool { return !node.Foreign })
	return int64(len(foreign))
}

// add lists a rejected process or refreshes its entry, and reports whether it was not listed before.
func (s *rejectedNodes) add(node protocol.DuplicateNode) bool {
	isNew := !slices.Contains(s.list(), node)
	retention := rejectionRetention
	if node.Copy {
		retention = duplicateRetention
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries = slices.DeleteFunc(s.entries, func(old rejectedNode) bool {
		return old.ID == node.ID && old.Copy == node.Copy
	})
	s.entries = append(s.entries, rejectedNode{node, time.Now().Add(retention)})
	return isNew
}

// clearMoved unlists a member whose address has now been accepted, and a foreign node with the same id. An entry for a
// duplicate stays.
func (s *rejectedNodes) clearMoved(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries = slices.DeleteFunc(s.entries, func(old rejectedNode) bool { return old.ID == id && !old.Copy })
}
