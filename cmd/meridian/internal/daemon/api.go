package daemon

import (
	"cmp"
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/config"
)

// peerRegions converts the peers and export settings into the API's description of the trusted regions.
func peerRegions(cfg *config.Config) actions.Peers {
	peers := actions.Peers{
		ExportToAny: cfg.Export.Allow == config.ExportAny,
		ExportKeys:  cfg.Export.Keys == config.ExportKeysOn,
		ExportOff:   cfg.Export.Keys == config.ExportKeysOff,
	}
	for _, p := range cfg.Peers {
		peers.Regions = append(peers.Regions, p.Region)
		hashes, _ := p.TransportKeyHashes() // validated when the configuration was loaded
		peers.Pinned = append(peers.Pinned, hashes...)
	}
	return peers
}

// localHostNames returns the sorted host names that clients may use for this node: the configured names, the machine's
// host name and the names in the listen addresses. A loopback or wildcard address adds "localhost"; other IP addresses
// add nothing.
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

// apiConfig builds the API server's configuration.
func (s *server) apiConfig() (api.Config, error) {
	cfg := s.cfg
	connections, err := s.maxAPIConnections()
	if err != nil {
		return api.Config{}, err
	}
	connectionAge, err := cfg.Limits.ParseConnectionAge()
	if err != nil {
		return api.Config{}, err
	}
	return api.Config{
		Backend:    s.node,
		RegionID:   cfg.Region.ID,
		Account:    cfg.Region.Account,
		NodeID:     cfg.Node.ID,
		Peers:      peerRegions(cfg),
		Identities: s.identities,
		Audit:      s.audit,
		AWS:        cfg.AWS.Enabled,
		Limits: api.Limits{
			Keys:                  cfg.Limits.Keys,
			Aliases:               cfg.Limits.Aliases,
			Users:                 cfg.Limits.Users,
			Policies:              cfg.Limits.Policies,
			Plaintext:             cfg.Limits.Plaintext,
			NoncesPerKey:          cfg.Limits.NoncesPerKey,
			ConnectionsPerAddress: cfg.Limits.ConnectionsPerAddress,
			Connections:           connections,
			RequestMemory:         int(cfg.Limits.RequestMemory),
			ConnectionAge:         connectionAge,
			KeyVersions:           cfg.Limits.KeyVersions,
			// In the configuration zero means no limit, but to the API it means the default.
			VersionInterval: cmp.Or(cfg.Limits.VersionInterval, -1),
		},
		Hosts:        localHostNames(cfg.Hosts(), cfg.Listen.API.Address, cfg.Listen.HTTP.Address),
		HostNames:    cfg.RegionNames(),
		Endpoint:     cfg.AdvertisedEndpoint(),
		NonceFile:    filepath.Join(cfg.Node.Data, "seen-nonces"),
		LastUsedFile: filepath.Join(cfg.Node.Data, "last-used"),
		UsageFile:    filepath.Join(cfg.Node.Data, "usage.db"),
		Process:      s.node.Process(),
		FirstStart:   s.node.FirstStart(),
		Restored:     s.node.Restored(),
		IsReady:      s.node.IsServing,
		ClockOffset:  s.node.ClockOffset,
		Logger:       s.log,
		Metrics:      s.metrics,

		AsksPartnerFirst: true,
	}, nil
}

// openAPI creates the API server and starts listening on its ports. Connections are accepted later, by serve.
func (s *server) openAPI() error {
	cfg := s.cfg
	apiConfig, err := s.apiConfig()
	if err != nil {
		return err
	}
	s.api, err = api.New(apiConfig)
	if err != nil {
		return err
	}
	failback := newFailbackCheck(s.node, s.api.CheckFailback)
	s.ops.checkFailback.Store(new(failback.check))
	s.waitForAPIReady()
	if l := s.sockets.api; l != nil {
		tlsConfig := s.certificate.TLSConfig(cfg.Listen.API.PreferHTTP2)
		if err := s.listen("api", l, tlsConfig, cfg.Listen.API.Proxies); err != nil {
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

// checkServesPair returns the reason why a load balancer in front of a pair must not use this region, or nil.
func (s *server) checkServesPair(ctx context.Context) error {
	if !s.serving.Load() {
		return errStarting
	}
	return s.api.CheckServesPair(ctx)
}

// pairStatus returns the API server's report on the region's pair, or nil until that server has started.
func (s *server) pairStatus() *protocol.PairStatus {
	if !s.serving.Load() {
		return nil
	}
	return s.api.PairStatus()
}

// issuerProblems returns the API server's report on issuers, or nil until that server has started.
func (s *server) issuerProblems() []protocol.IssuerProblem {
	if !s.serving.Load() {
		return nil
	}
	return s.api.IssuerProblems()
}

// calledKeys returns the API server's report on deleted keys that are still called, or nil until it has started.
func (s *server) calledKeys() []protocol.CalledKey {
	if !s.serving.Load() {
		return nil
	}
	return s.api.CalledKeys()
}

// nonceUsage returns the API server's report on nonces, or zero until that server has started.
func (s *server) nonceUsage() protocol.LimitUsage {
	if !s.serving.Load() {
		return protocol.LimitUsage{}
	}
	return s.api.NonceUsage()
}

// replicationStatus returns the API server's report on multi-region keys, or nil until that server has started.
func (s *server) replicationStatus() *protocol.ReplicationStatus {
	if !s.serving.Load() {
		return nil
	}
	return s.api.ReplicationStatus()
}

// listenerStatus returns the report on the API and health ports, or zero until the API server has started.
func (s *server) listenerStatus() protocol.ListenerStatus {
	if !s.serving.Load() {
		return protocol.ListenerStatus{}
	}
	return protocol.ListenerStatus{
		Handshakes:   s.api.HandshakeQueue(),
		Misdirected:  s.api.MisdirectedChanges(),
		HasProxies:   len(s.cfg.Listen.API.Proxies) > 0,
		PairCheckAge: time.Since(*s.ops.lastPairCheck.Load()),
	}
}
