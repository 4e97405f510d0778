package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/backup"
	"meridian/cluster/base/disk"
	"meridian/cluster/membership/join"
	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/boottime"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/seal"
)

// Config describes one node. Durations and sizes that are zero take their defaults.
type Config struct {
	NodeID   string // fixed for the life of the data directory
	Region   string
	Account  string
	Build    string // the program's version, for display
	Endpoint string // URL of the node's API, as reported to the other nodes
	DataDir  string // created with mode 0700 if it is missing
	// Voters are the members that form a new region, including this node. The list may be empty for a data directory
	// that has already been part of a region, or that Bootstrap or PrepareJoin has prepared.
	Voters []settings.Voter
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
	// JoinSecret reads the node's copy of the join secret, for each host that presents one. If it is nil, the node admits
	// only hosts with a token.
	JoinSecret func() (joinsecret.Secret, error)
	// Peers are addresses at which the node looks for members that it cannot reach at their known addresses. It
	// accepts a member's move to one of them, and reports a node of another region that responds there.
	Peers []string
	// RootKeys returns a digest of the access keys that the node accepts for root, which Status shows. It may be nil.
	RootKeys func() []byte
	// ComparedSettings, unless nil, returns the value of protocol.NodeStatus.Settings. It must not block.
	ComparedSettings func() map[string]string
	// Replication returns the node's report on multi-region keys, which Status shows. It may be nil, and must not block.
	Replication func() *protocol.ReplicationStatus
	// Pair is like Replication, for the region's pair.
	Pair func() *protocol.PairStatus
	// IssuerProblems is like Replication, for the issuers whose keys the node cannot update.
	IssuerProblems func() []protocol.IssuerProblem
	// CalledKeys is like Replication, for the deleted keys that are still called.
	CalledKeys func() []protocol.CalledKey
	// NonceUsage is like Replication, for the limit on nonces.
	NonceUsage func() protocol.LimitUsage
	// Listeners is like Replication, for the API and health ports.
	Listeners func() protocol.ListenerStatus
	// Files is like Replication, for the node's configuration, secrets and certificates.
	Files func() protocol.FileStatus
	// AuditHistory, unless nil, returns the value of protocol.NodeStatus.AuditHistory. It must not block.
	AuditHistory func() time.Duration
	// NodeKey is the node's own key, which it creates once the keyring has key holders. Without it, the keyring cannot
	// be rotated. The node does not close it.
	NodeKey *seal.NodeKey
	// RecoveryKey is only for Bootstrap, PlanRestore and OpenRecoverySource, which make it a holder of the keyring. A
	// region that is bootstrapped with it needs NodeKey instead of Seal.
	RecoveryKey seal.Provider
	// Seal holds the root key, or a shared key. If neither it nor NodeKey opens the keyring, the node replicates but
	// stays sealed.
	Seal    seal.Provider
	Logger  *slog.Logger          // default: slog.Default()
	Metrics prometheus.Registerer // nil: metrics are not exported

	Timing  settings.Timing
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
	// Aliases, Users and Policies are limits that the API enforces. The node only reports in its status when one is
	// near.
	Aliases, Users, Policies int

	// Now is the wall clock. Default: time.Now.
	Now func() time.Time
	// BootTime is the clock on which leases are measured. Default: CLOCK_BOOTTIME.
	BootTime func() time.Duration
	// Exit terminates the process after a fatal error, such as a storage failure. After the restart, the replicated log
	// determines which writes took effect. In tests Exit may return, and the node then rejects all work. Default:
	// os.Exit(1).
	Exit func(reason error)
}

// Disk holds the limits for the volume of the data directory.
type Disk = disk.Limits

func (c *Config) setDefaults() {
	c.Timing.SetDefaults()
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

// responseTimeout returns how long a node waits for a small response before it replaces the connection. It is half a
// lease, so that a renewal on the new connection arrives before the lease has expired.
func (c *Config) responseTimeout() time.Duration { return c.Timing.Lease / 2 }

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
	if !settings.ValidNodeID(c.NodeID) {
		report("node id %q must be 1 to 64 letters, digits, '.', '_' or '-', and start with a letter or digit", c.NodeID)
	}
	if !crypto.ValidRegion(c.Region) {
		report("region %q is not a valid region name", c.Region)
	}
	if c.Account == "" {
		report("account is missing")
	}
	if c.DataDir == "" {
		report("data directory is missing")
	}
	if c.KeyVersions < 0 {
		report("key version limit %d is negative", c.KeyVersions)
	}
	errs = append(errs, settings.CheckVoters(c.NodeID, c.Voters)...)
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
	t.SetDefaults()
	// The default lease stops growing with the heartbeat timeout, and may then expire during an election.
	isCapped := t.Lease == settings.CommonLease && t.LeaseRenewal <= settings.DefaultTiming().LeaseRenewal
	if !isCapped && t.Lease-2*t.LeaseRenewal < 3*t.Heartbeat {
		report(
			"lease %v minus two renewal intervals of %v must be at least three heartbeat timeouts of %v, or leases "+
				"expire during an election",
			t.Lease, t.LeaseRenewal, t.Heartbeat,
		)
	}
	return errors.Join(errs...)
}

// Certificates describes the API certificate, which the node renews along with its cluster certificate if the region
// holds the CA.
type Certificates struct {
	APIFile string           // the API's certificate; empty if it has none
	CAFile  string           // where clients on this host find the API's CA; may be empty
	Hosts   []string         // the names by which clients reach the API
	Renewed func()           // called after APIFile has changed; may be nil
	Now     func() time.Time // the clock for the validity of certificates; default: Config.Now
}
