package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"meridian/cluster/clusterpb"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
	"meridian/store"
)

// Survivor is the data folder of a node that is stopped, and can't start until Close.
type Survivor struct {
	cfg     Config
	folder  lockedFolder
	log     *raftlog.Log
	book    *members.Book
	members []members.Member
	end     raftlog.Position
}

// OpenSurvivor opens the folder of a node. Errors: ErrInUse, and those by which Open refuses one.
func OpenSurvivor(cfg Config) (s *Survivor, err error) {
	cfg.setDefaults()
	if !present(cfg.DataDir, raftlog.File) && !present(cfg.DataDir, successorDir) {
		return nil, fmt.Errorf("%s has no %s: mount its disk, or %s", cfg.DataDir, raftlog.File, elsewhere)
	}
	s = &Survivor{cfg: cfg}
	if s.folder, err = lockFolder(cfg.DataDir); err != nil {
		return nil, err
	}
	if err := s.open(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

const elsewhere = "recover on another node, or else restore a backup"

func (s *Survivor) open() (err error) {
	if err := s.folder.changeOver(); err != nil {
		return err
	}
	var id *identity
	if s.log, id, err = openIdleLog(&s.cfg, s.cfg.DataDir); err != nil {
		return err
	}
	if s.book, err = members.OpenBook(id.stable, s.cfg.firstMembers(), s.cfg.BootTime); err != nil {
		return err
	}
	switch s.end, err = s.log.End(); {
	case err != nil:
		return err
	case s.book.Removed(s.cfg.NodeID):
		return ErrRemoved
	case s.end.Index == 0:
		return fmt.Errorf("%s has never had the region's data: %s", s.cfg.NodeID, elsewhere)
	case present(s.cfg.DataDir, differsMarker):
		return fmt.Errorf("the state of %s was found to differ from the others': %s", s.cfg.NodeID, elsewhere)
	}
	return s.findMembers()
}

// findMembers goes by the latest configuration, committed or not, as an election does.
func (s *Survivor) findMembers() error {
	s.members = s.book.All()
	first, err := s.log.FirstIndex()
	if err != nil {
		return err
	}
	return s.eachEntry(max(first, s.book.Index()+1), func(entry *raft.Log) error {
		if entry.Type == raft.LogConfiguration {
			s.members = s.book.Located(members.Of(raft.DecodeConfiguration(entry.Data).Servers))
		}
		return nil
	})
}

func (s *Survivor) eachEntry(from uint64, f func(*raft.Log) error) error {
	last, err := s.log.LastIndex()
	for ; from <= last && err == nil; from++ {
		var entry raft.Log
		if err = s.log.GetLog(from, &entry); err == nil {
			err = f(&entry)
		}
	}
	return err
}

// Close lets a node start on the folder.
func (s *Survivor) Close() error {
	if s.log == nil {
		return s.folder.Close()
	}
	return errors.Join(s.log.Close(), s.folder.Close())
}

// RollCall asks the other members in the node's name.
func (s *Survivor) RollCall(ctx context.Context) (*RollCall, error) {
	connect, err := transport.Caller(s.cfg.transportBy(s.book))
	if err != nil {
		return nil, err
	}
	answers := make([]MemberStatus, len(s.members))
	var wg sync.WaitGroup
	for i, m := range s.members {
		answers[i] = MemberStatus{ID: m.ID, Address: m.Address, Voter: m.Voter}
		if m.ID == s.cfg.NodeID {
			answers[i].Status = &Status{Role: "stopped", DataEpoch: dataEpochIn(s.book), LogEnd: s.end}
			continue
		}
		wg.Go(func() {
			conn, err := connect(m.ID, "")
			if err == nil {
				defer conn.Close()
				answers[i].Status, err = askStatus(ctx, clusterpb.NewInternodeClient(conn))
			}
			answers[i].Error = textOf(err)
		})
	}
	wg.Wait()
	return NewRollCall(ctx, &s.cfg, answers), ctx.Err()
}

// Recover makes the node a region of one, with all that it has, unless the RollCall refuses. ChangeOver, or the node's start, puts that in place.
func (s *Survivor) Recover(ctx context.Context, lost []string) error {
	// A leader may have counted on this node until it stopped, and until a lease later have granted more.
	if err := wait.Sleep(ctx, 2*(s.cfg.Timing.Lease+s.cfg.Timing.LeaseMargin), nil); err != nil {
		return err
	}
	return s.folder.decide(func(dir string) error {
		next := &successor{cfg: &s.cfg, beyond: s.end.Index}
		if err := next.build(ctx, dir, func(state *store.Store) error { return s.fill(ctx, state, next) }); err != nil {
			return err
		}
		call, err := s.RollCall(ctx) // last, for a lost node may have come back meanwhile
		if err != nil {
			return err
		}
		return call.Allows(lost)
	})
}
