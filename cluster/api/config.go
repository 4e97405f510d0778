package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster"
	"meridian/cluster/access"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// Backend is the state and the keys behind the API, as one node sees them. *cluster.Node is one.
type Backend interface {
	// ReadWith runs f on a view of the state that is fresh. f may run twice and must change nothing but its answer.
	ReadWith(ctx context.Context, o cluster.ReadOptions, f func(v *store.View) error) error
	// Applied returns the index of the state that reads show; zero while there is none.
	Applied() uint64
	// Propose carries a command to every node and returns what it did.
	Propose(ctx context.Context, c *storepb.Command) (*storepb.Result, error)
	// Cipher returns the ready cipher of a key version.
	Cipher(v *store.View, k *store.Key, version crypto.VersionID) (crypto.Cipher, error)
	// PrivateKey returns the ready pair of a version of an asymmetric key.
	PrivateKey(v *store.View, k *store.Key, version crypto.VersionID) (*crypto.PrivateKey, error)
	// Wrap seals key material under the key-encryption key of the region; Unwrap opens it for the same place.
	Wrap(b crypto.Binding, material []byte) ([]byte, error)
	Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error)
	// SelfCheck proves that wrapped material does what it is for.
	SelfCheck(b crypto.Binding, wrapped []byte) error
	// Fingerprint marks imported material, and SameMaterial tells whether a fingerprint is that of other material.
	Fingerprint(b crypto.Binding, material []byte) ([]byte, error)
	SameMaterial(b crypto.Binding, fingerprint, material []byte) (bool, error)
	// TransportKey returns a version of the key pair under which data keys come in, 0 for the newest, and NewTransportKey
	// the command that makes the next one.
	TransportKey(v *store.View, version uint32) (*crypto.TransportKey, error)
	NewTransportKey(expected uint32) (*storepb.AddTransportKey, error)
	// Levels asks the nodes which feature levels their builds know.
	Levels(ctx context.Context) (cluster.Levels, error)
	// Membership returns the nodes of the region, to look at and change.
	Membership() *cluster.Membership
	// Backups returns what makes them.
	Backups() *cluster.Backups
}

// Limits bounds what callers may use. Zero values mean the defaults below.
type Limits struct {
	Keys                  int // keys in the region
	Aliases               int // aliases in the region
	Plaintext             int // bytes that Encrypt takes, at most MaxPlaintext
	KeyVersions           int // key versions in the region
	NoncesPerKey          int // live nonces of one access key on this node
	Nonces                int // live nonces on this node
	ConnectionsPerAddress int // open connections of one client address
	// VersionInterval is the least time between two versions of a key that are asked for; negative: none.
	VersionInterval time.Duration
}

// Limits that are not configured.
const (
	DefaultKeys                  = 10_000
	DefaultAliases               = 300
	DefaultKeyVersions           = 50_000
	DefaultVersionInterval       = 7 * 24 * time.Hour
	DefaultPlaintext             = 4096
	MaxPlaintext                 = 6144
	DefaultNoncesPerKey          = 20_000_000
	DefaultNonces                = 24_000_000
	DefaultConnectionsPerAddress = 1024
)

func (l *Limits) setDefaults() {
	l.Keys = cmp.Or(l.Keys, DefaultKeys)
	l.Aliases = cmp.Or(l.Aliases, DefaultAliases)
	l.KeyVersions = cmp.Or(l.KeyVersions, DefaultKeyVersions)
	l.Plaintext = cmp.Or(l.Plaintext, DefaultPlaintext)
	l.NoncesPerKey = cmp.Or(l.NoncesPerKey, DefaultNoncesPerKey)
	l.Nonces = cmp.Or(l.Nonces, max(DefaultNonces, l.NoncesPerKey))
	l.ConnectionsPerAddress = cmp.Or(l.ConnectionsPerAddress, DefaultConnectionsPerAddress)
	l.VersionInterval = cmp.Or(l.VersionInterval, DefaultVersionInterval)
}

// Peers are the other regions, and say where data keys may be exported to.
type Peers struct {
	Regions     []string // for DescribeRegions
	ExportToAny bool     // to whatever public key a caller sends
	// Pinned are the SHA-256 hashes of public keys of other regions: of a SubjectPublicKeyInfo in DER, or of the public
	// half of a transport key.
	Pinned [][sha256.Size]byte
}

// Config says what a Server serves and to whom.
type Config struct {
	Backend    Backend
	RegionID   string             // such as cn-hangzhou
	Account    string             // digits
	NodeID     string             // sent as X-Meridian-Node
	Peers      Peers              // at the start, see Server.SetPeers
	Identities *access.Identities // who may call
	Limits     Limits
	// Hosts are the names and addresses by which clients may call this node, without ports; an IPv6 address may
	// stand in brackets. The address on which a connection arrived always counts.
	Hosts []string
	// NonceFile is where Close writes used nonces, with mode 0600, and New takes them from. Empty: a request captured
	// within the last half hour can be repeated after a restart.
	NonceFile string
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
	need(cfg.Limits.Plaintext > 0 && cfg.Limits.Plaintext <= MaxPlaintext, "limit of plaintext: %d is not within 1 to %d bytes", cfg.Limits.Plaintext, MaxPlaintext)
	need(cfg.Limits.NoncesPerKey > 0, "limit of nonces a key: %d is not above zero", cfg.Limits.NoncesPerKey)
	need(cfg.Limits.Nonces >= cfg.Limits.NoncesPerKey, "limit of nonces: %d is below that of one key, %d", cfg.Limits.Nonces, cfg.Limits.NoncesPerKey)
	need(cfg.Limits.ConnectionsPerAddress > 0, "limit of connections an address: %d is not above zero", cfg.Limits.ConnectionsPerAddress)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return errors.Join(problems...)
}
