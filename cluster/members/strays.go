package members

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// Stray is a process that has greeted as a member, but is not the one at the member's address.
type Stray struct {
	ID      string `json:"id"`
	Address string `json:"address"`           // that it has named
	Known   string `json:"known_address"`     // that the region has
	Copy    bool   `json:"copy"`              // another process answers there; else none does
	Foreign bool   `json:"foreign,omitempty"` // it has the data of another region
}

// String says what is wrong, and what to do.
func (s Stray) String() string {
	if s.Copy {
		return fmt.Sprintf("%s was running when a copy of it was started as %s, which was turned away. Keep one of the two stopped for good", s.ID, s.Address)
	}
	if s.Foreign {
		return fmt.Sprintf("%s at %s belongs to another region of the same name, with other data, as after a restore or a recover. Stop the nodes of the one that is not to serve", s.ID, s.Address)
	}
	return fmt.Sprintf("%s announces %s, but is reached neither there nor at %s, where it was. Check its listen.cluster.advertise, and the firewall before that port",
		s.ID, s.Address, s.Known)
}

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
	Stray
	until time.Time
}

// Strays returns the processes that this node has turned away lately.
func (g *Gate) Strays() []Stray { return g.strays.list() }

func (s *strays) list() (list []Stray) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.shown {
		if time.Now().Before(one.until) {
			list = append(list, one.Stray)
		}
	}
	return list
}

// Copies counts the copies among Strays.
func (g *Gate) Copies() int64 {
	return int64(len(slices.DeleteFunc(g.Strays(), func(one Stray) bool { return !one.Copy })))
}

// Foreigners counts the nodes of another region among Strays.
func (g *Gate) Foreigners() int64 {
	return int64(len(slices.DeleteFunc(g.Strays(), func(one Stray) bool { return !one.Foreign })))
}

// add reports whether the stray is news.
func (s *strays) add(one Stray) bool {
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
