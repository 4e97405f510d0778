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

func newRegistry() *prometheus.Registry {
	r := prometheus.NewRegistry()
	r.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewBuildInfoCollector(),
		buildMetric(cli.ThisBuild()),
	)
	return r
}

// prepareProcess sets what holds for the whole process.
func (s *server) prepareProcess() {
	if err := cli.HardenForGood(); err != nil {
		s.log.Warn("The process's memory is not protected as it should be.", "event", "hardening_failed", "error", err.Error())
	}
	if devices := swapInUse(); len(devices) > 0 {
		s.log.Warn("Swap is on: keys in memory may be written to disk. Switch it off, or forbid it to this service (MemorySwapMax=0).",
			"event", "swap_enabled", "devices", devices)
	}
	s.warnUnlocked(keyMemoryLocked())
	cli.TuneMemory(s.cfg.Memory)
	boundGarbage(s.cfg.Memory.GOGC)
}

// keyMemoryLocked tries whether memory for keys can be kept out of swap.
func keyMemoryLocked() (bool, error) {
	arena, err := crypto.NewArena(crypto.KeyBytes)
	if err != nil {
		return false, err
	}
	defer arena.Close()
	return arena.Locked(), nil
}

// warnUnlocked says what keyMemoryLocked found, if it is not as it should be.
func (s *server) warnUnlocked(locked bool, err error) {
	const event = "key_memory_unlocked"
	switch {
	case err != nil:
		s.log.Warn("Memory for keys cannot be reserved.", "event", event, "error", err.Error())
	case !locked:
		s.log.Warn("Memory for keys cannot be locked: they may be written to swap. Raise the limit of locked memory (LimitMEMLOCK=, ulimit -l).",
			"event", event)
	}
}

// clusterConfig is the node's part of the configuration.
func (s *server) clusterConfig(provider seal.Provider) cluster.Config {
	c := s.cfg.Member()
	c.Build = cli.Version()
	c.Restored = s.restored
	c.Seal = provider
	c.Logger = s.log
	c.Metrics = s.metrics
	c.Transport.Listen = func(_, _ string) (net.Listener, error) { return s.bound.cluster, nil }
	c.API = s.whyAPIRefuses
	c.Phase = s.ops.phase
	c.Settings = s.joinerSettings
	c.Exit = s.exit
	c.RootKeys = func() []byte {
		if digest := s.rootKeysDigest.Load(); digest != nil {
			return *digest
		}
		return nil
	}
	c.Listening = func(n *cluster.Node) { s.ops.report(n) }
	if s.audit != nil {
		c.Recorder = s.audit
	}
	if s.certificate != nil {
		c.Certificates.Renewed = s.certificate.Reload
	}
	return c
}

// newRecorder is nil where the trail is off.
func (s *server) newRecorder() *audit.Recorder {
	cfg := s.cfg
	if cfg.Audit.Trail == config.AuditOff {
		s.log.Warn("No audit trail is written (audit.trail).", "event", "audit_off")
		return nil
	}
	return audit.New(audit.Config{Region: cfg.Region.ID, Metrics: s.metrics, Config: auditlog.Config{
		Dir: cfg.TrailDir(), Node: cfg.Node.ID, Logger: s.log,
		KeepChanges: cfg.Audit.Keep.Changes, KeepUses: int64(cfg.Audit.Keep.Uses), SyncAlways: cfg.Audit.Sync == config.SyncAlways,
		MinFree: uint64(cfg.Disk.MinFree),
	}})
}

// closeTrail ends the audit trail. What keeps it from that does not change how the process ends.
func (s *server) closeTrail() {
	if err := s.audit.Close(); err != nil {
		s.log.Warn("The last lines of the audit trail have no checkpoint.", "event", "audit_not_closed", "error", err.Error())
	}
}

// exit ends the process for a reason that the node has found.
func (s *server) exit(reason error) {
	text := "Storage failed; the process ends, and its log decides what happened once it runs again."
	event := "storage_failed"
	switch {
	case errors.Is(reason, cluster.ErrRemoved):
		text = "The node was removed; the process ends."
		event = "node_removed"
		if s.serving.Load() {
			s.drain()
			s.closeTrail()
		}
	case lasts(reason):
		text = "The node can't go on with this data; the process ends."
	case errors.Is(reason, cluster.ErrLogReplaced):
		text = "The process ends, and has to be started again."
	}
	s.log.Error(text, "event", event, "error", joinLines(reason))
	s.supervisor.failed(reason)
	s.flushLog()
	os.Exit(exitOfServer(reason))
}

// joinerSettings are what a new node gets of this one's configuration.
func (s *server) joinerSettings(withRootKey bool) (settings join.Settings, err error) {
	s.reloading.Lock()
	cfg := *s.cfg
	s.reloading.Unlock()
	keys, err := rootKeys(&cfg.Access.Root)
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

// readRootKey reads the access keys of the account's root.
func (s *server) readRootKey() error {
	keys, err := rootKeys(&s.cfg.Access.Root)
	if err != nil {
		return err
	}
	s.noteRootKeys(keys)
	s.identities, err = access.NewRoot(s.cfg.Region.Account, keys...)
	return err
}

// noteRootKeys remembers a digest of the access keys that root can use, whichever of them is the previous one.
func (s *server) noteRootKeys(keys []access.Key) {
	sum := sha256.New()
	for _, k := range slices.SortedFunc(slices.Values(keys), func(a, b access.Key) int { return strings.Compare(a.ID, b.ID) }) {
		fmt.Fprintf(sum, "%q %d ", k.ID, len(k.Secret))
		sum.Write(k.Secret)
	}
	s.rootKeysDigest.Store(new(sum.Sum(nil)))
}

// rootKeys are the access keys that the configuration gives the account's root, the
// previous one last.
func rootKeys(cfg *config.RootKey) ([]access.Key, error) {
	signature, _ := access.ParseSignature(cfg.MinSignature) // checked with the configuration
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

// peersOf is what the API knows of the other regions.
func peersOf(cfg *config.Config) actions.Peers {
	peers := actions.Peers{ExportToAny: cfg.Export.Allow == config.ExportAny}
	for _, p := range cfg.Peers {
		peers.Regions = append(peers.Regions, p.Region)
		hashes, _ := p.TransportKeyHashes() // checked with the configuration
		peers.Pinned = append(peers.Pinned, hashes...)
	}
	return peers
}

// openAPI makes the API and puts it on its listeners.
func (s *server) openAPI() (err error) {
	cfg := s.cfg
	connections, err := s.connections()
	if err != nil {
		return err
	}
	s.api, err = api.New(api.Config{
		Backend:    s.node,
		RegionID:   cfg.Region.ID,
		Account:    cfg.Region.Account,
		NodeID:     cfg.Node.ID,
		Peers:      peersOf(cfg),
		Identities: s.identities,
		Audit:      s.audit,
		Limits: api.Limits{
			Keys: cfg.Limits.Keys, Aliases: cfg.Limits.Aliases, Plaintext: cfg.Limits.Plaintext,
			NoncesPerKey: cfg.Limits.NoncesPerKey, ConnectionsPerAddress: cfg.Limits.Connections, Connections: connections, RequestMemory: int(cfg.Limits.RequestMemory),
			KeyVersions: cfg.Limits.KeyVersions, VersionInterval: cmp.Or(cfg.Limits.VersionInterval, -1), // there zero is the default, here none
		},
		Hosts:        ownNames(cfg.Hosts(), cfg.Listen.API.Address, cfg.Listen.HTTP.Address),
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
	s.awaitPresent()
	if l := s.bound.api; l != nil {
		if err := s.listen("api", l, s.certificate.TLS(), cfg.Listen.API.Proxies); err != nil {
			return err
		}
	}
	if l := s.bound.http; l != nil {
		return s.listen("http", l, nil, cfg.Listen.HTTP.Proxies)
	}
	return nil
}

// awaitPresent waits for the second from which on requests are not refused as dated before the start: until the listeners
// are open their clients ask another node.
func (s *server) awaitPresent() {
	for end := time.Now().Add(time.Second); s.api.Ready() != nil && time.Now().Before(end); {
		time.Sleep(5 * time.Millisecond)
	}
}

// whyAPIRefuses is why the API refuses all calls, or all of some kind.
func (s *server) whyAPIRefuses() error {
	if !s.serving.Load() {
		return errStarting
	}
	if s.certificate != nil {
		if err := expired(s.certificate.certFile, s.certificate.current.Load()); err != nil {
			return err
		}
	}
	return s.api.Ready()
}

// ownNames are the hosts by which clients may call this node: those configured,
// those it listens on, and what the machine calls itself.
func ownNames(configured []string, addresses ...string) []string {
	names := slices.Clone(configured)
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	for _, address := range addresses {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			continue // empty: off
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

// buildMetric is always 1 and has the build in its labels.
func buildMetric(b cli.Build) prometheus.Collector {
	g := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "meridian_build_info", Help: "1; the labels tell which build runs.",
		ConstLabels: prometheus.Labels{"version": b.Version, "commit": b.Commit, "commit_date": b.Date, "modified": strconv.FormatBool(b.Modified)},
	})
	g.Set(1)
	return g
}
