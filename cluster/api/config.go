package api

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/audit"
	"meridian/crypto"
)

// Limits bounds what callers may use. Zero values mean the defaults below.
type Limits struct {
	Keys                  int // keys in the region
	Aliases               int // aliases in the region
	Plaintext             int // bytes that Encrypt takes, at most MaxPlaintext
	KeyVersions           int // key versions in the region
	NoncesPerKey          int // live nonces of one access key on this node
	Nonces                int // live nonces on this node
	ConnectionsPerAddress int // open connections of one client address
	Connections           int // open connections of all
	RequestMemory         int // bytes that requests and answers under way hold
	// VersionInterval is the least time between two versions of a key that are asked for; negative: none.
	VersionInterval time.Duration
}

// Limits that are not configured.
const (
	DefaultNoncesPerKey          = 20_000_000
	DefaultConnections           = 10_000
	DefaultRequestMemory         = 96 << 20
	DefaultConnectionsPerAddress = 1024
)

func (l *Limits) setDefaults() {
	l.Keys = cmp.Or(l.Keys, protocol.DefaultKeys)
	l.Aliases = cmp.Or(l.Aliases, protocol.DefaultAliases)
	l.KeyVersions = cmp.Or(l.KeyVersions, protocol.DefaultKeyVersions)
	l.Plaintext = cmp.Or(l.Plaintext, protocol.DefaultPlaintext)
	l.NoncesPerKey = cmp.Or(l.NoncesPerKey, DefaultNoncesPerKey)
	l.Nonces = cmp.Or(l.Nonces, max(DefaultNoncesPerKey, l.NoncesPerKey)/5*6)
	l.ConnectionsPerAddress = cmp.Or(l.ConnectionsPerAddress, DefaultConnectionsPerAddress)
	l.Connections = cmp.Or(l.Connections, DefaultConnections)
	l.RequestMemory = cmp.Or(l.RequestMemory, DefaultRequestMemory)
	l.VersionInterval = cmp.Or(l.VersionInterval, protocol.DefaultVersionInterval)
}

// Config says what a Server serves and to whom.
type Config struct {
	Backend    actions.Backend
	RegionID   string             // such as cn-hangzhou
	Account    string             // digits
	NodeID     string             // sent as X-Meridian-Node
	Peers      actions.Peers      // at the start, see Server.SetPeers
	Identities *access.Identities // of the root
	Limits     Limits
	Audit      *audit.Recorder // nil: no trail is written
	// Hosts are the names and addresses by which clients may call this node, without ports; an IPv6 address may
	// stand in brackets. The address on which a connection arrived always counts.
	Hosts []string
	// NonceFile is where Close writes used nonces, with mode 0600, and New takes them from. Empty: a request captured
	// within the last half hour can be repeated after a restart.
	NonceFile string
	// LastUsedFile keeps when access keys were last used. Empty: that is forgotten at a stop.
	LastUsedFile string
	// UsageFile keeps who has used which key. Empty: likewise.
	UsageFile string
	// Process counts the processes of the node: a NonceFile is for the next one alone.
	Process uint64
	// FirstStart says that the node has never served before. Otherwise, without a NonceFile, reads and cryptography are
	// refused to requests that are dated before New.
	FirstStart bool
	// Restored is when the region lost the nonces of its last writes: all requests dated before are refused. Zero: never.
	Restored time.Time
	Now      func() time.Time      // default time.Now
	Logger   *slog.Logger          // default: discard
	Metrics  prometheus.Registerer // default: none

	generateKey func(crypto.Algorithm) (*crypto.PrivateKey, error) // tests have a quicker one
}

// check sets defaults and reports every mistake at once.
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
	need(cfg.Limits.Keys > 0, "limit of keys: %d is not above zero", cfg.Limits.Keys)
	need(cfg.Limits.Aliases > 0, "limit of aliases: %d is not above zero", cfg.Limits.Aliases)
	need(cfg.Limits.KeyVersions > 0, "limit of key versions: %d is not above zero", cfg.Limits.KeyVersions)
	need(cfg.Limits.Plaintext > 0 && cfg.Limits.Plaintext <= protocol.MaxPlaintext, "limit of plaintext: %d is not within 1 to %d bytes", cfg.Limits.Plaintext, protocol.MaxPlaintext)
	need(cfg.Limits.NoncesPerKey > 0, "limit of nonces a key: %d is not above zero", cfg.Limits.NoncesPerKey)
	need(cfg.Limits.Nonces >= cfg.Limits.NoncesPerKey, "limit of nonces: %d is below that of one key, %d", cfg.Limits.Nonces, cfg.Limits.NoncesPerKey)
	need(cfg.Limits.ConnectionsPerAddress > 0, "limit of connections an address: %d is not above zero", cfg.Limits.ConnectionsPerAddress)
	need(cfg.Limits.Connections > 0, "limit of connections: %d is not above zero", cfg.Limits.Connections)
	need(cfg.Limits.RequestMemory > 0, "limit of memory for requests: %d is not above zero", cfg.Limits.RequestMemory)
	if cfg.generateKey == nil {
		cfg.generateKey = crypto.GenerateKey
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return errors.Join(problems...)
}
