package datadir

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"meridian/cluster/base/disk"
	"meridian/cluster/keys"
	"meridian/cluster/node/raftlog"
)

// Files in the data directory.
const (
	RunningMarker = "running" // exists from a start until a clean stop

	// These markers tell the next start why the last run ended.
	CorruptMarker = "state.damaged" // the state must be quarantined
	SuspectMarker = "state.suspect" // the state must be checked
	DiffersMarker = "state.differs" // the state and its snapshots must be quarantined

	// unrepairedMarker exists while the node serves from a corrupt state that it cannot rebuild.
	unrepairedMarker = "state.unrepaired"

	// readingMarker was left by versions up to 0.3.0 if they died while reading the state. The state must be checked.
	readingMarker = "state.reading"
)

// Keys of the identity. They are stored with Raft's own values in the conf bucket of raft.db, so that a fresh raft.db
// can never be mistaken for the old one.
const (
	keyNode          = "meridian.node"
	keyIncarnation   = "meridian.incarnation"
	keyFormed        = "meridian.formed"
	KeyCluster       = "meridian.cluster"  // cluster id and data epoch
	KeySnapshotFloor = "meridian.floor"    // highest index of a quarantined snapshot
	keyBuild         = "meridian.build"    // a buildRecord
	KeyBootstrapCAs  = "meridian.founding" // the CAs of a new region, until its state has them
	KeyFounding      = "meridian.founders" // a join.Founding, if the node is one of the founders of its region
	keyPeerPrefix    = "meridian.peer."    // followed by a voter's id; holds its incarnation
)

const incarnationBytes = 16

// Identity records which node, region and cluster a data directory belongs to. It also holds the incarnations of the
// other voters from when the region was formed. An incarnation is a random id that a data directory gets when it is
// created.
type Identity struct {
	Stable        raftlog.Values
	StartedBefore bool // the node had joined Raft before this process opened the directory
	// BuildSince is the result of RecordBuild for this process.
	BuildSince time.Time

	mu          sync.Mutex
	Incarnation []byte
	formed      bool // the node has joined Raft, or may have
}

// InitIdentity returns a function that writes the identity of a new data directory: the region, the node and a new
// random incarnation. It must run once, before anything else is written to the Raft log.
func InitIdentity(node, region string) func(raft.StableStore) error {
	return func(stable raft.StableStore) error {
		incarnation := make([]byte, incarnationBytes)
		rand.Read(incarnation)
		return errors.Join(
			stable.Set([]byte(keyNode), []byte(region+"/"+node)), stable.Set([]byte(keyIncarnation), incarnation),
		)
	}
}

// loadIdentity reads the identity and checks that it belongs to the configured node and region.
func loadIdentity(stable raft.StableStore, node, region string) (*Identity, error) {
	id := &Identity{Stable: raftlog.Values{StableStore: stable}}
	name, err := id.Stable.Bytes(keyNode)
	if err != nil {
		return nil, err
	}
	if name == nil {
		return nil, fmt.Errorf("%w: %s is empty or new; %s", raftlog.ErrNoLog, raftlog.File, raftlog.RecoveryAdvice)
	}
	if want := region + "/" + node; string(name) != want {
		return nil, fmt.Errorf("%w: it belongs to %q, but the configuration says %q", keys.ErrForeign, name, want)
	}
	id.Incarnation, err = id.Stable.Bytes(keyIncarnation)
	if err != nil {
		return nil, err
	}
	if len(id.Incarnation) != incarnationBytes {
		return nil, fmt.Errorf("%w: %s has no incarnation", keys.ErrForeign, raftlog.File)
	}
	formed, err := id.Stable.Bytes(keyFormed)
	id.formed = len(formed) > 0
	id.StartedBefore = id.formed
	return id, err
}

// raiseSnapshotFloor records that this node has acknowledged the log up to a snapshot's index. It must be called before
// that snapshot is removed.
func (id *Identity) raiseSnapshotFloor(snapshotIndex uint64) error {
	return id.Stable.Raise(KeySnapshotFloor, snapshotIndex)
}

// IsFormed reports whether the node has joined Raft with this data directory, or may have.
func (id *Identity) IsFormed() bool {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.formed
}

// SetFormed durably records that the node is about to join Raft for the first time.
func (id *Identity) SetFormed() error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if err := id.Stable.Set([]byte(keyFormed), []byte{1}); err != nil {
		return err
	}
	id.formed = true
	return nil
}

// AdmitPeer reports whether a voter may take part with the given incarnation, which is on disk before AdmitPeer returns
// true.
//
// Once this node is formed, only the recorded incarnation is accepted: the voter may have voted, so different data must
// not use its id. Before that, a new incarnation replaces the old one, because no vote can have been counted yet.
func (id *Identity) AdmitPeer(peer string, incarnation []byte) (bool, error) {
	if len(incarnation) != incarnationBytes {
		return false, fmt.Errorf("incarnation has an invalid length of %d bytes", len(incarnation))
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	known, err := id.Stable.Bytes(keyPeerPrefix + peer)
	if err != nil {
		return false, err
	}
	if bytes.Equal(known, incarnation) {
		return true, nil
	}
	if id.formed {
		return false, nil
	}
	if err := id.Stable.Set([]byte(keyPeerPrefix+peer), incarnation); err != nil {
		return false, err
	}
	return true, nil
}

// BindCluster permanently records the cluster id and data epoch that the Raft log belongs to. It fails if the log is
// bound to different ones.
func (id *Identity) BindCluster(clusterID, dataEpoch []byte) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	known, err := id.Stable.Bytes(KeyCluster)
	if err != nil {
		return err
	}
	bound := slices.Concat(clusterID, dataEpoch)
	if bytes.Equal(known, bound) {
		return nil
	}
	if len(known) > 0 {
		return fmt.Errorf("%w: the log belongs to cluster %x, but the state to %x", keys.ErrForeign, known, bound)
	}
	return id.Stable.Set([]byte(KeyCluster), bound)
}

// OpenOfflineLog opens or creates the Raft log in dir for a node that is not running. Storage errors are returned and
// do not terminate the process.
func OpenOfflineLog(cfg *Config, dir string) (*raftlog.Log, *Identity, error) {
	ignore := func(error) {}
	log, err := raftlog.Open(dir, InitIdentity(cfg.NodeID, cfg.Region), raftlog.Options{
		Limits: cfg.Disk, Logger: hclog.NewNullLogger(), Watch: disk.NewWatchdog(0, ignore), Fail: ignore,
	})
	if err != nil {
		return nil, nil, err
	}
	id, err := loadIdentity(log, cfg.NodeID, cfg.Region)
	if err != nil {
		return nil, nil, errors.Join(err, log.Close())
	}
	return log, id, nil
}
