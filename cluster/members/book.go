package members

import (
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"meridian/cluster/lease"
	"meridian/cluster/raftlog"
)

// Member is a node of a configuration.
type Member struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// Book is who takes part in the region: what the latest configuration says that was applied here, and before the first one
// bootstrap.voters. It is kept beside Raft's log, for a node that has lost its state. A configuration that is only in the log does
// not count: the next leader may take it back.
type Book struct {
	boot   func() lease.Instant
	values raftlog.Values

	inState atomic.Pointer[appliedSince]
	page    atomic.Pointer[page]
}

// appliedSince is a configuration that the state machine has applied, and since when this process knows that.
type appliedSince struct {
	members lease.Members
	since   lease.Instant
}

// page is what is kept of a configuration.
type page struct {
	Index   uint64   `json:"index"` // 0: there was none yet
	Members []Member `json:"members"`
	Removed []string `json:"removed,omitempty"` // were members before
}

const keyMembers = "meridian.members"

// OpenBook reads what a data folder knows of the members. first are those with which the region is formed.
func OpenBook(values raftlog.Values, first []Member, boot func() lease.Instant) (*Book, error) {
	p := new(page)
	if err := values.Load(keyMembers, p); err != nil {
		return nil, err
	}
	if p.Index == 0 {
		p.Members = first
	}
	b := &Book{boot: boot, values: values}
	b.inState.Store(&appliedSince{since: boot()})
	b.page.Store(p)
	return b, nil
}

// Apply takes a configuration that the state has, as Raft encodes it.
func (b *Book) Apply(index uint64, configuration []byte) error {
	servers := raft.DecodeConfiguration(configuration).Servers
	if b.inState.Load().members.Index < index {
		b.inState.Store(&appliedSince{BySuffrage(servers, index), b.boot()})
	}
	old := b.page.Load()
	if old.Index >= index {
		return nil
	}
	p := &page{Index: index, Members: Of(servers), Removed: slices.Clone(old.Removed)}
	if old.Index > 0 {
		for _, m := range old.Members {
			p.Removed = append(p.Removed, m.ID)
		}
	}
	p.Removed = slices.DeleteFunc(p.Removed, func(id string) bool { return p.find(id).ID != "" })
	if err := b.values.Save(keyMembers, p); err != nil {
		return err
	}
	b.page.Store(p)
	return nil
}

// Applied returns the configuration that the state has, and since when this process knows it.
func (b *Book) Applied() (lease.Members, lease.Instant) {
	applied := b.inState.Load()
	return applied.members, applied.since
}

// find returns a member, the zero one for another node.
func (p *page) find(id string) Member {
	if i := slices.IndexFunc(p.Members, func(m Member) bool { return m.ID == id }); i >= 0 {
		return p.Members[i]
	}
	return Member{}
}

// Has reports whether a node is a member.
func (b *Book) Has(id string) bool { return b.page.Load().find(id).ID != "" }

// Removed reports whether a node was a member and is none any more.
func (b *Book) Removed(id string) bool { return slices.Contains(b.page.Load().Removed, id) }

// AddressOf returns the address of a member, "" of another node.
func (b *Book) AddressOf(id string) string { return b.page.Load().find(id).Address }

// At returns the member with an address.
func (b *Book) At(address string) (id string, ok bool) {
	for _, m := range b.page.Load().Members {
		if m.Address == address {
			return m.ID, true
		}
	}
	return "", false
}

// All returns the members.
func (b *Book) All() []Member { return slices.Clone(b.page.Load().Members) }

// Others returns the members but one.
func (b *Book) Others(self string) []Member {
	return slices.DeleteFunc(b.All(), func(m Member) bool { return m.ID == self })
}

// Of returns the members of a configuration.
func Of(servers []raft.Server) (members []Member) {
	for _, s := range servers {
		members = append(members, Member{ID: string(s.ID), Address: string(s.Address), Voter: s.Suffrage == raft.Voter})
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
