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

	"meridian/cluster/backup"
	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/store"
)

// Source is the data directory of a stopped node, opened to recover its region. The node cannot start until Close.
type Source struct {
	cfg         Config
	lock        datadir.Lock
	log         *raftlog.Log
	memberStore *admission.PeerList
	members     []protocol.Peer      // of the latest Raft configuration
	end         protocol.LogPosition // the last entry that this node has
	withoutLog  bool
	resetTime   bool
	rolledBack  bool
	lacksState  bool   // see isBeyondRebuild; set only for the only voter
	salvaged    string // the path of the copy that salvageState has made, if any
	keyCheck    keyCheck
	keyring     *keys.Keyring // nil unless Recover has needed it
}

// OpenSource locks and opens the data directory of a stopped node. It first installs any staged files. With withoutLog
// it ignores the Raft log and uses only the state file. It returns ErrInUse, or an error with which a node rejects a
// directory at start.
func OpenSource(cfg Config, withoutLog bool) (s *Source, err error) {
	if !settings.HasData(cfg.DataDir) && !datadir.Exists(cfg.DataDir, datadir.StagedDir) {
		return nil, fmt.Errorf("%s has no data: mount its disk, or %s", cfg.DataDir, otherOptionsHint)
	}
	s = &Source{cfg: cfg, withoutLog: withoutLog}
	s.lock, err = datadir.Acquire(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	if err := s.open(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.examineOnlyVoter()
	return s, nil
}

const otherOptionsHint = "recover on another node, or restore a backup"

// open opens the log, and rejects a directory that a region cannot be recovered from.
func (s *Source) open() (err error) {
	if err := s.lock.InstallStaged(); err != nil {
		return err
	}
	switch {
	case s.withoutLog:
		err = s.openPlaceholderLog()
	case !datadir.Exists(s.lock.Path(raftlog.File)):
		err = s.explainLogError(raftlog.ErrNoLog)
	default:
		err = s.explainLogError(s.openLog(s.cfg.DataDir))
	}
	switch {
	case err != nil:
		return err
	case s.memberStore.IsRemoved(s.cfg.NodeID):
		return admission.ErrRemoved
	case s.end.Index == 0:
		return fmt.Errorf("%s has none of the region's data: %s", s.cfg.NodeID, otherOptionsHint)
	case datadir.Exists(s.cfg.DataDir, datadir.DiffersMarker):
		return fmt.Errorf("the state of %s was found to differ from the other nodes': %s", s.cfg.NodeID, otherOptionsHint)
	}
	return s.findMembers()
}

// openLog opens the Raft log in dir offline, and stores the log, its end and the list of peers in s.
func (s *Source) openLog(dir string) (err error) {
	var id *datadir.Identity
	s.log, id, err = datadir.OpenOfflineLog(&s.cfg.Config, dir)
	if err != nil {
		return err
	}
	s.memberStore, err = admission.OpenPeerList(id.Stable, s.cfg.FirstMembers, s.cfg.BootTime)
	if err == nil {
		s.end, err = s.log.End()
	}
	return err
}

// placeholderDir holds an empty Raft log that replaces an unreadable one.
const placeholderDir = "log.partial"

// openPlaceholderLog opens an empty log, and takes the log position and the members from the state.
func (s *Source) openPlaceholderLog() error {
	dir := s.lock.Path(placeholderDir)
	if err := cmp.Or(os.RemoveAll(dir), os.Mkdir(dir, 0o700), s.openLog(dir)); err != nil {
		return err
	}
	return s.withState(func(state *store.Store) error {
		s.end.Index, s.end.Term = state.Applied()
		return datadir.LoadMembers(s.memberStore, state)
	})
}

// explainLogError replaces the advice in an error about an unusable Raft log with advice that suits a recovery. Other
// errors are returned unchanged.
func (s *Source) explainLogError(err error) error {
	if err == nil || errors.Is(err, raftlog.ErrInUse) || errors.Is(err, keys.ErrForeign) ||
		errors.As(err, new(syscall.Errno)) {
		return err
	}
	return fmt.Errorf("%s. Recover on another node, or pass --without-log to discard the last writes that %s has not applied",
		strings.TrimSuffix(err.Error(), "; "+raftlog.RecoveryAdvice), s.cfg.NodeID)
}

// findMembers takes the members from the latest configuration in the log, committed or not, as an election does.
func (s *Source) findMembers() error {
	s.members = s.memberStore.All()
	first, err := s.log.FirstIndex()
	if err != nil {
		return err
	}
	return s.eachEntry(max(first, s.memberStore.Index()+1), func(entry *raft.Log, errRead error) error {
		if errRead == nil && entry.Type == raft.LogConfiguration { // replay reports read errors that matter
			s.members = s.memberStore.WithCurrentAddresses(admission.PeersOf(raft.DecodeConfiguration(entry.Data).Servers))
		}
		return nil
	})
}

// eachEntry calls f for each log entry from an index to the end, with the error of reading it, until f fails.
func (s *Source) eachEntry(from uint64, f func(entry *raft.Log, errRead error) error) error {
	last, err := s.log.LastIndex()
	for ; from <= last && err == nil; from++ {
		var entry raft.Log
		err = f(&entry, s.log.GetLog(from, &entry))
	}
	return err
}

// Close releases the data directory, so that a node can start on it.
func (s *Source) Close() error {
	if s.keyring != nil {
		s.keyring.Close()
	}
	err := os.RemoveAll(s.lock.Path(salvageDir))
	if s.log == nil {
		return errors.Join(err, s.lock.Close())
	}
	return errors.Join(err, s.log.Close(), os.RemoveAll(s.lock.Path(placeholderDir)), s.lock.Close())
}

// Preflight asks the other members for their log positions, using this node's certificate, and returns the Preflight.
func (s *Source) Preflight(ctx context.Context) (*Preflight, error) {
	statuses, err := s.cfg.Dialer.Statuses(ctx, s.memberStore, s.members)
	if err != nil {
		return nil, err
	}
	for i := range statuses {
		if own := &statuses[i]; own.ID == s.cfg.NodeID {
			own.Status = &protocol.NodeStatus{
				Role:      "stopped",
				DataEpoch: datadir.DataEpoch(s.memberStore),
				LogEnd:    s.end,
			}
			own.Error = ""
		}
	}
	preflight := NewPreflight(ctx, s.cfg.Dialer, statuses)
	preflight.selfCannotStart = s.withoutLog || s.resetTime || s.rolledBack || s.keyCheck.needsRecoveryKey
	preflight.selfLacksState = s.lacksState
	preflight.errSealed = s.keyCheck.err
	return preflight, ctx.Err()
}

// ResetTime makes Recover set the region's time back to this host's clock. This is the only remedy after the clock of a
// region's only voter has jumped ahead, because a running region never lowers its timestamps.
func (s *Source) ResetTime() { s.resetTime = true }

// Recover stages a one-node region with all the data that this node has, unless the Preflight forbids it. It first
// waits for two lease periods. The staged files take effect when they are installed, explicitly or by the node's start.
// lost names the nodes that are permanently lost. lists holds the lists of destroyed keys; it may be nil. With lists,
// or in a region with key holders, the host's keys must open the keyring.
func (s *Source) Recover(ctx context.Context, lost []string, lists *backup.RevocationFile) error {
	// Wait until all leases have expired. A leader may have counted this node towards its quorum until the node
	// stopped, and may have granted leases for one more lease period.
	if err := wait.Sleep(ctx, 2*(s.cfg.Lease+s.cfg.LeaseMargin), nil); err != nil {
		return err
	}
	return s.lock.Stage(func(dir string) error {
		next := &newRegion{cfg: &s.cfg, action: protocol.EventRecover, resetTime: s.resetTime, rolledBack: s.rolledBack}
		if err := next.build(ctx, dir, func(state *store.Store) error {
			return s.fill(ctx, state, next, lists)
		}); err != nil {
			return err
		}
		// The preflight runs last, because a lost node may have come back meanwhile.
		preflight, err := s.Preflight(ctx)
		if err != nil {
			return err
		}
		return preflight.Allows(lost)
	})
}
