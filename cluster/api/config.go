package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/audit"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
)

// Limits bounds the resources that callers may use. Zero values mean the defaults below.
type Limits struct {
	Keys                  int // keys in the region
	Aliases               int // aliases in the region
	Users                 int // users in the region
	Policies              int // custom policies in the region
	Plaintext             int // bytes that Encrypt accepts, at most protocol.MaxPlaintextBytes
	KeyVersions           int // key versions in the region
	NoncesPerKey          int // live nonces of one access key on this node
	Nonces                int // live nonces on this node
	ConnectionsPerAddress int // open connections of one client address
	Connections           int // open connections in total
	RequestMemory         int // bytes held by requests and responses in flight
	// VersionInterval is the minimum time between two versions of a key that CreateKeyVersion adds. A negative value
	// means no minimum.
	VersionInterval time.Duration
	// ConnectionAge is the average age at which a connection ends. A negative value means no limit. The default applies
	// only to HTTP/1.
	ConnectionAge time.Duration
}

func (l *Limits) setDefaults() {
	l.Keys = cmp.Or(l.Keys, protocol.DefaultMaxKeys)
	l.Aliases = cmp.Or(l.Aliases, protocol.DefaultMaxAliases)
	l.KeyVersions = cmp.Or(l.KeyVersions, protocol.DefaultMaxKeyVersions)
	l.Users = cmp.Or(l.Users, protocol.DefaultMaxUsers)
	l.Policies = cmp.Or(l.Policies, protocol.DefaultMaxPolicies)
	l.Plaintext = cmp.Or(l.Plaintext, protocol.DefaultMaxPlaintextBytes)
	l.NoncesPerKey = cmp.Or(l.NoncesPerKey, protocol.DefaultNoncesPerKey)
	l.Nonces = cmp.Or(l.Nonces, max(protocol.DefaultNoncesPerKey, l.NoncesPerKey)/5*6)
	l.ConnectionsPerAddress = cmp.Or(l.ConnectionsPerAddress, protocol.DefaultConnectionsPerAddress)
	l.Connections = cmp.Or(l.Connections, protocol.DefaultConnections)
	l.RequestMemory = cmp.Or(l.RequestMemory, protocol.DefaultRequestMemory)
	l.VersionInterval = cmp.Or(l.VersionInterval, protocol.DefaultVersionInterval)
}

// Config configures a Server.
type Config struct {
	Backend    actions.Backend
	RegionID   string                 // such as cn-hangzhou
	Account    string                 // digits
	NodeID     string                 // sent as X-Meridian-Node
	Peers      actions.Peers          // the initial peers; see Server.SetPeers
	Identities *access.RootIdentities // the root user's access keys
	Limits     Limits
	Audit      *audit.Recorder // nil disables the audit log
	AWS        bool            // also serve the AWS KMS API, over TLS
	// Hosts lists the names and addresses, without ports, that clients may use for this node. An IPv6 address may be in
	// brackets. The local address of a connection is always accepted.
	Hosts []string
	// HostNames are those of Hosts that can stand for the whole region, such as a load balancer's, the preferred one
	// first.
	HostNames []string
	Endpoint  string // the URL at which other regions reach this node
	// NonceFile is where Close saves the used nonces, with mode 0600, and where New loads them. If it is empty, a
	// request captured within the last half hour can be replayed after a restart.
	NonceFile string
	// LastUsedFile stores when each access key was last used. If it is empty, that is lost at shutdown.
	LastUsedFile string
	// UsageFile stores which callers have used which keys. If it is empty, that is lost at shutdown.
	UsageFile string
	// Process counts the starts of the node. A NonceFile is valid only for the process after the one that wrote it.
	Process uint64
	// FirstStart is set if the node has never served before. Otherwise, if there is no saved NonceFile, reads and
	// crypto requests that are dated before New are rejected.
	FirstStart bool
	// Restored is when the region lost the nonces of its latest writes, or zero if it never did. All requests dated
	// earlier are rejected.
	Restored time.Time
	// AsksPartnerFirst makes a paired region that has just started get its partner's changes before it serves paired
	// users. The Server then reads the state from a goroutine of its own.
	AsksPartnerFirst bool
	// ClockOffset is [node.Node.ClockOffset]. If it is nil, a wrong clock never takes the node out of service.
	ClockOffset func(context.Context) (offset time.Duration, ok bool)

	IsReady func() bool           // reports without waiting whether the node would pass /readyz; default: always
	Now     func() time.Time      // default time.Now
	Logger  *slog.Logger          // default: discard
	Metrics prometheus.Registerer // default: none

	GenerateKey func(crypto.Algorithm) (*crypto.PrivateKey, error) // default crypto.GenerateKey; tests use a faster one
	// AdjustReplication lets a simulation substitute its network.
	AdjustReplication func(*replicate.Config)
}

// check fills in defaults and reports all configuration errors together.
func (cfg *Config) check() error {
	var problems []error
	need := func(ok bool, format string, args ...any) {
		if !ok {
			problems = append(problems, fmt.Errorf("api: "+format, args...))
		}
	}
	cfg.Limits.setDefaults()
	need(cfg.Backend != nil, "no backend")
	need(cfg.RegionID != "", "no region id")
	need(cfg.Account != "", "no account")
	need(cfg.NodeID != "", "no node id")
	need(cfg.Identities != nil, "no identities")
	need(cfg.Limits.Keys > 0, "key limit must be positive, got %d", cfg.Limits.Keys)
	need(cfg.Limits.Aliases > 0, "alias limit must be positive, got %d", cfg.Limits.Aliases)
	need(cfg.Limits.Users > 0, "user limit must be positive, got %d", cfg.Limits.Users)
	need(cfg.Limits.Policies > 0, "policy limit must be positive, got %d", cfg.Limits.Policies)
	need(cfg.Limits.KeyVersions > 0, "key version limit must be positive, got %d", cfg.Limits.KeyVersions)
	need(
		cfg.Limits.Plaintext > 0 && cfg.Limits.Plaintext <= protocol.MaxPlaintextBytes,
		"plaintext limit is %d, but must be 1 to %d bytes", cfg.Limits.Plaintext, protocol.MaxPlaintextBytes,
	)
	need(cfg.Limits.NoncesPerKey > 0, "limit of nonces per access key must be positive, got %d", cfg.Limits.NoncesPerKey)
	need(
		cfg.Limits.Nonces >= cfg.Limits.NoncesPerKey, "total nonce limit %d is below the limit per access key, %d",
		cfg.Limits.Nonces, cfg.Limits.NoncesPerKey,
	)
	need(
		cfg.Limits.ConnectionsPerAddress > 0, "limit of connections per address must be positive, got %d",
		cfg.Limits.ConnectionsPerAddress,
	)
	need(cfg.Limits.Connections > 0, "connection limit must be positive, got %d", cfg.Limits.Connections)
	need(cfg.Limits.RequestMemory > 0, "request memory limit must be positive, got %d", cfg.Limits.RequestMemory)
	if cfg.GenerateKey == nil {
		cfg.GenerateKey = crypto.GenerateKey
	}
	if cfg.IsReady == nil {
		cfg.IsReady = func() bool { return true }
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return errors.Join(problems...)
}
