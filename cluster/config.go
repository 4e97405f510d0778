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

// Voter is a member of the region as it is formed.
type Voter struct {
	ID      string
	Address string // host:port of its cluster listener, as its peers dial it
}

// Config describes one node. Zero durations and sizes mean their defaults.
type Config struct {
	NodeID   string // fixed for the life of the data folder
	Region   string
	Account  string
	Build    string  // of the program, for people
	Endpoint string  // URL of its API, which others are told
	DataDir  string  // made, 0700, when it is missing
	Voters   []Voter // that form the region, this node among them; none for a folder that has taken part, or of Found or Joined
	// Restored lets a node whose disk has gone back go on without the voters that are away, and without what only they have.
	Restored bool

	// Transport is the cluster listener; all that is about the region and its members
	// is filled in here, and Admit can only refuse more than the node does.
	Transport    transport.Config
	Certificates Certificates
	// Settings returns what a joiner gets, and a backup has, beside the state. Nil: nothing.
	Settings func(withRootKey bool) (join.Settings, error)
	// RootKeys returns a digest of the access keys that the node accepts for root, for Status. Nil: none is shown.
	RootKeys func() []byte
	// Seal holds the root key. Nil: the node replicates, but stays sealed.
	Seal    seal.Provider
	Logger  *slog.Logger          // default: slog.Default()
	Metrics prometheus.Registerer // nil: none

	Timing  Timing
	Disk    Disk
	Backups backup.Schedule // at the start; see Backups.Schedule

	// API says why the node's API refuses calls, if it does for a reason that the node does not know; nil: never.
	API func() error
	// Phase is told what the node does during Open, whenever that changes, such
	// as "forming: waits for n3 (connection refused)", and "" when it goes on.
	// Nil: nobody is.
	Phase func(phase string)
	// Listening is given the node during Open, once it answers the others. Its Status and Members can be asked from then on.
	Listening func(*Node)
	// Recorder is told what the node does by itself. Nil: nobody is. Whoever has made it closes it.
	Recorder Recorder

	// KeyVersions bounds the key versions of the region: the leader makes none
	// beyond for keys that are due to be rotated. Default: no bound.
	KeyVersions int
	// Keys bounds the keys of the region. Rotation leaves versions for those that can still be created.
	Keys int

	// Now is the wall clock. Default: time.Now.
	Now func() time.Time
	// BootTime is the clock that leases are counted on. Default: CLOCK_BOOTTIME.
	BootTime func() time.Duration
	// Exit ends the process after a fault of storage: the log decides what
	// happened once it runs again. It may return in tests; the node then
	// refuses all work. Default: os.Exit(1).
	Exit func(reason error)
}

// Timing holds the sizes that belong together; the defaults are those of a
// region in one or three zones up to 3 ms apart.
type Timing struct {
	Heartbeat   time.Duration // Raft's heartbeat and election timeout. Default: 500 ms
	LeaderLease time.Duration // Raft's, at most Heartbeat. Default: half of it
	Commit      time.Duration // followers learn of a commit after 1-2 of these if they are not told (announcer). Default: 200 ms
	Hold        time.Duration // how long a write is held while there is no leader. Default: 8 s

	Lease        time.Duration // how long a node may answer without hearing from the leader. Default: 4 heartbeats
	LeaseMargin  time.Duration // for clocks that run at different rates. Default: a twentieth of Lease
	LeaseRenewal time.Duration // time between renewals. Default: a tenth of Lease
	LeaseWait    time.Duration // how long a read is held for a lease before it is refused. Default: 2 heartbeats
	MinIndexWait time.Duration // how long a read is held for the index it asks for. Default: 2 s

	SnapshotInterval  time.Duration // how often Raft looks whether a snapshot is due. Default: 120 s
	SnapshotThreshold uint64        // entries since the last one. Default: 8192
	SnapshotMaxAge    time.Duration // a snapshot at least this often, if anything changed. Default: 24 h
	TrailingLogs      uint64        // entries kept behind a snapshot. Default: 10240

	Jobs       time.Duration // how often the leader looks for due rotations, expiries and deletions. Default: 10 s
	StateCheck time.Duration // how often a node compares its state with the others', give or take a quarter. Default: 1 min
	CheckDelay time.Duration // from start to the full check after an unclean stop. Default: 60 s
}

// Disk holds the limits of the data folder's volume.
type Disk = disk.Limits

// MaxVoters bounds the voters of a region.
const MaxVoters = roster.MaxVoters

// DefaultTiming returns what a zero Timing means.
func DefaultTiming() (t Timing) { t.setDefaults(); return t }

// DefaultDisk returns what a zero Disk means.
func DefaultDisk() (d Disk) { d.SetDefaults(); return d }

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

// address is where the node is by its own configuration. The region may have another.
func (c *Config) address() string {
	for _, v := range c.Voters {
		if v.ID == c.NodeID && c.Transport.Advertise == "" {
			return v.Address
		}
	}
	return cmp.Or(c.Transport.Advertise, c.Transport.Address)
}

func (c *Config) initialMembers() (first []protocol.Peer) {
	for _, v := range c.Voters {
		first = append(first, protocol.Peer{ID: v.ID, Address: v.Address, Voter: true})
	}
	return first
}

// Validate reports every mistake in c at once.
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
	errs = append(errs, CheckVoters(c.NodeID, c.Voters)...)
	if err := c.Transport.Validate(); err != nil {
		errs = append(errs, err)
	}
	t := c.Timing
	for _, d := range []time.Duration{t.Heartbeat, t.LeaderLease, t.Commit, t.Hold, t.Lease, t.LeaseMargin, t.LeaseRenewal, t.LeaseWait, t.SnapshotInterval, t.SnapshotMaxAge, t.Jobs, t.CheckDelay, t.StateCheck, t.MinIndexWait, c.Disk.StallLimit} {
		if d < 0 {
			report("a duration is negative: %v", d)
		}
	}
	if t.Heartbeat != 0 && t.LeaderLease > t.Heartbeat {
		report("leader lease %v is longer than the heartbeat timeout %v", t.LeaderLease, t.Heartbeat)
	}
	if t.Heartbeat != 0 && t.Heartbeat < 5*time.Millisecond || t.LeaderLease != 0 && t.LeaderLease < 5*time.Millisecond {
		report("heartbeat timeout and leader lease must be at least 5ms")
	}
	t.setDefaults()
	if t.Lease-2*t.LeaseRenewal < 3*t.Heartbeat {
		report("lease %v less two renewals of %v must be three heartbeat timeouts of %v at least, or an election outlives the lease", t.Lease, t.LeaseRenewal, t.Heartbeat)
	}
	return errors.Join(errs...)
}

// CheckVoters reports every mistake in the voters with which a region is formed,
// as node sees them.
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
		ids[v.ID], addresses[v.Address] = true, true
	}
	if len(voters) > 0 && !ids[node] {
		report("this node, %q, is not among the voters", node)
	}
	return errs
}

// ValidNodeID reports whether id may name a node.
func ValidNodeID(id string) bool { return peers.ValidNodeID(id) }

// Certificates says what a node renews besides its own certificate, where the region has the authority.
type Certificates struct {
	APIFile string           // the certificate of the API; empty: it has none
	CAFile  string           // where clients on this host find its authority; empty: nowhere
	Hosts   []string         // by which clients call
	Renewed func()           // is told when APIFile has changed; may be nil
	Now     func() time.Time // default: Config.Now
}
