package members

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/store/storepb"
)

// page is what a Book keeps and tells. All of it only grows or has a number that does, so pages merge in any order.
type page struct {
	Identity []byte           `json:"identity,omitempty"` // cluster id and data epoch
	Restored time.Time        `json:"restored,omitzero"`
	Index    uint64           `json:"index"`             // of the configuration; 0: there was none yet
	Members  []protocol.Peer  `json:"members"`           // with Raft's addresses
	Removed  []string         `json:"removed,omitempty"` // were members before
	Nodes    map[string]entry `json:"nodes,omitempty"`
}

// entry is what Raft's configuration does not say of a node.
type entry struct {
	Address string `json:"address,omitempty"`
	Start   uint64 `json:"start,omitempty"` // of the run that announced the address; 0: it joined with it
	Key     []byte `json:"key,omitempty"`   // stays after a removal, so that the node can be told of that
}

func (p *page) text() []byte {
	text, _ := json.Marshal(p) // never fails for these types
	return text
}

func (p *page) clone() *page {
	c := *p
	c.Removed = slices.Clone(p.Removed)
	c.Nodes = make(map[string]entry)
	maps.Copy(c.Nodes, p.Nodes)
	return &c
}

// find returns a member, the zero one for another node.
func (p *page) find(id string) protocol.Peer {
	if i := slices.IndexFunc(p.Members, func(m protocol.Peer) bool { return m.ID == id }); i >= 0 {
		return p.Members[i]
	}
	return protocol.Peer{}
}

func (p *page) addressOf(id string) string { return cmp.Or(p.Nodes[id].Address, p.find(id).Address) }

// configure takes a committed configuration, if it is newer.
func (p *page) configure(index uint64, members []protocol.Peer) {
	if index <= p.Index {
		return
	}
	before := p.Members
	formed := p.Index > 0
	p.Index = index
	p.Members = members
	for _, m := range before {
		if formed && p.find(m.ID).ID == "" {
			p.remove(m.ID)
		}
	}
}

func (p *page) remove(id string) {
	if !slices.Contains(p.Removed, id) {
		p.Removed = append(p.Removed, id)
	}
}

func (p *page) learn(id string, news entry) {
	e := p.Nodes[id]
	if e.Address == "" || news.Start > e.Start {
		e.Address = news.Address
		e.Start = news.Start
	}
	if e.Key == nil {
		e.Key = news.Key
	}
	p.Nodes[id] = e
}

func (p *page) seat(s *storepb.Seat) {
	p.learn(s.Id, entry{Address: s.Address, Key: s.Key})
	if s.Role == storepb.Seat_REMOVED {
		p.remove(s.Id)
	}
}

// forkedFrom reports whether p is further than another page and has never heard of one of its members. It would read as their removal.
func (p *page) forkedFrom(other *page) bool {
	return other.Index > 0 && p.Index >= other.Index && slices.ContainsFunc(other.Members, func(m protocol.Peer) bool {
		_, seated := p.Nodes[m.ID]
		return !seated && p.find(m.ID).ID == "" && !slices.Contains(p.Removed, m.ID)
	})
}

func (p *page) merge(theirs *page) {
	p.Identity = theirs.Identity
	p.Restored = theirs.Restored
	p.configure(theirs.Index, theirs.Members)
	for _, id := range theirs.Removed {
		p.remove(id)
	}
	for id, e := range theirs.Nodes {
		p.learn(id, e)
	}
}
