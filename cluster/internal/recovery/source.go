package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/events"
	"meridian/cluster/keys"
	"meridian/cluster/members"
	"meridian/cluster/raftlog"
	"meridian/cluster/wait"
	"meridian/store"
)

// Survivor is the data folder of a node that is stopped, and can't start until Close.
type Survivor struct {
	cfg        RecoveryConfig
	folder     datadir.LockedFolder
	log        *raftlog.Log
	book       *members.Book
	members    []protocol.Peer
	end        protocol.LogPosition
	withoutLog bool
	resetTime  bool
	rolledBack bool
}

// OpenSurvivor opens the folder of a node; withoutLog, its state file alone. Errors: ErrInUse, and those by which Open refuses one.
func OpenSurvivor(cfg RecoveryConfig, withoutLog bool) (s *Survivor, err error) {
	if !datadir.HasData(cfg.DataDir) && !datadir.Present(cfg.DataDir, datadir.SuccessorDir) {
		return nil, fmt.Errorf("%s has no data: mount its disk, or %s", cfg.DataDir, elsewhere)
	}
	s = &Survivor{cfg: cfg, withoutLog: withoutLog}
	s.folder, err = datadir.LockFolder(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	if err := s.open(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.findRollback()
	return s, nil
}

const elsewhere = "recover on another node, or else restore a backup"

func (s *Survivor) open() (err error) {
	if err := s.folder.ChangeOver(); err != nil {
		return err
	}
	switch {
	case s.withoutLog:
		err = s.openStandIn()
	case !datadir.Present(s.folder.Path(raftlog.File)):
		err = s.unusableLog(raftlog.ErrNoLog)
	default:
		err = s.unusableLog(s.openLog(s.cfg.DataDir))
	}
	switch {
	case err != nil:
		return err
	case s.book.Removed(s.cfg.NodeID):
		return members.ErrRemoved
	case s.end.Index == 0:
		return fmt.Errorf("%s has none of the region's data: %s", s.cfg.NodeID, elsewhere)
	case datadir.Present(s.cfg.DataDir, datadir.DiffersMarker):
		return fmt.Errorf("the state of %s was found to differ from the others': %s", s.cfg.NodeID, elsewhere)
	}
	return s.findMembers()
}

func (s *Survivor) openLog(dir string) (err error) {
	var id *datadir.Identity
	s.log, id, err = datadir.OpenIdleLog(&s.cfg.DirConfig, dir)
	if err != nil {
		return err
	}
	s.book, err = members.OpenBook(id.Stable, s.cfg.FirstMembers, s.cfg.BootTime)
	if err == nil {
		s.end, err = s.log.End()
	}
	return err
}

// standInDir has an empty log, in the place of one that can't be read.
const standInDir = "log.partial"

func (s *Survivor) openStandIn() error {
	dir := s.folder.Path(standInDir)
	if err := cmp.Or(os.RemoveAll(dir), os.Mkdir(dir, 0o700), s.openLog(dir)); err != nil {
		return err
	}
	return s.withState(func(state *store.Store) error {
		s.end.Index, s.end.Term = state.Applied()
		return datadir.LoadMembers(s.book, state)
	})
}

// unusableLog gives an error of the log the advice for a node that has no others.
func (s *Survivor) unusableLog(err error) error {
	if err == nil || errors.Is(err, raftlog.ErrInUse) || errors.Is(err, keys.ErrForeign) || errors.As(err, new(syscall.Errno)) {
		return err
	}
	return fmt.Errorf("%s. Recover on another node, or give up the last writes that %s has not applied: --without-log",
		strings.TrimSuffix(err.Error(), "; "+raftlog.StaysAway), s.cfg.NodeID)
}

// findMembers goes by the latest configuration, committed or not, as an election does.
func (s *Survivor) findMembers() error {
	s.members = s.book.All()
	first, err := s.log.FirstIndex()
	if err != nil {
		return err
	}
	return s.eachEntry(max(first, s.book.Index()+1), func(entry *raft.Log, unread error) error {
		if unread == nil && entry.Type == raft.LogConfiguration { // replay tells of one that is needed
			s.members = s.book.Located(members.Of(raft.DecodeConfiguration(entry.Data).Servers))
		}
		return nil
	})
}

func (s *Survivor) eachEntry(from uint64, f func(entry *raft.Log, unread error) error) error {
	last, err := s.log.LastIndex()
	for ; from <= last && err == nil; from++ {
		var entry raft.Log
		err = f(&entry, s.log.GetLog(from, &entry))
	}
	return err
}

// Close lets a node start on the folder.
func (s *Survivor) Close() error {
	if s.log == nil {
		return s.folder.Close()
	}
	return errors.Join(s.log.Close(), os.RemoveAll(s.folder.Path(standInDir)), s.folder.Close())
}

// RollCall asks the other members in the node's name.
func (s *Survivor) RollCall(ctx context.Context) (*RollCall, error) {
	answers, err := s.cfg.Dialer.AskMembers(ctx, s.book, s.members)
	if err != nil {
		return nil, err
	}
	for i := range answers {
		if own := &answers[i]; own.ID == s.cfg.NodeID {
			// A node that cannot simply be started does not count towards a majority.
			own.Voter = own.Voter && !s.withoutLog && !s.resetTime && !s.rolledBack
			own.Status = &protocol.NodeStatus{Role: "stopped", DataEpoch: datadir.DataEpochIn(s.book), LogEnd: s.end}
			own.Error = ""
		}
	}
	return NewRollCall(ctx, s.cfg.Dialer, answers), ctx.Err()
}

// ResetTime makes Recover set the region's time back to this host's clock. It is the way back after the clock of a
// region's only voter jumped ahead, because a running region never lowers its timestamps.
func (s *Survivor) ResetTime() { s.resetTime = true }

// Recover makes the node a region of one, with all that it has, unless the RollCall refuses. ChangeOver, or the node's start, puts that in place.
// lists may be nil; else the Config needs its Seal.
func (s *Survivor) Recover(ctx context.Context, lost []string, lists *backup.Lists) error {
	// A leader may have counted on this node until it stopped, and until a lease later have granted more.
	if err := wait.Sleep(ctx, 2*(s.cfg.Lease+s.cfg.LeaseMargin), nil); err != nil {
		return err
	}
	return s.folder.Decide(func(dir string) error {
		next := &successor{cfg: &s.cfg, action: events.ActionRecover, resetTime: s.resetTime, rolledBack: s.rolledBack}
		if err := next.build(ctx, dir, func(state *store.Store) error { return s.fill(ctx, state, next, lists) }); err != nil {
			return err
		}
		call, err := s.RollCall(ctx) // last, for a lost node may have come back meanwhile
		if err != nil {
			return err
		}
		return call.Allows(lost)
	})
}
