package admission

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/wait"
	"meridian/cluster/node/internal/lease"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// PeerList holds the members of the region with their addresses and public keys. It is safe for concurrent use.
//
// The members are those of the latest Raft configuration that this node has applied, or that a peer has applied and
// reported. Before the first configuration they are bootstrap.voters. A configuration that is only in the log does not
// count, because the next leader may discard it. The list is persisted in Raft's stable store, so a node that has lost
// its state can still find its peers.
type PeerList struct {
	// OnAddressInvalid is called for a member that has changed its address or left the configuration. Set it before
	// sharing the list.
	OnAddressInvalid func(id string)
	// OnRemoved is called for a node for which IsRemoved has become true. Set it before sharing the list.
	OnRemoved func(id string)

	bootTime func() lease.Instant
	values   raftlog.Values

	applied atomic.Pointer[appliedConfiguration]
	current atomic.Pointer[peerData] // immutable; replaced as a whole by update
	writeMu sync.Mutex
	changed chan struct{}
}

// appliedConfiguration is a Raft configuration that the FSM has applied, with the time at which this process saw it.
type appliedConfiguration struct {
	members lease.Members
	since   lease.Instant
}

const keyMembers = "meridian.members"

// OpenPeerList loads the peer list from the stable store. If no Raft configuration has been stored yet, the members are
// bootstrapVoters, if any are given.
func OpenPeerList(values raftlog.Values, bootstrapVoters []protocol.Peer, bootTime func() lease.Instant) (*PeerList, error) {
	p := new(peerData)
	if err := values.Load(keyMembers, p); err != nil {
		return nil, err
	}
	if p.Index == 0 && len(bootstrapVoters) > 0 {
		p.Members = bootstrapVoters
	}
	l := &PeerList{
		OnAddressInvalid: func(string) {},
		OnRemoved:        func(string) {},
		bootTime:         bootTime,
		values:           values,
		changed:          make(chan struct{}, 1),
	}
	l.applied.Store(&appliedConfiguration{since: bootTime()})
	l.current.Store(p.clone())
	return l, nil
}

// ParsePeerList decodes the output of [PeerList.Marshal] into a read-only list for looking up members.
func ParsePeerList(encoded []byte) (*PeerList, error) {
	p := new(peerData)
	if err := json.Unmarshal(encoded, p); err != nil {
		return nil, err
	}
	l := new(PeerList)
	l.current.Store(p)
	return l, nil
}

// update applies edit to a copy of the list. If that changed anything, it persists the copy, then publishes it, and
// then signals Changed and runs the callbacks. The callbacks run under writeMu, so they must not modify the list.
func (l *PeerList) update(edit func(*peerData)) error {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	old := l.current.Load()
	p := old.clone()
	edit(p)
	if reflect.DeepEqual(p, old) {
		return nil
	}
	if err := l.values.Save(keyMembers, p); err != nil {
		return err
	}
	l.current.Store(p)
	wait.Signal(l.changed)
	for _, id := range p.Removed[len(old.Removed):] {
		l.OnRemoved(id)
	}
	for _, m := range old.Members {
		if p.addressOf(m.ID) != old.addressOf(m.ID) || p.find(m.ID).ID == "" {
			l.OnAddressInvalid(m.ID)
		}
	}
	return nil
}

// Apply records a Raft-encoded configuration that the FSM has applied at index. An older one is ignored.
func (l *PeerList) Apply(index uint64, configuration []byte) error {
	servers := raft.DecodeConfiguration(configuration).Servers
	if l.applied.Load().members.Index < index {
		l.applied.Store(&appliedConfiguration{SplitBySuffrage(servers, index), l.bootTime()})
	}
	return l.update(func(p *peerData) { p.applyConfiguration(index, PeersOf(servers)) })
}

// ApplyDesiredMembership records the addresses, keys and removals in the desired membership that the FSM has applied.
// It never replaces an address or key that is already recorded for a node. It also records the region's identity
// (cluster id and data epoch) and the time of the restore that began the epoch, if any.
func (l *PeerList) ApplyDesiredMembership(identity []byte, restored time.Time, desired *storepb.Roster) error {
	return l.update(func(p *peerData) {
		p.Identity = identity
		p.Restored = restored
		for _, spec := range desired.Seats {
			p.applySpec(spec)
		}
	})
}

// announceAddress records a new address of node id, announced by its run number start. The entry always gets a higher
// number than the one it replaces, so that it wins when lists are merged.
func (l *PeerList) announceAddress(id, address string, start uint64) error {
	return l.update(func(p *peerData) {
		if address != p.addressOf(id) {
			p.mergeNode(id, nodeInfo{Address: address, Start: max(start, p.Nodes[id].Start+1)})
		}
	})
}

// Changed returns a channel that is signaled after each change. It supports only one receiver.
func (l *PeerList) Changed() <-chan struct{} { return l.changed }

// Marshal encodes the list for another node, which passes it to Merge.
func (l *PeerList) Marshal() []byte { return l.current.Load().marshal() }

// errForeign means that a node has this region's name and CA but different data, for example after a restore.
var errForeign = errors.New("it belongs to another region of this name")

// Merge adds the contents of another node's encoded list. It returns errForeign if the two lists have different
// identities or have forked. It ignores empty input, which older builds send, and any input while either list lacks an
// identity. A list that has no members yet skips these comparisons and accepts any list.
func (l *PeerList) Merge(encoded []byte) error {
	if len(encoded) == 0 {
		return nil
	}
	remote := new(peerData)
	local := l.current.Load()
	if err := json.Unmarshal(encoded, remote); err != nil {
		return err
	}
	switch {
	case len(local.Members) == 0: // a joining node has no list yet and accepts any
	// without both identities the lists cannot be compared
	case local.Identity == nil || remote.Identity == nil:
		return nil
	case !bytes.Equal(local.Identity, remote.Identity), remote.forkedFrom(local), local.forkedFrom(remote):
		return errForeign
	}
	return l.update(func(p *peerData) { p.merge(remote) })
}

// Applied returns the configuration that the local FSM has applied, and the time at which this process first saw it.
// Before the first Apply, it returns an empty configuration and the time at which the list was opened.
func (l *PeerList) Applied() (lease.Members, lease.Instant) {
	applied := l.applied.Load()
	return applied.members, applied.since
}

// Identity returns the region's cluster id and data epoch, or nil if they are not known yet.
func (l *PeerList) Identity() []byte { return l.current.Load().Identity }

// RestoredAt returns the time of the restore that began the data epoch, or zero if the region was never restored. A
// joining node learns it before it has received the state.
func (l *PeerList) RestoredAt() time.Time { return l.current.Load().Restored }

// Index returns the log index of the configuration that the members come from, or 0 before the first one.
func (l *PeerList) Index() uint64 { return l.current.Load().Index }

// Has reports whether a node is a member. A revoked node stays a member until it has left the Raft configuration.
func (l *PeerList) Has(id string) bool { return l.current.Load().find(id).ID != "" }

// IsVoter reports whether a node is a voting member.
func (l *PeerList) IsVoter(id string) bool { return l.current.Load().find(id).Voter }

// IsRemoved reports whether a node was permanently removed. A revoked node counts as removed even while it is still in
// the Raft configuration.
func (l *PeerList) IsRemoved(id string) bool { return slices.Contains(l.current.Load().Removed, id) }

// Key returns the fingerprint of a node's public key, or nil if the region has none on record.
func (l *PeerList) Key(id string) []byte { return l.current.Load().Nodes[id].Key }

// PinnedKey returns the key fingerprint that authenticates a node in place of CA validation, or nil. Only members have
// one, and removed nodes, which must be able to connect to learn of their removal. Keys of other ids are ignored: any
// node can gossip a key for an invented id, and could use it to get around its own revocation.
func (l *PeerList) PinnedKey(id string) []byte {
	if !l.Has(id) && !l.IsRemoved(id) {
		return nil
	}
	return l.Key(id)
}

// AddressOf returns a node's current address, or "" if it is unknown.
func (l *PeerList) AddressOf(id string) string { return l.current.Load().addressOf(id) }

// Locate is like AddressOf, and also reports whether the node announced the address after it had joined.
func (l *PeerList) Locate(id string) (address string, moved bool) {
	p := l.current.Load()
	return p.addressOf(id), p.Nodes[id].Start > 0
}

// RaftAddress returns a member's address in the Raft configuration. Raft records votes by this address, so it is unique
// and never changes. It is the node id, except for a bootstrap voter, which keeps its first network address because
// older builds dial it.
func (l *PeerList) RaftAddress(id string) string {
	return cmp.Or(l.current.Load().find(id).Address, id)
}

// FindByRaftAddress is the inverse of RaftAddress. If no member matches, it returns its argument and false.
func (l *PeerList) FindByRaftAddress(raftAddress string) (id string, ok bool) {
	for _, m := range l.current.Load().Members {
		if m.Address == raftAddress {
			return m.ID, true
		}
	}
	return raftAddress, false
}

// All returns the members with their current addresses.
func (l *PeerList) All() []protocol.Peer { return l.WithCurrentAddresses(l.current.Load().Members) }

// WithCurrentAddresses returns a copy of members in which each address is replaced by the current one, if known.
func (l *PeerList) WithCurrentAddresses(members []protocol.Peer) (located []protocol.Peer) {
	for _, m := range members {
		m.Address = cmp.Or(l.AddressOf(m.ID), m.Address)
		located = append(located, m)
	}
	return located
}

// Others is like All, but leaves out self.
func (l *PeerList) Others(self string) []protocol.Peer {
	return slices.DeleteFunc(l.All(), func(m protocol.Peer) bool { return m.ID == self })
}

// PeersOf converts the servers of a Raft configuration to peers.
func PeersOf(servers []raft.Server) (members []protocol.Peer) {
	for _, s := range servers {
		members = append(members, protocol.Peer{
			ID:      string(s.ID),
			Address: string(s.Address),
			Voter:   s.Suffrage == raft.Voter,
		})
	}
	return members
}

// SplitBySuffrage splits the servers of the Raft configuration at index into voters and non-voters.
func SplitBySuffrage(servers []raft.Server, index uint64) lease.Members {
	m := lease.Members{Index: index}
	for _, s := range servers {
		if s.Suffrage == raft.Voter {
			m.Voters = append(m.Voters, lease.NodeID(s.ID))
		} else {
			m.NonVoters = append(m.NonVoters, lease.NodeID(s.ID))
		}
	}
	return m
}
