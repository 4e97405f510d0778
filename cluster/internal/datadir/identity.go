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

	"meridian/cluster/disk"
	"meridian/cluster/keys"
	"meridian/cluster/raftlog"
)

// Names in the data folder.
const (
	StateFile     = "state.db"
	RunningMarker = "running" // there from start to clean stop

	// Why the last run ended, for the next start.
	CorruptMarker = "state.damaged" // the state must be set aside
	SuspectMarker = "state.suspect" // it must be checked
	DiffersMarker = "state.differs" // it must be set aside, and snapshots of it too

	// There while all of the state is read, or it is opened: a byte for each run
	// that ended meanwhile.
	readingMarker = "state.reading"
)

// Keys of the identity, beside Raft's own in the conf bucket of raft.db. They
// lie there so that a fresh raft.db can never pass for the old one.
const (
	keyNode          = "meridian.node"
	keyIncarnation   = "meridian.incarnation"
	keyFormed        = "meridian.formed"
	KeyCluster       = "meridian.cluster"  // cluster id and data epoch
	KeySnapshotFloor = "meridian.floor"    // highest label of a snapshot that was set aside
	keyBuild         = "meridian.build"    // a buildRecord
	KeyBootstrapCAs  = "meridian.founding" // the authorities of a new region, until its state has them
	keyPeerPrefix    = "meridian.peer."    // and the id of a voter: its incarnation
)

const incarnationBytes = 16

// identity is what a data folder knows about itself and, from before the region
// was formed, about the data folders of the other voters.
type Identity struct {
	Stable        raftlog.Values
	StartedBefore bool // the folder had taken part when it was opened
	// buildSince is since when builds have run on the folder that know this one's feature level, and no others.
	BuildSince time.Time

	mu          sync.Mutex
	Incarnation []byte
	formed      bool // has taken part, or may have taken part, in Raft
}

// InitIdentity returns what a new data folder knows about itself, to be set before anything else is in its log.
func InitIdentity(node, region string) func(raft.StableStore) error {
	return func(stable raft.StableStore) error {
		incarnation := make([]byte, incarnationBytes)
		rand.Read(incarnation)
		return errors.Join(stable.Set([]byte(keyNode), []byte(region+"/"+node)), stable.Set([]byte(keyIncarnation), incarnation))
	}
}

// loadIdentity reads the identity and checks that it is the configured node's.
func loadIdentity(stable raft.StableStore, node, region string) (*Identity, error) {
	id := &Identity{Stable: raftlog.Values{StableStore: stable}}
	name, err := id.Stable.Bytes(keyNode)
	if err != nil {
		return nil, err
	}
	if name == nil {
		return nil, fmt.Errorf("%w: %s is empty or new; %s", raftlog.ErrNoLog, raftlog.File, raftlog.StaysAway)
	}
	if want := region + "/" + node; string(name) != want {
		return nil, fmt.Errorf("%w: it is the folder of %q, configured is %q", keys.ErrForeign, name, want)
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

// raiseSnapshotFloor records that this node has vouched for a log up to a
// snapshot's label, before the snapshot is taken away.
func (id *Identity) raiseSnapshotFloor(snapshotIndex uint64) error {
	return id.Stable.Raise(KeySnapshotFloor, snapshotIndex)
}

func (id *Identity) IsFormed() bool {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.formed
}

// SetFormed is called before the node takes part in Raft for the first time.
func (id *Identity) SetFormed() error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if err := id.Stable.Set([]byte(keyFormed), []byte{1}); err != nil {
		return err
	}
	id.formed = true
	return nil
}

// AdmitPeer records a voter's incarnation, on disk before it returns true. Once
// this node is formed only the recorded one is admitted: the voter may have
// voted, so other data must not speak for it. Before that a voter that starts
// anew replaces what it was: nobody can have counted its vote.
func (id *Identity) AdmitPeer(peer string, incarnation []byte) (bool, error) {
	if len(incarnation) != incarnationBytes {
		return false, fmt.Errorf("incarnation of %d bytes", len(incarnation))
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

// BindCluster records the cluster and the data epoch that the log belongs to, once for ever.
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
		return fmt.Errorf("%w: the log is of cluster %x, the state of %x", keys.ErrForeign, known, bound)
	}
	return id.Stable.Set([]byte(KeyCluster), bound)
}

// OpenOfflineLog opens the log of a node that does not run, whose errors are only returned.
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
