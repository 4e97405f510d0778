package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/disk"
	"meridian/cluster/internal/boottime"
	"meridian/cluster/internal/peers"
	"meridian/cluster/join"
	"meridian/cluster/roster"
	"meridian/cluster/transport"
	"meridian/crypto"
	"meridian/crypto/seal"
)

// Voter is one of the members that form a new region.
type Voter struct {
	ID      string
	Address string // host:port at which the other nodes dial its cluster listener
}

// Config describes one node. Durations and sizes that are zero take their defaults.
type Config struct {
	NodeID   string // fixed for the life of the data directory
	Region   string
	Account  string
	Build    string // the program's version, for display
	Endpoint string // URL of the node's API, as reported to the other nodes
	DataDir  string // created with mode 0700 if it is missing
	// Voters are the members that form a new region, including this node. The list may be empty for a data directory
	// that has already been part of a region, or that Found or Joined has prepared.
	Voters []Voter
	// Restored lets a node whose disk was rolled back start without waiting for unreachable voters. Writes that only
	// those voters have are lost.
	Restored bool

	// Transport configures the cluster listener. The node fills in the fields about the region and its members.
	// Transport.Admit can only reject more calls than the node does.
	Transport    transport.Config
	Certificates Certificates
	// Settings returns the settings that a joining node receives and that a backup stores in addition to the state. It
	// may be nil.
	Settings func(withRootKey bool) (join.Settings, error)
	// RootKeys returns a digest of the access keys that the node accepts for root, which Status shows. It may be nil.
	RootKeys func() []byte
	// Seal holds the root key. If it is nil, the node replicates but stays sealed.
	Seal    seal.Provider
	Logger  *slog.Logger          // default: slog.Default()
	Metrics prometheus.Registerer // nil: metrics are not exported

	Timing  Timing
	Disk    Disk
	Backups backup.Schedule // the initial schedule; see Backups.Schedule

	// API returns an error while the node's API rejects requests for a reason that the node does not know. It may be
	// nil.
	API func() error
	// Phase is called whenever the start-up phase changes, with a description such as "forming: waits for n3
	// (connection refused)", and with "" when the wait is over. It may be nil.
	Phase func(phase string)
	// Listening is called during Open, as soon as the node serves the other nodes. Status and Members may be called
	// from then on. It may be nil.
	Listening func(*Node)
	// Recorder writes audit records for the node's own actions. It may be nil. The node does not close it.
	Recorder Recorder

	// KeyVersions limits the number of key versions in the region. The leader does not rotate keys beyond it. Default:
	// no limit.
	KeyVersions int
	// Keys limits the number of keys in the region. Automatic rotation leaves enough versions for the keys that can
	// still be created.
	Keys int
	// Ciphers was the size of the cache of unwrapped key versions.
	//
	// Deprecated: The size is fixed at 10,000, the former default. Validate rejects any other value except zero.
	Ciphers int

	// Now is the wall clock. Default: time.Now.
	Now func() time.Time
	// BootTime is the clock on which leases are measured. Default: CLOCK_BOOTTIME.
	BootTime func() time.Duration
	// Exit terminates the process after a fatal error, such as a storage failure. After the restart, the replicated log
	// determines which writes took effect. In tests Exit may return, and the node then rejects all work. Default:
	// os.Exit(1).
	Exit func(reason error)
}

// Timing holds timeouts and intervals that depend on each other. The defaults suit a region in one or three zones that
// are up to 3 ms apart.
type Timing struct {
	// Heartbeat is Raft's heartbeat and election timeout. Default: 500 ms.
	Heartbeat time.Duration
	// LeaderLease is Raft's leader lease timeout, at most Heartbeat. Default: half of Heartbeat.
	LeaderLease time.Duration
	// Commit is Raft's commit timeout. A follower that misses the leader's announcement learns of a commit after one
	// or two of these. Default: 200 ms.
	Commit time.Duration
	// Hold is how long a write waits while there is no leader. Default: 8 s.
	Hold time.Duration

	// Lease is how long a node may serve reads without hearing from the leader. Default: 4 heartbeats.
	Lease time.Duration
	// LeaseMargin allows for clocks that run at different rates. Default: a twentieth of Lease.
	LeaseMargin time.Duration
	// LeaseRenewal is the interval between renewals. Default: a tenth of Lease.
	LeaseRenewal time.Duration
	// LeaseWait is how long a read waits for a lease before it fails. Default: 2 heartbeats.
	LeaseWait time.Duration
	// MinIndexWait is how long a read waits for ReadOptions.MinIndex. Default: 2 s.
	MinIndexWait time.Duration

	// SnapshotInterval is how often Raft checks whether a snapshot is due. Default: 120 s.
	SnapshotInterval time.Duration
	// SnapshotThreshold is the number of new log entries that makes a snapshot due. Default: 8192.
	SnapshotThreshold uint64
	// SnapshotMaxAge is the longest time between snapshots of a state that has changed. Default: 24 h.
	SnapshotMaxAge time.Duration
	// TrailingLogs is the number of log entries that are kept after a snapshot. Default: 10240.
	TrailingLogs uint64

	// Jobs is how often the leader checks for due rotations, expiries and deletions. Default: 10 s.
	Jobs time.Duration
	// StateCheck is how often a node compares its state with the other nodes', with 25% jitter. Default: 1 min.
	StateCheck time.Duration
	// CheckDelay is the time from start to the full check of the state after an unclean stop. Default: 60 s.
	CheckDelay time.Duration
}

// Disk holds the limits for the volume of the data directory.
type Disk = disk.Limits

// MaxVoters is the largest number of voters in a region.
const MaxVoters = roster.MaxVoters

// DefaultTiming returns the values that a zero Timing stands for.
func DefaultTiming() (t Timing) {
	t.setDefaults()
	return t
}

// DefaultDisk returns the values that a zero Disk stands for.
func DefaultDisk() (d Disk) {
	d.SetDefaults()
	return d
}

func (t *Timing) setDefaults() {
	t.Heartbeat = cmp.Or(t.Heartbeat, 500*time.Millisecond)
	t.LeaderLease = cmp.Or(t.LeaderLease, t.Heartbeat/2)
	t.Commit = cmp.Or(t.Commit, 200*time.Millisecond)
	t.Hold = cmp.Or(t.Hold, 8*time.Second)
	t.Lease = cmp.Or(t.Lease, 4*t.Heartbeat)
	t.LeaseMargin = cmp.Or(t.LeaseMargin, t.Lease/20)
	t.LeaseRenewal = cmp.Or(t.LeaseRenewal, t.Lease/10)
	t.LeaseWait = cmp.Or(t.LeaseWait, 2*t.Heartbeat)
	t.SnapshotInterval = cmp.Or(t.SnapshotInterval, 120*time.Second)
	t.SnapshotMaxAge = cmp.Or(t.SnapshotMaxAge, 24*time.Hour)
	t.Jobs = cmp.Or(t.Jobs, 10*time.Second)
	t.CheckDelay = cmp.Or(t.CheckDelay, time.Minute)
	t.StateCheck = cmp.Or(t.StateCheck, time.Minute)
	t.MinIndexWait = cmp.Or(t.MinIndexWait, 2*time.Second)
	t.SnapshotThreshold = cmp.Or(t.SnapshotThreshold, 8192)
	t.TrailingLogs = cmp.Or(t.TrailingLogs, 10240)
}

func (c *Config) setDefaults() {
	c.Timing.setDefaults()
	c.Disk.SetDefaults()
	c.Logger = cmp.Or(c.Logger, slog.Default())
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Certificates.Now == nil {
		c.Certificates.Now = c.Now
	}
	if c.BootTime == nil {
		c.BootTime = boottime.Now
	}
	if c.API == nil {
		c.API = func() error { return nil }
	}
	if c.Exit == nil {
		c.Exit = func(error) { os.Exit(1) }
	}
}

// address returns the node's cluster address according to its own configuration. The region may know it by another.
func (c *Config) address() string {
	for _, v := range c.Voters {
		if v.ID == c.NodeID && c.Transport.Advertise == "" {
			return v.Address
		}
	}
	return cmp.Or(c.Transport.Advertise, c.Transport.Address)
}

// initialMembers returns Voters as a list of peers.
func (c *Config) initialMembers() (first []protocol.Peer) {
	for _, v := range c.Voters {
		first = append(first, protocol.Peer{ID: v.ID, Address: v.Address, Voter: true})
	}
	return first
}

// Validate returns all mistakes in c, joined into one error.
func (c *Config) Validate() error {
	var errs []error
	report := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if !ValidNodeID(c.NodeID) {
		report("node id %q: 1 to 64 letters, digits, '.', '_' and '-', starting with a letter or digit", c.NodeID)
	}
	if !crypto.ValidRegion(c.Region) {
		report("region %q is not a region's name", c.Region)
	}
	if c.Account == "" {
		report("account is missing")
	}
	if c.DataDir == "" {
		report("data folder is missing")
	}
	if c.KeyVersions < 0 {
		report("limit of key versions: %d is negative", c.KeyVersions)
	}
	errs = append(errs, checkDeprecatedFields(c))
	errs = append(errs, CheckVoters(c.NodeID, c.Voters)...)
	if err := c.Transport.Validate(); err != nil {
		errs = append(errs, err)
	}
	t := c.Timing
	for _, d := range []time.Duration{
		t.Heartbeat, t.LeaderLease, t.Commit, t.Hold, t.Lease, t.LeaseMargin, t.LeaseRenewal, t.LeaseWait,
		t.SnapshotInterval, t.SnapshotMaxAge, t.Jobs, t.CheckDelay, t.StateCheck, t.MinIndexWait, c.Disk.StallLimit,
	} {
		if d < 0 {
			report("a duration is negative: %v", d)
		}
	}
	if t.Heartbeat != 0 && t.LeaderLease > t.Heartbeat {
		report("leader lease %v is longer than the heartbeat timeout %v", t.LeaderLease, t.Heartbeat)
	}
	isTooShort := func(d time.Duration) bool { return d != 0 && d < 5*time.Millisecond }
	if isTooShort(t.Heartbeat) || isTooShort(t.LeaderLease) {
		report("heartbeat timeout and leader lease must be at least 5ms")
	}
	t.setDefaults()
	if t.Lease-2*t.LeaseRenewal < 3*t.Heartbeat {
		report(
			"lease %v less two renewals of %v must be three heartbeat timeouts of %v at least, "+
				"or an election outlives the lease",
			t.Lease, t.LeaseRenewal, t.Heartbeat,
		)
	}
	return errors.Join(errs...)
}

// CheckVoters returns all mistakes in a list of initial voters. node is the id of the node that is configured with the
// list, and must be in it unless it is empty.
func CheckVoters(node string, voters []Voter) []error {
	var errs []error
	report := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if len(voters) > MaxVoters {
		report("%d voters, at most %d", len(voters), MaxVoters)
	}
	ids := map[string]bool{}
	addresses := map[string]bool{}
	for _, v := range voters {
		if !ValidNodeID(v.ID) {
			report("voter %q is not a node id", v.ID)
		}
		if _, port, err := net.SplitHostPort(v.Address); err != nil || port == "" || port == "0" {
			report("voter %q: address %q is not host:port", v.ID, v.Address)
		}
		if ids[v.ID] {
			report("voter %q is listed twice", v.ID)
		}
		if addresses[v.Address] {
			report("address %q is listed twice", v.Address)
		}
		ids[v.ID] = true
		addresses[v.Address] = true
	}
	if len(voters) > 0 && !ids[node] {
		report("this node, %q, is not among the voters", node)
	}
	return errs
}

// ValidNodeID reports whether id may name a node.
func ValidNodeID(id string) bool { return peers.ValidNodeID(id) }

// Certificates describes the API certificate, which the node renews along with its cluster certificate if the region
// holds the CA.
type Certificates struct {
	APIFile string           // the API's certificate; empty if it has none
	CAFile  string           // where clients on this host find the API's CA; may be empty
	Hosts   []string         // the names by which clients reach the API
	Renewed func()           // called after APIFile has changed; may be nil
	Now     func() time.Time // the clock for the validity of certificates; default: Config.Now
}
