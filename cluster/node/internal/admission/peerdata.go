package admission

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// peerData is the content of a PeerList, as it is stored and sent to peers. Its parts either only grow or carry a
// number that only grows, so copies can be merged in any order.
type peerData struct {
	Identity []byte              `json:"identity,omitempty"` // cluster id and data epoch
	Restored time.Time           `json:"restored,omitzero"`
	Index    uint64              `json:"index"`             // of the Raft configuration; 0 before the first
	Members  []protocol.Peer     `json:"members"`           // with their Raft addresses
	Removed  []string            `json:"removed,omitempty"` // ids of former members
	Nodes    map[string]nodeInfo `json:"nodes,omitempty"`
}

// nodeInfo holds the facts about a node that the Raft configuration lacks.
type nodeInfo struct {
	Address string `json:"address,omitempty"`
	Start   uint64 `json:"start,omitempty"` // the run that announced Address; 0 if the node joined with it
	Key     []byte `json:"key,omitempty"`   // kept after removal, so that the node can connect and learn of it
}

func (p *peerData) marshal() []byte {
	encoded, _ := json.Marshal(p) // never fails for these types
	return encoded
}

func (p *peerData) clone() *peerData {
	c := *p
	c.Removed = slices.Clone(p.Removed)
	c.Nodes = make(map[string]nodeInfo)
	maps.Copy(c.Nodes, p.Nodes)
	return &c
}

// find returns the member with the given id, or the zero Peer if there is none.
func (p *peerData) find(id string) protocol.Peer {
	if i := slices.IndexFunc(p.Members, func(m protocol.Peer) bool { return m.ID == id }); i >= 0 {
		return p.Members[i]
	}
	return protocol.Peer{}
}

func (p *peerData) addressOf(id string) string {
	return cmp.Or(p.Nodes[id].Address, p.find(id).Address)
}

// applyConfiguration adopts a committed configuration if it is newer than the current one. Members that are no longer
// in it are marked as removed, unless they came from bootstrap.voters and not from a configuration.
func (p *peerData) applyConfiguration(index uint64, members []protocol.Peer) {
	if index <= p.Index {
		return
	}
	previous := p.Members
	bootstrapped := p.Index > 0
	p.Index = index
	p.Members = members
	for _, m := range previous {
		if bootstrapped && p.find(m.ID).ID == "" {
			p.remove(m.ID)
		}
	}
}

func (p *peerData) remove(id string) {
	if !slices.Contains(p.Removed, id) {
		p.Removed = append(p.Removed, id)
	}
}

// mergeNode merges an update into a node's entry. The address announced by the later run wins, and a known key is never
// replaced.
func (p *peerData) mergeNode(id string, update nodeInfo) {
	e := p.Nodes[id]
	if e.Address == "" || update.Start > e.Start {
		e.Address = update.Address
		e.Start = update.Start
	}
	if e.Key == nil {
		e.Key = update.Key
	}
	p.Nodes[id] = e
}

// applySpec merges one entry of the desired membership.
func (p *peerData) applySpec(s *storepb.Seat) {
	p.mergeNode(s.Id, nodeInfo{Address: s.Address, Key: s.Key})
	if s.Role == storepb.Seat_REMOVED {
		p.remove(s.Id)
	}
}

// forkedFrom reports whether p is at least as recent as other and yet has never heard of one of other's members. The
// two then describe different histories, and merging them would wrongly mark that member as removed.
func (p *peerData) forkedFrom(other *peerData) bool {
	return other.Index > 0 && p.Index >= other.Index && slices.ContainsFunc(other.Members, func(m protocol.Peer) bool {
		_, known := p.Nodes[m.ID]
		return !known && p.find(m.ID).ID == "" && !slices.Contains(p.Removed, m.ID)
	})
}

// merge adds remote's configuration, removals and nodes to p. It overwrites p's Identity and Restored with remote's, so
// the caller must have compared the identities.
func (p *peerData) merge(remote *peerData) {
	p.Identity = remote.Identity
	p.Restored = remote.Restored
	p.applyConfiguration(remote.Index, remote.Members)
	for _, id := range remote.Removed {
		p.remove(id)
	}
	for id, e := range remote.Nodes {
		p.mergeNode(id, e)
	}
}
