package members

import (
	"slices"
	"sync"
	"time"

	"meridian/cluster/api/protocol"
)

// For how long a stray is told of. A copy greets once and ends; a node that has moved greets again and again.
const (
	copyShown  = 10 * time.Minute
	movedShown = 10 * time.Second
)

// strays are those that a node has turned away lately, at most one of each kind for a member.
type strays struct {
	mu    sync.Mutex
	shown []shownStray
}

type shownStray struct {
	protocol.DuplicateNode
	until time.Time
}

// Strays returns the processes that this node has turned away lately.
func (g *Gate) Strays() []protocol.DuplicateNode { return g.strays.list() }

func (s *strays) list() (list []protocol.DuplicateNode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.shown {
		if time.Now().Before(one.until) {
			list = append(list, one.DuplicateNode)
		}
	}
	return list
}

// Copies counts the copies among Strays.
func (g *Gate) Copies() int64 {
	return int64(len(slices.DeleteFunc(g.Strays(), func(one protocol.DuplicateNode) bool { return !one.Copy })))
}

// Foreigners counts the nodes of another region among Strays.
func (g *Gate) Foreigners() int64 {
	return int64(len(slices.DeleteFunc(g.Strays(), func(one protocol.DuplicateNode) bool { return !one.Foreign })))
}

// add reports whether the stray is news.
func (s *strays) add(one protocol.DuplicateNode) bool {
	news := !slices.Contains(s.list(), one)
	shown := movedShown
	if one.Copy {
		shown = copyShown
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shown = slices.DeleteFunc(s.shown, func(old shownStray) bool { return old.ID == one.ID && old.Copy == one.Copy })
	s.shown = append(s.shown, shownStray{one, time.Now().Add(shown)})
	return news
}

// arrived takes back that a member has moved.
func (s *strays) arrived(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shown = slices.DeleteFunc(s.shown, func(old shownStray) bool { return old.ID == id && !old.Copy })
}
