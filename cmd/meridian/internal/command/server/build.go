package server

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"meridian/cluster"
	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/audit"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/join"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
	"meridian/crypto"
	"meridian/crypto/seal"
	"meridian/store/bounded"
	"meridian/store/textfile"
)

// newRegistry returns a metrics registry with the Go runtime, process and build collectors.
func newRegistry() *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewBuildInfoCollector(),
		newBuildInfoMetric(cli.ThisBuild()),
	)
	return r
}

// prepareProcess applies the process-wide settings: memory hardening and garbage collector tuning. It warns if key
// material could be written to swap.
func (s *server) prepareProcess() {
	if err := cli.HardenForGood(); err != nil {
		s.log.Warn("The process's memory is not protected as it should be.",
			"event", "hardening_failed", "error", err.Error())
	}
	if devices := swapInUse(); len(devices) > 0 {
		s.log.Warn("Swap is on: keys in memory may be written to disk. "+
			"Switch it off, or forbid it to this service (MemorySwapMax=0).",
			"event", "swap_enabled", "devices", devices)
	}
	s.warnIfKeyMemoryUnlocked(keyMemoryLocked())
	cli.TuneMemory(s.cfg.Memory)
	limitHeapGrowth(s.cfg.Memory.GOGC)
}

// keyMemoryLocked allocates a trial key arena and reports whether it could be locked into RAM.
func keyMemoryLocked() (bool, error) {
	arena, err := crypto.NewArena(crypto.KeyBytes)
	if err != nil {
		return false, err
	}
	defer arena.Close()
	return arena.Locked(), nil
}

// warnIfKeyMemoryUnlocked logs a warning if the result of keyMemoryLocked is an error or false.
func (s *server) warnIfKeyMemoryUnlocked(locked bool, err error) {
	const event = "key_memory_unlocked"
	switch {
	case err != nil:
		s.log.Warn("Memory for keys cannot be reserved.", "event", event, "error", err.Error())
	case !locked:
		s.log.Warn("Memory for keys cannot be locked: they may be written to swap. "+
			"Raise the limit of locked memory (LimitMEMLOCK=, ulimit -l).",
			"event", event)
	}
}

// clusterConfig builds the node's configuration and connects its callbacks to this server.
func (s *server) clusterConfig(provider seal.Provider) cluster.Config {
	c := s.cfg.Member()
	c.Build = cli.Version()
	c.Restored = s.restored
	c.Seal = provider
	c.Logger = s.log
	c.Metrics = s.metrics
	c.Transport.Listen = func(_, _ string) (net.Listener, error) { return s.sockets.cluster, nil }
	c.API = s.checkAPIReady
	c.Phase = s.ops.setPhase
	c.Settings = s.joinerSettings
	c.Exit = s.exit
	c.RootKeys = func() []byte {
		if digest := s.rootKeysDigest.Load(); digest != nil {
			return *digest
		}
		return nil
	}
	c.Listening = func(n *cluster.Node) { s.ops.setStatusNode(n) }
	if s.audit != nil {
		c.Recorder = s.audit
	}
	if s.certificate != nil {
		c.Certificates.Renewed = s.certificate.Reload
	}
	return c
}

// newAuditRecorder returns the recorder that writes the audit log, or nil if audit.trail is off.
func (s *server) newAuditRecorder() *audit.Recorder {
	cfg := s.cfg
	if cfg.Audit.Trail == config.AuditOff {
		s.log.Warn("No audit trail is written (audit.trail).", "event", "audit_off")
		return nil
	}
	return audit.New(audit.Config{Region: cfg.Region.ID, Metrics: s.metrics, Config: auditlog.Config{
		Dir:         cfg.TrailDir(),
		Node:        cfg.Node.ID,
		Logger:      s.log,
		KeepChanges: cfg.Audit.Keep.Changes,
		KeepUses:    int64(cfg.Audit.Keep.Uses),
		SyncAlways:  cfg.Audit.Sync == config.SyncAlways,
		MinFree:     uint64(cfg.Disk.MinFree),
	}})
}

// closeAuditLog closes the audit log. A failure is logged and does not affect the exit code.
func (s *server) closeAuditLog() {
	if err := s.audit.Close(); err != nil {
		s.log.Warn("The last lines of the audit trail have no checkpoint.",
			"event", "audit_not_closed", "error", err.Error())
	}
}

// exit terminates the process because of a fatal error that the node reported. Requests are drained first only if the
// node was removed from the cluster.
func (s *server) exit(reason error) {
	message := "Storage failed; the process ends, and its log decides what happened once it runs again."
	event := "storage_failed"
	switch {
	case errors.Is(reason, cluster.ErrRemoved):
		message = "The node was removed; the process ends."
		event = "node_removed"
		if s.serving.Load() {
			s.drain()
			s.closeAuditLog()
		}
	case isPermanent(reason):
		message = "The node can't go on with this data; the process ends."
	case errors.Is(reason, cluster.ErrLogReplaced):
		message = "The process ends, and has to be started again."
	}
	s.log.Error(message, "event", event, "error", joinLines(reason))
	s.systemd.notifyFailed(reason)
	s.flushLog()
	os.Exit(exitCode(reason))
}

// joinerSettings returns the shared settings and root secrets that this node hands to a joining node or writes into a
// backup. The root key is included only if withRootKey is set.
func (s *server) joinerSettings(withRootKey bool) (settings join.Settings, err error) {
	s.cfgMu.Lock()
	cfg := *s.cfg
	s.cfgMu.Unlock()
	keys, err := readRootAccessKeys(&cfg.Access.Root)
	if err != nil {
		return settings, err
	}
	settings.RootSecret = keys[0].Secret
	if len(keys) > 1 {
		settings.PreviousSecret = keys[1].Secret
	}
	settings.Values, err = cfg.Shared()
	if err == nil && withRootKey {
		settings.RootKey, err = textfile.ReadFile(cfg.Seal.Path, bounded.Settings)
	}
	return settings, err
}

// loadRootAccessKeys reads the access keys of the account's root user and creates s.identities from them.
func (s *server) loadRootAccessKeys() error {
	keys, err := readRootAccessKeys(&s.cfg.Access.Root)
	if err != nil {
		return err
	}
	s.storeRootKeysDigest(keys)
	s.identities, err = access.NewRoot(s.cfg.Region.Account, keys...)
	return err
}

// storeRootKeysDigest stores a digest of the root user's access keys. The digest does not depend on which key is the
// current one and which the previous one.
func (s *server) storeRootKeysDigest(keys []access.Key) {
	sum := sha256.New()
	byID := func(a, b access.Key) int { return strings.Compare(a.ID, b.ID) }
	for _, k := range slices.SortedFunc(slices.Values(keys), byID) {
		fmt.Fprintf(sum, "%q %d ", k.ID, len(k.Secret))
		sum.Write(k.Secret)
	}
	s.rootKeysDigest.Store(new(sum.Sum(nil)))
}

// readRootAccessKeys reads the root user's access keys: the current key, followed by the previous key if one is
// configured.
func readRootAccessKeys(cfg *config.RootKey) ([]access.Key, error) {
	signature, _ := access.ParseSignature(cfg.MinSignature) // validated when the configuration was loaded
	secret, err := cfg.Secret.Read(os.LookupEnv)
	if err != nil {
		return nil, fmt.Errorf("access.root.secret: %w", err)
	}
	keys := []access.Key{{ID: cfg.ID, Secret: secret, MinSignature: signature}}
	if cfg.Previous.ID != "" {
		secret, err = cfg.Previous.Secret.Read(os.LookupEnv)
		if err != nil {
			return nil, fmt.Errorf("access.root.previous.secret: %w", err)
		}
		signature, _ = access.ParseSignature(cmp.Or(cfg.Previous.MinSignature, cfg.MinSignature))
		keys = append(keys, access.Key{ID: cfg.Previous.ID, Secret: secret, MinSignature: signature})
	}
	return keys, nil
}

// peerRegions converts the peers and export settings into the API's description of the trusted regions.
func peerRegions(cfg *config.Config) actions.Peers {
	peers := actions.Peers{ExportToAny: cfg.Export.Allow == config.ExportAny}
	for _, p := range cfg.Peers {
		peers.Regions = append(peers.Regions, p.Region)
		hashes, _ := p.TransportKeyHashes() // validated when the configuration was loaded
		peers.Pinned = append(peers.Pinned, hashes...)
	}
	return peers
}

// openAPI creates the API server and starts listening on its ports. Connections are accepted later, by serve.
func (s *server) openAPI() (err error) {
	cfg := s.cfg
	connections, err := s.maxAPIConnections()
	if err != nil {
		return err
	}
	s.api, err = api.New(api.Config{
		Backend:    s.node,
		RegionID:   cfg.Region.ID,
		Account:    cfg.Region.Account,
		NodeID:     cfg.Node.ID,
		Peers:      peerRegions(cfg),
		Identities: s.identities,
		Audit:      s.audit,
		Limits: api.Limits{
			Keys:                  cfg.Limits.Keys,
			Aliases:               cfg.Limits.Aliases,
			Plaintext:             cfg.Limits.Plaintext,
			NoncesPerKey:          cfg.Limits.NoncesPerKey,
			ConnectionsPerAddress: cfg.Limits.Connections,
			Connections:           connections,
			RequestMemory:         int(cfg.Limits.RequestMemory),
			KeyVersions:           cfg.Limits.KeyVersions,
			// In the configuration zero means no limit, but to the API it means the default.
			VersionInterval: cmp.Or(cfg.Limits.VersionInterval, -1),
		},
		Hosts:        localHostNames(cfg.Hosts(), cfg.Listen.API.Address, cfg.Listen.HTTP.Address),
		NonceFile:    filepath.Join(cfg.Node.Data, "seen-nonces"),
		LastUsedFile: filepath.Join(cfg.Node.Data, "last-used"),
		UsageFile:    filepath.Join(cfg.Node.Data, "usage.db"),
		Process:      s.node.Process(),
		FirstStart:   s.node.FirstStart(),
		Restored:     s.node.Restored(),
		Logger:       s.log,
		Metrics:      s.metrics,
	})
	if err != nil {
		return err
	}
	s.waitForAPIReady()
	if l := s.sockets.api; l != nil {
		if err := s.listen("api", l, s.certificate.TLSConfig(), cfg.Listen.API.Proxies); err != nil {
			return err
		}
	}
	if l := s.sockets.http; l != nil {
		return s.listen("http", l, nil, cfg.Listen.HTTP.Proxies)
	}
	return nil
}

// waitForAPIReady waits up to a second until the API no longer rejects fresh requests as dated before its start. The
// ports are still closed during the wait, so clients use another node.
func (s *server) waitForAPIReady() {
	for deadline := time.Now().Add(time.Second); s.api.Ready() != nil && time.Now().Before(deadline); {
		time.Sleep(5 * time.Millisecond)
	}
}

// checkAPIReady returns the reason why the API rejects all calls, or all calls of some kind. It returns nil if there is
// none.
func (s *server) checkAPIReady() error {
	if !s.serving.Load() {
		return errStarting
	}
	if s.certificate != nil {
		if err := checkNotExpired(s.certificate.certFile, s.certificate.current.Load()); err != nil {
			return err
		}
	}
	return s.api.Ready()
}

// localHostNames returns the sorted host names that clients may use for this node: the configured names, the machine's
// host name and the names in the listen addresses.
func localHostNames(configured []string, addresses ...string) []string {
	names := slices.Clone(configured)
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	for _, address := range addresses {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			continue // the address is empty: the listener is off
		}
		ip := net.ParseIP(host)
		switch {
		case host == "" || ip != nil && (ip.IsLoopback() || ip.IsUnspecified()):
			names = append(names, "localhost")
		case ip == nil:
			names = append(names, strings.ToLower(host))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// newBuildInfoMetric returns a gauge whose value is always 1 and whose labels describe the build.
func newBuildInfoMetric(b cli.Build) prometheus.Collector {
	g := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "meridian_build_info", Help: "1; the labels tell which build runs.",
		ConstLabels: prometheus.Labels{
			"version": b.Version, "commit": b.Commit, "commit_date": b.Date, "modified": strconv.FormatBool(b.Modified),
		},
	})
	g.Set(1)
	return g
}
