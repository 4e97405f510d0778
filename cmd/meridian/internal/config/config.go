// Package config reads and validates the server's configuration. Load returns a Loaded, which holds the Config and the
// origin of each value.
//
// Values come in layers, each overriding the previous one: the defaults, the YAML file, environment variables
// (MERIDIAN_ and the path, with __ for each dot, as in MERIDIAN_LOG__LEVEL), and PATH=VALUE settings from the command
// line. Parsing is strict. An unknown key is an error that suggests the nearest known key, and a value of the wrong
// type is an error. All mistakes are reported together, each with its location.
//
// Durations and sizes have units (2s, 64MiB). Secrets never appear in the configuration, only references to them:
// file://PATH or env://NAME. Relative paths are resolved against the directory of the configuration file, whichever
// layer sets them.
package config

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/base/disk"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
)

// Config is the complete configuration of one server. The zero value is not usable; Load returns a validated one.
//
// The struct tags define the schema: key is the name of the setting, help is the text that `meridian config show
// --defaults` prints for it, kind:"path" marks a file or directory, and kind:"switch" a string that is on or off.
type Config struct {
	Node      Node      `key:"node"`
	Region    Region    `key:"region"`
	Listen    Listen    `key:"listen"`
	Bootstrap Bootstrap `key:"bootstrap"`
	Cluster   Cluster   `key:"cluster"`
	Access    Access    `key:"access"`
	AWS       AWS       `key:"aws"`
	Seal      Seal      `key:"seal"`
	Limits    Limits    `key:"limits"`
	Export    Export    `key:"export"`
	Peers     []Peer    `key:"peers" help:"other regions, each with region and, to allow exporting data keys to it, transport_key (sha256:HEX of its public key; separate several with spaces)"`
	Backups   Backups   `key:"backups"`
	Audit     Audit     `key:"audit"`
	Raft      Raft      `key:"raft"`
	Disk      Disk      `key:"disk"`
	Memory    Memory    `key:"memory"`
	Shutdown  Shutdown  `key:"shutdown"`
	Log       Log       `key:"log"`
}

// Node identifies this server within its region.
type Node struct {
	ID   string `key:"id" help:"name of this node; unique in the region, and fixed for the life of its data directory"`
	Data string `key:"data" kind:"path" help:"directory for the node's state"`
}

// Region identifies the region that this node belongs to.
type Region struct {
	ID      string `key:"id" help:"name of the region, as in ARNs"`
	Account string `key:"account" help:"number of the account that owns every key, as in ARNs"`
}

// AWS configures the AWS KMS API.
type AWS struct {
	Enabled bool `key:"enabled" help:"also serve the AWS KMS API at listen.api.address; its reads and cryptographic requests can be replayed for five minutes"`
}

// Listen holds the addresses that the server listens on.
type Listen struct {
	API     APIListener     `key:"api"`
	HTTP    HTTPListener    `key:"http"`
	Cluster ClusterListener `key:"cluster"`
	Ops     OpsListener     `key:"ops"`
	Pprof   PprofListener   `key:"pprof"`
	Names   []string        `key:"names" help:"additional host names that clients use for this node, such as a load balancer's; settings for SDKs get the first"`
}

// APIListener configures the API over TLS.
type APIListener struct {
	Address   string   `key:"address" help:"host:port of the API over TLS; empty disables it"`
	Advertise string   `key:"advertise" help:"host:port at which clients reach this node's API from outside, such as a published port; defaults to the address"`
	TLS       TLS      `key:"tls"`
	Proxies   []string `key:"proxies" help:"networks of load balancers, such as 10.0.0.0/24; connections from these networks, and only these, must use the PROXY protocol"`

	PreferHTTP2 bool `key:"prefer_http2" help:"choose HTTP/2 for clients that also offer HTTP/1.1; they need fewer connections, but can stay with a dead node for minutes"`
}

// TLS names the PEM files of a certificate, its key and its CA.
type TLS struct {
	Cert string `key:"cert" kind:"path" help:"PEM certificate chain, leaf first"`
	Key  string `key:"key" kind:"path" help:"PEM private key"`
	CA   string `key:"ca" kind:"path" help:"PEM certificate of the CA that clients trust, used by the CLI on this host; updated automatically if the region manages the CA"`
}

// HTTPListener configures the API over plain HTTP.
type HTTPListener struct {
	Address string   `key:"address" help:"host:port of the API without TLS; empty disables it. Requests can be intercepted, and replayed on another node"`
	Proxies []string `key:"proxies" help:"same as listen.api.proxies, for this listener"`
}

// Prefixes parses a list of networks in CIDR notation.
func Prefixes(networks []string) (all []netip.Prefix, err error) {
	for i, text := range networks {
		p, err := netip.ParsePrefix(text)
		if err != nil || p.Addr().Is4In6() {
			return nil, fmt.Errorf("[%d] is %q; must be a network such as 10.0.0.0/24, or 10.0.0.7/32 for one address",
				i, text)
		}
		all = append(all, p)
	}
	return all, nil
}

// ClusterListener configures the listener for traffic between the nodes of the region.
type ClusterListener struct {
	Address   string     `key:"address" help:"host:port for the other nodes"`
	Advertise string     `key:"advertise" help:"host:port at which the other nodes reach this node; defaults to the address"`
	TLS       ClusterTLS `key:"tls"`
}

// ClusterTLS names the PEM files of the node's certificate, its key and the region's CA.
type ClusterTLS struct {
	Cert string `key:"cert" kind:"path" help:"PEM certificate of this node, issued by the region's CA"`
	Key  string `key:"key" kind:"path" help:"PEM private key"`
	CA   string `key:"ca" kind:"path" help:"PEM certificate of the region's CA"`
}

// OpsListener configures the listener for health, metrics and status, which has neither TLS nor authentication.
type OpsListener struct {
	Address string `key:"address" help:"host:port of /healthz, /readyz, /metrics and /status; empty disables it. It serves no secrets, but keep it on an internal network"`
}

// PprofListener configures the listener for Go's profiles. Only a Unix socket is offered, because profiles reveal too
// much to be exposed on a network.
type PprofListener struct {
	Socket string `key:"socket" kind:"path" help:"Unix socket for Go profiles (pprof); empty disables it"`
}

// Bootstrap lists the initial members of a region that is formed by hand.
type Bootstrap struct {
	Voters []Voter `key:"voters" help:"the region's initial nodes (id, address), including this one. Use the same list on each node; read only at the first start. Leave empty if init or join created the node"`
}

// Voter is one of the initial members of a region.
type Voter struct {
	ID      string `key:"id"`
	Address string `key:"address"` // that node's listen.cluster.advertise
}

// Cluster configures how this node reaches the other nodes of its region.
type Cluster struct {
	Dial       map[string]string `key:"dial" help:"map of NODE: host:port, for nodes that this node cannot reach at their advertised address, for example behind a tunnel"`
	Peers      []string          `key:"peers" help:"host[:port] of every node of the region, as --peers of meridian start sets it. A node looks there for members that have moved"`
	JoinSecret SecretRef         `key:"join_secret" help:"location of the secret with which hosts join through this node, as --join-secret of meridian start sets it: file://PATH or env://NAME"`
}

// Access holds the identities that are defined in the configuration.
type Access struct {
	Root RootKey `key:"root"`
}

// RootKey is the access key of the account's root user, who has every permission. It is unrelated to the root key that
// Seal names.
type RootKey struct {
	ID     string    `key:"id" help:"access key id of the account's root user"`
	Secret SecretRef `key:"secret" help:"location of its secret: file://PATH or env://NAME"`
	// MinSignature is the weakest accepted signature version, as protocol.ParseSignature reads it.
	MinSignature string `key:"min_signature" help:"v1 accepts both signature versions; v3 accepts only the one that signs the host and body, which rejects older clients"`
	// Previous is accepted too, while the key is being rotated.
	Previous PreviousKey `key:"previous"`
}

// PreviousKey is the root user's previous access key.
type PreviousKey struct {
	ID           string    `key:"id" help:"access key id that is also accepted during a rotation; may equal access.root.id; empty for none"`
	Secret       SecretRef `key:"secret" help:"location of its secret: file://PATH or env://NAME"`
	MinSignature string    `key:"min_signature" help:"v1 or v3; defaults to access.root.min_signature"`
}

// Seal configures the keys with which the node opens the region's keyring.
type Seal struct {
	Type    string  `key:"type" help:"the provider that protects the node key on disk: file (only its permissions), transit (Vault or OpenBao) or command"`
	Path    string  `key:"path" kind:"path" help:"the root key file, or another shared key; must have mode 0600 and be outside node.data. The file may be absent once the node has a node key"`
	NodeKey string  `key:"node_key" kind:"path" help:"the node's own key file, which it writes itself; must be persistent and outside node.data. Defaults to NODE-seal.key beside this file or, if that directory is read-only, beside node.data"`
	Transit Transit `key:"transit"`
	Command Command `key:"command"`
}

// Transit configures the provider that uses the transit secrets engine of Vault or OpenBao.
type Transit struct {
	Address   string `key:"address" help:"URL of the server, such as https://vault.internal:8200"`
	Mount     string `key:"mount" help:"path of the transit secrets engine"`
	Key       string `key:"key" help:"name of the transit key"`
	Namespace string `key:"namespace" help:"namespace of the secrets engine; empty for none"`
	TokenFile string `key:"token_file" kind:"path" help:"file with the token, read on every use; must have mode 0600. Defaults to transit.token beside this file"`
	CAFile    string `key:"ca_file" kind:"path" help:"PEM certificate of the server's CA; defaults to the CAs that the host trusts"`

	Sources []string // as in Command
}

// Command configures the provider that runs two programs.
type Command struct {
	Encrypt []string `key:"encrypt" help:"program and arguments, as a list, that encrypt 32 bytes from standard input to standard output"`
	Decrypt []string `key:"decrypt" help:"program and arguments, as a list, that reverse seal.command.encrypt"`
	Sources []string // not a setting: Load fills in the configuration's file and directory
}

// Limits bounds the resources that callers can consume.
type Limits struct {
	Keys                  int  `key:"keys" help:"maximum number of keys in the region"`
	Aliases               int  `key:"aliases" help:"maximum number of aliases in the region"`
	KeyVersions           int  `key:"key_versions" help:"maximum number of key versions in the region, across all keys. At this limit CreateKey fails unless the material is imported; rotation stops earlier"`
	Users                 int  `key:"users" help:"maximum number of users in the region"`
	Policies              int  `key:"policies" help:"maximum number of custom policies in the region"`
	Plaintext             int  `key:"plaintext" help:"maximum plaintext size for Encrypt in bytes, at most 6144"`
	NoncesPerKey          int  `key:"nonces_per_key" help:"nonces that this node remembers per user or root access key; further requests are throttled"`
	ConnectionsPerAddress int  `key:"connections_per_address" help:"maximum API connections from one address"`
	AllConnections        int  `key:"connections" help:"maximum API connections in total, capped by the open file limit; 0 means 10000 or twice connections_per_address, whichever is greater"`
	RequestMemory         Size `key:"request_memory" help:"memory for in-flight requests and responses"`

	VersionInterval time.Duration `key:"version_interval" help:"minimum time between two versions of a key created by CreateKeyVersion; 0s for no minimum"`

	ConnectionAge string `key:"connection_age" help:"age at which an API connection ends after a response, give or take a fifth; 0s for never; unset, 10m for HTTP/1.1 and never for HTTP/2"`
}

// ParseConnectionAge returns the setting as api.Limits takes it: zero if it is unset, and negative for no limit.
func (l *Limits) ParseConnectionAge() (time.Duration, error) {
	if l.ConnectionAge == "" {
		return 0, nil
	}
	switch age, err := parseDuration(l.ConnectionAge); {
	case err == nil && age == 0:
		return -1, nil
	case err == nil && age >= time.Second && age <= 24*time.Hour:
		return age, nil
	}
	return 0, fmt.Errorf("is %q; must be a duration between 1s and 24h, or 0s for no limit", l.ConnectionAge)
}

// Export configures where ExportDataKey may send data keys.
type Export struct {
	Allow string `key:"allow" help:"pinned-peers exports only to trusted regions and to public keys pinned in peers; any exports to any public key that an authorized caller sends"`
	Keys  string `key:"keys" kind:"switch" help:"on lets this node send key material to the replicas of multi-region keys; unset, it sends only to a paired region; off forbids both"`
}

// Values of Export.Allow.
const (
	ExportPinned = "pinned-peers"
	ExportAny    = "any"
)

// Values of Export.Keys.
const (
	ExportKeysOn  = "on"
	ExportKeysOff = "off"
)

// Peer is another region, as DescribeRegions lists it.
type Peer struct {
	Region string `key:"region"`
	// TransportKey is a space-separated list of fingerprints, each "sha256:" and 64 hex digits. If it is empty, the
	// peer has no pinned key to export to.
	TransportKey string `key:"transport_key"`
}

// TransportKeyHashes parses the peer's fingerprints. Each is the SHA-256 hash of the public half of a transport key, or
// of a DER-encoded SubjectPublicKeyInfo. ok is false if a fingerprint is malformed.
func (p Peer) TransportKeyHashes() (hashes [][sha256.Size]byte, ok bool) {
	for _, text := range strings.Fields(p.TransportKey) {
		var hash [sha256.Size]byte
		digits, named := strings.CutPrefix(text, "sha256:")
		if !named || len(digits) != hex.EncodedLen(len(hash)) {
			return nil, false
		}
		if _, err := hex.Decode(hash[:], []byte(digits)); err != nil {
			return nil, false
		}
		hashes = append(hashes, hash)
	}
	return hashes, true
}

// Backups configures the scheduled backups, which the nodes take turns making.
type Backups struct {
	Every time.Duration `key:"every" help:"interval between backups of the region, which its nodes take in rotation; with 0s, only the list of destroyed keys is written"`
	Keep  int           `key:"keep" help:"number of backups to keep in the directory"`
	To    string        `key:"to" kind:"path" help:"directory for backups and the list of destroyed keys, ideally on another machine; init and start set it; empty disables both"`

	MaxDelay time.Duration `key:"max_delay" help:"how long new key material that no partner has confirmed may wait for a backup; at least 1m"`
}

// Audit configures the node's audit log.
type Audit struct {
	Trail string    `key:"trail" kind:"switch" help:"on or off; when off, no audit records are written or removed"`
	Dir   string    `key:"dir" kind:"path" help:"directory for this node's audit log; defaults to audit in node.data"`
	Sync  string    `key:"sync" help:"checkpoint syncs records every few seconds, so a power failure loses the latest ones; always syncs before each response"`
	Keep  AuditKeep `key:"keep"`
}

// AuditKeep configures the retention of audit records.
type AuditKeep struct {
	Changes time.Duration `key:"changes" help:"how long to keep records of writes and membership changes, at least 24h"`
	Uses    Size          `key:"uses" help:"disk space for records of reads, key usage and rejected requests, at least 4MiB"`
}

// Values of Audit.Trail and Audit.Sync.
const (
	AuditOn          = "on"
	AuditOff         = "off"
	SyncAtCheckpoint = "checkpoint"
	SyncAlways       = "always"
)

// AuditDirName is the name of the default audit directory within the data directory.
const AuditDirName = "audit"

// AuditDir returns the directory of the node's audit log.
func (c *Config) AuditDir() string {
	return cmp.Or(c.Audit.Dir, filepath.Join(c.Node.Data, AuditDirName))
}

// Raft holds the consensus timings, which should be the same on every node of a region.
type Raft struct {
	HeartbeatTimeout  time.Duration `key:"heartbeat_timeout" help:"time without contact after which a follower suspects that its leader has failed; 500ms suits nodes up to 250ms apart; use 1s if links lose packets"`
	CommitTimeout     time.Duration `key:"commit_timeout" help:"delay after which followers learn of a commit if the original notification was lost"`
	SnapshotInterval  time.Duration `key:"snapshot_interval" help:"how often to check whether a snapshot is due"`
	SnapshotThreshold int           `key:"snapshot_threshold" help:"number of log entries after which a snapshot is due"`
	SnapshotMaxAge    time.Duration `key:"snapshot_max_age" help:"time after which a snapshot is due, if anything has changed"`
	TrailingLogs      int           `key:"trailing_logs" help:"log entries kept after a snapshot, so that lagging followers can catch up"`
	Hold              time.Duration `key:"hold" help:"how long a request waits for an election before it is rejected; at most 30s"`
	StateCheck        time.Duration `key:"state_check" help:"how often a node compares its state with the other nodes', with 25% jitter"`
}

// Disk holds the limits on disk latency and space.
type Disk struct {
	StallLimit time.Duration `key:"stall_limit" help:"the process exits if a disk write takes longer; a lower value lets a pause of shared storage stop all nodes"`
	MinFree    Size          `key:"min_free" help:"free space below which writes are rejected"`
	Reserve    Size          `key:"reserve" help:"size of a reserve file that is deleted when the disk is full; backups and snapshots leave as much free; up to 32MiB more are allocated for revocations"`
	MaxState   Size          `key:"max_state" help:"maximum size of the state file; 0 for no limit"`
}

// Memory tunes the garbage collector. GOGC and GOMEMLIMIT in the environment take precedence.
type Memory struct {
	GOGC  int  `key:"gogc" help:"heap growth in percent between garbage collections; the live heap is small, so a high value is cheap. With values up to 400, a server's heap grows by no more than 64MiB or a quarter"`
	Limit Size `key:"limit" help:"heap size at which the garbage collector works harder; 0 means three quarters of the machine's or cgroup's memory"`
}

// Shutdown configures the graceful shutdown.
type Shutdown struct {
	Grace time.Duration `key:"grace" help:"time allowed for in-flight requests to finish, and again for the node to transfer leadership and stop"`
}

// Log configures the log on standard error.
type Log struct {
	Level  string `key:"level" help:"debug, info, warn or error"`
	Format string `key:"format" help:"json or text"`
}

// Defaults returns the configuration with every setting at its default. It is not valid by itself, because required
// settings such as node.id are empty.
func Defaults() Config {
	timing := settings.DefaultTiming()
	diskLimits := disk.DefaultLimits()
	return Config{
		Listen: Listen{
			API:     APIListener{Address: ":9410"},
			Cluster: ClusterListener{Address: ":9411"},
			Ops:     OpsListener{Address: "127.0.0.1:9412"},
		},
		Access: Access{Root: RootKey{MinSignature: "v1"}},
		Seal:   Seal{Type: SealFile, Transit: Transit{Mount: "transit"}},
		Limits: Limits{
			Keys:                  protocol.DefaultMaxKeys,
			Aliases:               protocol.DefaultMaxAliases,
			Users:                 protocol.DefaultMaxUsers,
			Policies:              protocol.DefaultMaxPolicies,
			Plaintext:             protocol.DefaultMaxPlaintextBytes,
			NoncesPerKey:          protocol.DefaultNoncesPerKey,
			ConnectionsPerAddress: protocol.DefaultConnectionsPerAddress,
			RequestMemory:         protocol.DefaultRequestMemory,
			KeyVersions:           protocol.DefaultMaxKeyVersions,
			VersionInterval:       protocol.DefaultVersionInterval,
		},
		Export:  Export{Allow: ExportPinned},
		Backups: Backups{Every: time.Hour, Keep: 48, MaxDelay: time.Minute},
		Audit: Audit{
			Trail: AuditOn,
			Sync:  SyncAtCheckpoint,
			Keep:  AuditKeep{Changes: auditlog.DefaultKeepChanges, Uses: auditlog.DefaultKeepUses},
		},
		Raft: Raft{
			HeartbeatTimeout:  timing.Heartbeat,
			CommitTimeout:     timing.Commit,
			SnapshotInterval:  timing.SnapshotInterval,
			SnapshotThreshold: int(timing.SnapshotThreshold),
			SnapshotMaxAge:    timing.SnapshotMaxAge,
			TrailingLogs:      int(timing.TrailingLogs),
			Hold:              timing.Hold,
			StateCheck:        timing.StateCheck,
		},
		Disk:     Disk{StallLimit: diskLimits.StallLimit, MinFree: Size(diskLimits.MinFree), Reserve: Size(diskLimits.Reserve)},
		Memory:   Memory{GOGC: 400},
		Shutdown: Shutdown{Grace: 10 * time.Second},
		Log:      Log{Level: "info", Format: "json"},
	}
}
