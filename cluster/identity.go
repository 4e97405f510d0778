package cluster

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/keys"
	"meridian/cluster/raftlog"
)

// Names in the data folder.
const (
	stateFile     = "state.db"
	runningMarker = "running" // there from start to clean stop

	// Why the last run ended, for the next start.
	damagedMarker = "state.damaged" // the state must be set aside
	suspectMarker = "state.suspect" // it must be checked
	differsMarker = "state.differs" // it must be set aside, and snapshots of it too

	// There while all of the state is read, or it is opened: a byte for each run
	// that ended meanwhile.
	readingMarker = "state.reading"
)

// Keys of the identity, beside Raft's own in the conf bucket of raft.db. They
// lie there so that a fresh raft.db can never pass for the old one.
const (
	identityNode        = "meridian.node"
	identityIncarnation = "meridian.incarnation"
	identityFormed      = "meridian.formed"
	identityCluster     = "meridian.cluster"  // cluster id and data epoch
	identityFloor       = "meridian.floor"    // highest label of a snapshot that was set aside
	identityBuild       = "meridian.build"    // a buildNote
	identityFounding    = "meridian.founding" // the authorities of a new region, until its state has them
	identityPeer        = "meridian.peer."    // and the id of a voter: its incarnation
)

const incarnationBytes = 16

// identity is what a data folder knows about itself and, from before the region
// was formed, about the data folders of the other voters.
type identity struct {
	stable  raftlog.Values
	started bool // the folder had taken part when it was opened
	// buildSince is since when builds have run on the folder that know this one's feature level, and no others.
	buildSince time.Time

	mu          sync.Mutex
	incarnation []byte
	formed      bool // has taken part, or may have taken part, in Raft
}

// firstIdentity returns what a new data folder knows about itself, to be set before anything else is in its log.
func firstIdentity(node, region string) func(raft.StableStore) error {
	return func(stable raft.StableStore) error {
		incarnation := make([]byte, incarnationBytes)
		rand.Read(incarnation)
		return errors.Join(stable.Set([]byte(identityNode), []byte(region+"/"+node)), stable.Set([]byte(identityIncarnation), incarnation))
	}
}

// loadIdentity reads the identity and checks that it is the configured node's.
func loadIdentity(stable raft.StableStore, node, region string) (*identity, error) {
	id := &identity{stable: raftlog.Values{StableStore: stable}}
	name, err := id.stable.Bytes(identityNode)
	if err != nil {
		return nil, err
	}
	if name == nil {
		return nil, fmt.Errorf("%w: %s is empty or new; %s", raftlog.ErrNoLog, raftlog.File, raftlog.StaysAway)
	}
	if want := region + "/" + node; string(name) != want {
		return nil, fmt.Errorf("%w: it is the folder of %q, configured is %q", keys.ErrForeign, name, want)
	}
	id.incarnation, err = id.stable.Bytes(identityIncarnation)
	if err != nil {
		return nil, err
	}
	if len(id.incarnation) != incarnationBytes {
		return nil, fmt.Errorf("%w: %s has no incarnation", keys.ErrForeign, raftlog.File)
	}
	formed, err := id.stable.Bytes(identityFormed)
	id.formed = len(formed) > 0
	id.started = id.formed
	return id, err
}

// raiseSnapshotFloor records that this node has vouched for a log up to a
// snapshot's label, before the snapshot is taken away.
func (id *identity) raiseSnapshotFloor(label uint64) error {
	return id.stable.Raise(identityFloor, label)
}

func (id *identity) isFormed() bool {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.formed
}

// setFormed is called before the node takes part in Raft for the first time.
func (id *identity) setFormed() error {
	id.mu.Lock()
	defer id.mu.Unlock()
	if err := id.stable.Set([]byte(identityFormed), []byte{1}); err != nil {
		return err
	}
	id.formed = true
	return nil
}

// admitPeer records a voter's incarnation, on disk before it returns true. Once
// this node is formed only the recorded one is admitted: the voter may have
// voted, so other data must not speak for it. Before that a voter that starts
// anew replaces what it was: nobody can have counted its vote.
func (id *identity) admitPeer(peer string, incarnation []byte) (bool, error) {
	if len(incarnation) != incarnationBytes {
		return false, fmt.Errorf("incarnation of %d bytes", len(incarnation))
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	known, err := id.stable.Bytes(identityPeer + peer)
	if err != nil {
		return false, err
	}
	if bytes.Equal(known, incarnation) {
		return true, nil
	}
	if id.formed {
		return false, nil
	}
	if err := id.stable.Set([]byte(identityPeer+peer), incarnation); err != nil {
		return false, err
	}
	return true, nil
}

// bindCluster records the cluster and the data epoch that the log belongs to, once for ever.
func (id *identity) bindCluster(clusterID, dataEpoch []byte) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	known, err := id.stable.Bytes(identityCluster)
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
	return id.stable.Set([]byte(identityCluster), bound)
}
