package members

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

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/lease"
	"meridian/cluster/raftlog"
	"meridian/cluster/wait"
	"meridian/store/storepb"
)

// Book is who takes part in the region, and where: what the latest configuration says that was applied here or at a node that has
// told of it, and before the first one bootstrap.voters. It is kept beside Raft's log, for a node that has lost its state. A
// configuration that is only in the log does not count: the next leader may take it back.
type Book struct {
	// Gone is told of a node that has moved or was removed. It is set before others use the Book.
	Gone func(id string)
	// Barred is told of one that is Removed, likewise.
	Barred func(id string)

	boot   func() lease.Instant
	values raftlog.Values

	inState atomic.Pointer[appliedSince]
	page    atomic.Pointer[page]
	writing sync.Mutex
	changed chan struct{}
}

// appliedSince is a configuration that the state machine has applied, and since when this process knows that.
type appliedSince struct {
	members lease.Members
	since   lease.Instant
}

const keyMembers = "meridian.members"

// OpenBook reads what a data folder knows of the members. first are those with which the region is formed, if it is by them.
func OpenBook(values raftlog.Values, first []protocol.Peer, boot func() lease.Instant) (*Book, error) {
	p := new(page)
	if err := values.Load(keyMembers, p); err != nil {
		return nil, err
	}
	if p.Index == 0 && len(first) > 0 {
		p.Members = first
	}
	b := &Book{Gone: func(string) {}, Barred: func(string) {}, boot: boot, values: values, changed: make(chan struct{}, 1)}
	b.inState.Store(&appliedSince{since: boot()})
	b.page.Store(p.clone())
	return b, nil
}

// ReadBook makes a Book of what [Book.Tell] returned. It is only for looking members up.
func ReadBook(told []byte) (*Book, error) {
	p := new(page)
	if err := json.Unmarshal(told, p); err != nil {
		return nil, err
	}
	b := new(Book)
	b.page.Store(p)
	return b, nil
}

// change writes a changed page, and then shows it.
func (b *Book) change(edit func(*page)) error {
	b.writing.Lock()
	defer b.writing.Unlock()
	old := b.page.Load()
	p := old.clone()
	edit(p)
	if reflect.DeepEqual(p, old) {
		return nil
	}
	if err := b.values.Save(keyMembers, p); err != nil {
		return err
	}
	b.page.Store(p)
	wait.Signal(b.changed)
	for _, id := range p.Removed[len(old.Removed):] {
		b.Barred(id)
	}
	for _, m := range old.Members {
		if p.addressOf(m.ID) != old.addressOf(m.ID) || p.find(m.ID).ID == "" {
			b.Gone(m.ID)
		}
	}
	return nil
}

// Apply takes a configuration that the state has, as Raft encodes it.
func (b *Book) Apply(index uint64, configuration []byte) error {
	servers := raft.DecodeConfiguration(configuration).Servers
	if b.inState.Load().members.Index < index {
		b.inState.Store(&appliedSince{BySuffrage(servers, index), b.boot()})
	}
	return b.change(func(p *page) { p.configure(index, Of(servers)) })
}

// ApplyRoster takes the roster that the state has, and the region's cluster id and data epoch, which began with a restore or not.
func (b *Book) ApplyRoster(identity []byte, restored time.Time, roster *storepb.Roster) error {
	return b.change(func(p *page) {
		p.Identity = identity
		p.Restored = restored
		for _, seat := range roster.Seats {
			p.seat(seat)
		}
	})
}

// announce takes the address that a run of a node has.
func (b *Book) announce(id, address string, start uint64) error {
	return b.change(func(p *page) {
		if address != p.addressOf(id) {
			p.learn(id, entry{Address: address, Start: max(start, p.Nodes[id].Start+1)})
		}
	})
}

// Changed is signalled after a change. It has one receiver.
func (b *Book) Changed() <-chan struct{} { return b.changed }

// Tell returns the Book for another node, which gives it to Merge.
func (b *Book) Tell() []byte { return b.page.Load().text() }

// errForeign is about a node with the same region's name and authority, but not its data.
var errForeign = errors.New("it belongs to another region of this name")

// Merge adds what another node knows; older builds tell nothing.
func (b *Book) Merge(told []byte) error {
	if len(told) == 0 {
		return nil
	}
	theirs := new(page)
	own := b.page.Load()
	if err := json.Unmarshal(told, theirs); err != nil {
		return err
	}
	switch {
	case len(own.Members) == 0: // a joiner
	case own.Identity == nil || theirs.Identity == nil:
		return nil
	case !bytes.Equal(own.Identity, theirs.Identity), theirs.forkedFrom(own), own.forkedFrom(theirs):
		return errForeign
	}
	return b.change(func(p *page) { p.merge(theirs) })
}

// Applied returns the configuration that the state has, and since when this process knows it.
func (b *Book) Applied() (lease.Members, lease.Instant) {
	applied := b.inState.Load()
	return applied.members, applied.since
}

// Identity is the region's cluster id and data epoch; nil before they are known.
func (b *Book) Identity() []byte { return b.page.Load().Identity }

// Restored is when that epoch began; zero: with the region. A joiner knows it before it has the state.
func (b *Book) Restored() time.Time { return b.page.Load().Restored }

// Index is that of the configuration which the members are from; 0 before the first.
func (b *Book) Index() uint64 { return b.page.Load().Index }

// Has reports whether a node is a member.
func (b *Book) Has(id string) bool { return b.page.Load().find(id).ID != "" }

// Votes reports whether it is a voter.
func (b *Book) Votes(id string) bool { return b.page.Load().find(id).Voter }

// Removed reports whether a node is out for good. One that was revoked is, while the configuration still has it.
func (b *Book) Removed(id string) bool { return slices.Contains(b.page.Load().Removed, id) }

// Key returns the fingerprint of a node's public key, nil if the region has none.
func (b *Book) Key(id string) []byte { return b.page.Load().Nodes[id].Key }

// Pin is Key where that counts in place of a certificate: for members, and for those to be told of their removal. Any node can tell
// of a key for a made-up id, with which it would outlast its revocation.
func (b *Book) Pin(id string) []byte {
	if !b.Has(id) && !b.Removed(id) {
		return nil
	}
	return b.Key(id)
}

// AddressOf returns where a node is, "" if that is not known.
func (b *Book) AddressOf(id string) string { return b.page.Load().addressOf(id) }

// Locate is AddressOf, and reports whether the node has moved there.
func (b *Book) Locate(id string) (address string, moved bool) {
	p := b.page.Load()
	return p.addressOf(id), p.Nodes[id].Start > 0
}

// Label returns what Raft has as a member's address. That never changes and is nobody else's, for Raft remembers votes by it: the id,
// or of a voter that formed the region its first address, which older builds dial.
func (b *Book) Label(id string) string { return cmp.Or(b.page.Load().find(id).Address, id) }

// At returns the node with a Label, and whether it is a member.
func (b *Book) At(label string) (id string, ok bool) {
	for _, m := range b.page.Load().Members {
		if m.Address == label {
			return m.ID, true
		}
	}
	return label, false
}

// All returns the members, each where it is.
func (b *Book) All() []protocol.Peer { return b.Located(b.page.Load().Members) }

// Located returns the members of a configuration, each where it is.
func (b *Book) Located(members []protocol.Peer) (located []protocol.Peer) {
	for _, m := range members {
		m.Address = cmp.Or(b.AddressOf(m.ID), m.Address)
		located = append(located, m)
	}
	return located
}

// Others returns the members but one.
func (b *Book) Others(self string) []protocol.Peer {
	return slices.DeleteFunc(b.All(), func(m protocol.Peer) bool { return m.ID == self })
}

// Of returns the members of a configuration.
func Of(servers []raft.Server) (members []protocol.Peer) {
	for _, s := range servers {
		members = append(members, protocol.Peer{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
	}
	return members
}

// BySuffrage orders a Raft configuration by suffrage.
func BySuffrage(servers []raft.Server, index uint64) lease.Members {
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
