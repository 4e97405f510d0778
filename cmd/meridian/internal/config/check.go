package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

var accountPattern = regexp.MustCompile(`^[0-9]{1,32}$`)

// maxHold is the upper limit of raft.hold. A response must be written within 45 s of the request's headers, and reading
// the body may take 15 s of that.
const maxHold = 30 * time.Second

// checker validates a parsed configuration and collects its problems.
type checker struct {
	l        *Loaded
	file     string          // the configuration's path as the caller gave it
	unparsed map[string]bool // paths whose parse errors were already reported
	problems Problems
}

// check validates the values and their consistency with each other. It reports nothing more for the paths in unparsed.
func (l *Loaded) check(file string, unparsed map[string]bool) Problems {
	c := &checker{l: l, file: file, unparsed: unparsed}
	c.checkIdentityAndLog()
	c.checkListeners()
	c.checkPorts()
	c.checkBootstrap()
	c.checkDial()
	c.checkClusterPeers()
	c.checkAccess()
	c.checkSeal()
	c.checkLimits()
	c.checkPeers()
	c.checkBackups()
	c.checkAudit()
	c.checkTimings()
	return c.problems
}

// fail records a problem with the setting at path, located where the value was set. A default value is attributed to
// the file as a whole. It records nothing if c.skips(path).
func (c *checker) fail(path, format string, args ...any) {
	if c.skips(path) {
		return
	}
	where, set := c.l.origins[path]
	if !set {
		where = c.file
	}
	c.problems = append(c.problems, newProblem(where, path+" "+fmt.Sprintf(format, args...)))
}

// skips reports whether a further problem with the setting at path would not be reported.
func (c *checker) skips(path string) bool { return c.unparsed[path] || c.problems.isOverLimit() }

// require reports whether value is set, and records a problem if it is not.
func (c *checker) require(path, value, description string) bool {
	if value == "" {
		c.fail(path, "is missing: %s", description)
		return false
	}
	return true
}

func (c *checker) checkIdentityAndLog() {
	cfg := &c.l.Config
	if c.require("node.id", cfg.Node.ID, "a name for this node, unique in its region") &&
		!settings.ValidNodeID(cfg.Node.ID) {
		c.fail("node.id", "is %q; use 1 to 64 letters, digits, dots, hyphens or underscores, starting with a letter or digit",
			cfg.Node.ID)
	}
	c.require("node.data", cfg.Node.Data, "a directory for the node's state")
	if c.require("region.id", cfg.Region.ID, "a name for the region, as in ARNs") &&
		!crypto.ValidRegion(cfg.Region.ID) {
		c.fail("region.id", "is %q; use 1 to %d lower-case letters, digits or hyphens",
			cfg.Region.ID, crypto.MaxRegionBytes)
	}
	if c.require("region.account", cfg.Region.Account, "the account number, as in ARNs") &&
		!accountPattern.MatchString(cfg.Region.Account) {
		c.fail("region.account", "is %q; must be a number of at most 32 digits", cfg.Region.Account)
	}
	if cfg.Log.Level != "debug" && cfg.Log.Level != "info" && cfg.Log.Level != "warn" && cfg.Log.Level != "error" {
		c.fail("log.level", "is %q; must be debug, info, warn or error", cfg.Log.Level)
	}
	if cfg.Log.Format != "json" && cfg.Log.Format != "text" {
		c.fail("log.format", "is %q; must be json or text", cfg.Log.Format)
	}
}

// checkListeners validates the listen section, except for port conflicts, which checkPorts finds.
func (c *checker) checkListeners() {
	l := &c.l.Config.Listen
	if l.API.Address == "" && l.HTTP.Address == "" {
		c.fail("listen.api.address", "is empty and so is listen.http.address: nothing would serve the API")
	}
	if c.checkAddress("listen.api.address", l.API.Address) {
		c.require("listen.api.tls.cert", l.API.TLS.Cert, "a certificate for listen.api")
		c.require("listen.api.tls.key", l.API.TLS.Key, "the key of listen.api.tls.cert")
	}
	c.checkAPIAdvertise()
	c.checkAddress("listen.http.address", l.HTTP.Address)
	c.checkAddress("listen.ops.address", l.Ops.Address)
	c.checkSocket("listen.pprof.socket", l.Pprof.Socket)
	if c.require("listen.cluster.address", l.Cluster.Address, "host:port for the other nodes") {
		c.checkAddress("listen.cluster.address", l.Cluster.Address)
	}
	advertised := l.Cluster.Advertise
	path := "listen.cluster.advertise"
	if advertised == "" {
		advertised = l.Cluster.Address
	}
	if host, port, err := net.SplitHostPort(advertised); err == nil {
		if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
			c.fail(path, "is missing: other nodes cannot reach %q; set the host:port at which they reach this node", advertised)
		} else if port == "0" {
			c.fail(path, "needs a fixed port that other nodes can connect to, not 0")
		}
	} else if l.Cluster.Advertise != "" {
		c.fail(path, "is %q; must be host:port", advertised)
	}
	c.require("listen.cluster.tls.cert", l.Cluster.TLS.Cert, "this node's certificate, issued by the region's CA")
	c.require("listen.cluster.tls.key", l.Cluster.TLS.Key, "the key of listen.cluster.tls.cert")
	c.require("listen.cluster.tls.ca", l.Cluster.TLS.CA, "the certificate of the region's CA")
	c.checkNetworks("listen.api.proxies", l.API.Proxies)
	c.checkNetworks("listen.http.proxies", l.HTTP.Proxies)
	for i, name := range l.Names {
		if name == "" || strings.ContainsAny(name, "/:@ ") && net.ParseIP(name) == nil {
			c.fail("listen.names", "[%d] is %q; must be a host name or address without a port", i, name)
		}
	}
}

// checkSocket checks that the path of a Unix socket is free or holds an old socket. The server replaces an old socket,
// but never another kind of file.
func (c *checker) checkSocket(path, name string) {
	if name == "" {
		return
	}
	if info, err := os.Lstat(name); err == nil && info.Mode().Type() != os.ModeSocket {
		c.fail(path, "is %s, which exists and is not a socket: the server would have to delete it", name)
	}
}

// checkAddress validates a host:port and reports whether it is set, even if it is invalid. An empty address is valid:
// the listener is off.
func (c *checker) checkAddress(path, address string) bool {
	if address == "" {
		return false
	}
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		c.fail(path, "is %q; must be host:port, or :port for all addresses", address)
		return true
	}
	if n, err := strconv.Atoi(port); err != nil || n < 0 || n > 65535 {
		c.fail(path, "is %q; the port must be a number up to 65535", address)
	}
	return true
}

// checkBootstrap checks that bootstrap.voters can form a region. It checks this node's address only while the node has
// no data.
func (c *checker) checkBootstrap() {
	const path = "bootstrap.voters"
	if count := len(c.l.Config.Bootstrap.Voters); count > MaxProblems { // CheckVoters would describe each
		c.fail(path, "cannot form a region: %d voters are too many", count)
		return
	}
	for _, err := range settings.CheckVoters(c.l.Config.Node.ID, c.l.Config.Voters()) {
		c.fail(path, "cannot form a region: %v", err)
	}
	if !settings.HasData(c.l.Config.Node.Data) { // after its first start the node may change its address
		c.checkBootstrapAddress()
	}
}

// checkDial validates the per-node address overrides in cluster.dial.
func (c *checker) checkDial() {
	const path = "cluster.dial"
	dial := c.l.Config.Cluster.Dial
	for _, id := range slices.Sorted(maps.Keys(dial)) {
		switch host, port, err := net.SplitHostPort(dial[id]); {
		case id == c.l.Config.Node.ID:
			c.fail(path, "names this node itself, %q", id)
		case !settings.ValidNodeID(id):
			c.fail(path, "names %q, which is not a valid node id", id)
		case err != nil || host == "" || port == "" || port == "0":
			c.fail(path, "has %q for %s; must be host:port", dial[id], id)
		}
	}
}

func (c *checker) checkAccess() {
	a := &c.l.Config.Access.Root
	if c.require("access.root.id", a.ID, "the root user's access key id") && !protocol.ValidAccessKeyID(a.ID) {
		c.fail("access.root.id", "is not a valid access key id: use 1 to 128 letters, digits, dots, hyphens or underscores")
	}
	c.require("access.root.secret", string(a.Secret), "the location of its secret, file://PATH or env://NAME")
	if previous := &a.Previous; previous.ID != "" || previous.Secret != "" {
		if c.require("access.root.previous.id", previous.ID,
			"the access key id that access.root.previous.secret belongs to") && !protocol.ValidAccessKeyID(previous.ID) {
			c.fail("access.root.previous.id",
				"is not a valid access key id: use 1 to 128 letters, digits, dots, hyphens or underscores")
		}
		c.require("access.root.previous.secret", string(previous.Secret),
			"the location of the secret of access.root.previous.id, file://PATH or env://NAME")
	}
	if _, known := protocol.ParseSignature(a.MinSignature); !known {
		c.fail("access.root.min_signature", "is %q; must be v1 or v3", a.MinSignature)
	}
	if _, known := protocol.ParseSignature(cmp.Or(a.Previous.MinSignature, "v1")); !known {
		c.fail("access.root.previous.min_signature", "is %q; must be v1 or v3", a.Previous.MinSignature)
	}
}

// isWithin reports whether path is dir or is below it. The comparison is lexical.
func isWithin(dir, path string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && rel != ".." && !strings.HasPrefix(rel, ".."+string(filepath.Separator))
}

// followLinks resolves the symlinks in the part of path that exists. The rest may not exist yet: node.data is created
// at the first start, and the root key may be copied later.
func followLinks(path string) string {
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		return resolved
	}
	parent := filepath.Dir(path)
	if parent == path {
		return path
	}
	return filepath.Join(followLinks(parent), filepath.Base(path))
}

func (c *checker) checkNetworks(path string, networks []string) {
	if _, err := Prefixes(networks); err != nil {
		c.fail(path, "%v", err)
	}
}

// checkLimits checks the sections limits and memory.
func (c *checker) checkLimits() {
	l := &c.l.Config.Limits
	c.checkRange("limits.keys", l.Keys, 1, 100_000_000)
	c.checkRange("limits.aliases", l.Aliases, 1, 100_000_000)
	c.checkRange("limits.key_versions", l.KeyVersions, 1, 1_000_000_000)
	c.checkRange("limits.users", l.Users, 1, 100_000)
	c.checkRange("limits.policies", l.Policies, 1, 100_000)
	if v := l.VersionInterval; v < 0 || v > 366*24*time.Hour {
		c.fail("limits.version_interval", "is %s; must be between 0s and 8784h", v)
	}
	if _, err := l.ParseConnectionAge(); err != nil {
		c.fail("limits.connection_age", "%v", err)
	}
	c.checkRange("limits.plaintext", l.Plaintext, 1, protocol.MaxPlaintextBytes)
	c.checkRange("limits.nonces_per_key", l.NoncesPerKey, 1000, 1_000_000_000)
	c.checkRange("limits.connections_per_address", l.ConnectionsPerAddress, 1, 1_000_000)
	if l.AllConnections != 0 {
		c.checkRange("limits.connections", l.AllConnections, 16, 2_000_000)
	}
	if l.RequestMemory < 8*MiB {
		c.fail("limits.request_memory", "is %s; must be at least 8MiB, so that the largest request fits", l.RequestMemory)
	}
	m := &c.l.Config.Memory
	c.checkRange("memory.gogc", m.GOGC, 10, 10_000)
	if m.Limit != 0 && m.Limit < 64*MiB {
		c.fail("memory.limit", "is %s; the server needs at least 64MiB", m.Limit)
	}
}

func (c *checker) checkRange(path string, n, low, high int) {
	if n < low || n > high {
		c.fail(path, "is %d; must be between %d and %d", n, low, high)
	}
}

func (c *checker) checkOneOf(path, value, one, other string) {
	if value != one && value != other {
		c.fail(path, "is %q; must be %s or %s", value, one, other)
	}
}

// checkPeers checks the region and transport key of each peer, and also export.allow.
func (c *checker) checkPeers() {
	seen := map[string]bool{}
	for i, p := range c.l.Config.Peers {
		if c.skips("peers") {
			break
		}
		switch {
		case !crypto.ValidRegion(p.Region):
			c.fail("peers", "[%d].region is %q; must be the name of the other region", i, p.Region)
		case p.Region == c.l.Config.Region.ID:
			c.fail("peers", "[%d].region is this region itself", i)
		case seen[p.Region]:
			c.fail("peers", "names %q twice", p.Region)
		}
		if _, ok := p.TransportKeyHashes(); !ok {
			c.fail("peers", "[%d].transport_key is %q; must be sha256: followed by the 64 hex digits of the public key's hash",
				i, p.TransportKey)
		}
		seen[p.Region] = true
	}
	if allow := c.l.Config.Export.Allow; allow != ExportPinned && allow != ExportAny {
		c.fail("export.allow", "is %q; must be %s or %s", allow, ExportPinned, ExportAny)
	}
}

func (c *checker) checkAudit() {
	a := c.l.Config.Audit
	c.checkOneOf("audit.sync", a.Sync, SyncAtCheckpoint, SyncAlways)
	if a.Keep.Changes < auditlog.MinKeepChanges {
		c.fail("audit.keep.changes", "is %s; must be at least %s",
			durationText(a.Keep.Changes), durationText(auditlog.MinKeepChanges))
	}
	if a.Keep.Uses < auditlog.MinKeepUses {
		c.fail("audit.keep.uses", "is %s; must be at least %s", a.Keep.Uses, Size(auditlog.MinKeepUses))
	}
}

func (c *checker) checkBackups() {
	b := c.l.Config.Backups
	if b.Every != 0 && b.Every < time.Second {
		c.fail("backups.every", "is %s; must be at least 1s, or 0s to disable backups", b.Every)
	}
	c.checkRange("backups.keep", b.Keep, 1, 10_000)
	if b.MaxDelay < time.Minute {
		c.fail("backups.max_delay", "is %s; must be at least 1m", b.MaxDelay)
	}
	origins := c.l.origins
	scheduleIsSet := origins["backups.every"] != "" || origins["backups.keep"] != "" || origins["backups.max_delay"] != ""
	if scheduleIsSet && origins["backups.to"] == "" && b.Every != 0 {
		c.require("backups.to", b.To, "the directory for backups")
	}
}

// checkTimings checks the section raft, disk.stall_limit and shutdown.grace.
func (c *checker) checkTimings() {
	r := &c.l.Config.Raft
	const floor = 50 * time.Millisecond
	if r.HeartbeatTimeout < floor {
		c.fail("raft.heartbeat_timeout", "is %s; must be at least %s", r.HeartbeatTimeout, floor)
	}
	if r.CommitTimeout < time.Millisecond || r.CommitTimeout > time.Second {
		c.fail("raft.commit_timeout", "is %s; must be between 1ms and 1s", r.CommitTimeout)
	}
	if r.SnapshotInterval < time.Second {
		c.fail("raft.snapshot_interval", "is %s; must be at least 1s", r.SnapshotInterval)
	}
	if r.SnapshotMaxAge < r.SnapshotInterval {
		c.fail("raft.snapshot_max_age", "is %s; must be at least raft.snapshot_interval, which is %s",
			r.SnapshotMaxAge, r.SnapshotInterval)
	}
	if r.StateCheck < time.Second || r.StateCheck > time.Hour {
		c.fail("raft.state_check", "is %s; must be between 1s and 1h", r.StateCheck)
	}
	c.checkRange("raft.snapshot_threshold", r.SnapshotThreshold, 1, 100_000_000)
	// With fewer trailing entries, the log can be truncated past entries that a follower has not acknowledged yet, and
	// Raft then sends that follower the snapshot over and over (hashicorp/raft#697).
	c.checkRange("raft.trailing_logs", r.TrailingLogs, 100, 100_000_000)
	if r.Hold > maxHold {
		c.fail("raft.hold", "is %s; must be at most %s", r.Hold, maxHold)
	}
	if d := c.l.Config.Disk.StallLimit; d < time.Second {
		c.fail("disk.stall_limit", "is %s; must be at least 1s", d)
	}
	if g := c.l.Config.Shutdown.Grace; g < 100*time.Millisecond || g > 10*time.Minute {
		c.fail("shutdown.grace", "is %s; must be between 100ms and 10m", g)
	}
}
