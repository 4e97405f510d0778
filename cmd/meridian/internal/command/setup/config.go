package setup

import (
	"cmp"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/target"
)

// nodeConfig is the configuration of the host's node.
type nodeConfig struct {
	*config.Loaded // the settings with which the node will run
	// stored holds the settings for the configuration file. It lacks those of host.runtime.
	stored *config.Loaded
}

// loadConfig completes a configuration with the flags that override it, and with host.runtime.
func (h *host) loadConfig(o config.Options) (*nodeConfig, error) {
	overrides, err := h.overrides()
	if err != nil {
		return nil, err
	}
	o.Set = overrides
	stored, err := config.Load(o)
	if err != nil {
		return nil, clierr.UsageError("%w", err)
	}
	if h.runtime == nil {
		return &nodeConfig{stored, stored}, nil
	}
	o.Set = slices.Concat(overrides, h.runtime.Set)
	effective, err := target.LoadWithEnvironment(o)
	if err != nil {
		return nil, err
	}
	// The certificates that the region issues must never overwrite files that the environment names.
	effective.Config.Listen.API.TLS = stored.Config.Listen.API.TLS
	effective.Config.Listen.Cluster.TLS = stored.Config.Listen.Cluster.TLS
	return &nodeConfig{effective, stored}, nil
}

// overrides returns the settings that --set and the flags for files in place make. It rejects a --set of any of
// reservedSettings.
func (h *host) overrides() ([]string, error) {
	for _, r := range reservedSettings {
		if i := slices.IndexFunc(h.set, func(s string) bool { return strings.HasPrefix(s, r.prefix) }); i >= 0 {
			return nil, clierr.UsageError("--set %s: %s", h.set[i], r.advice)
		}
	}
	rootKey, errKey := filepath.Abs(h.rootKey)
	rootSecret, errSecret := filepath.Abs(h.rootSecret)
	settings := slices.Clone(h.set)
	if h.inPlace && h.rootKey != "" {
		settings = append(settings, "seal.path="+rootKey)
	}
	if h.rootSecret != "" {
		settings = append(settings, "access.root.secret=file://"+rootSecret)
	}
	return settings, cmp.Or(errKey, errSecret)
}

// buildConfig returns the configuration of a new node. In rising order of precedence it combines the standard file
// names, regionSettings, the host-specific settings of the old node, the listen addresses and --set.
func (h *host) buildConfig(id string, regionSettings ...string) (*nodeConfig, error) {
	ownProvider := h.setsProvider()
	var hostSettings []string
	if h.node != nil {
		paths := []string{
			"listen.api.address", "listen.api.advertise", "listen.http",
			"listen.cluster.address", "listen.cluster.advertise", "listen.ops",
			"listen.pprof", "listen.names", "cluster", "audit.dir", "disk", "memory", "shutdown", "log",
		}
		if !ownProvider {
			paths = append(paths, "seal.type", "seal.transit", "seal.command")
		}
		var err error
		hostSettings, err = h.node.Settings(paths...)
		if err != nil {
			return nil, err
		}
	}
	files := []string{
		"node.data=" + h.dataDir(id), "seal.path=" + rootKeyFile, "access.root.secret=file://" + rootSecretFile,

		"listen.api.tls.cert=" + id + "-api.crt", "listen.api.tls.key=" + id + "-api.key", "listen.api.tls.ca=ca.crt",
		"listen.cluster.tls.cert=" + id + "-node.crt", "listen.cluster.tls.key=" + id + "-node.key",
		"listen.cluster.tls.ca=nodes.crt",
	}
	regionSettings = config.Inherited(regionSettings, ownProvider)
	listen := h.withHealthPort(h.listenSettings(), lastValue(regionSettings, opsAddress))
	backups := h.ownBackupDir(id, regionSettings)
	base := slices.Concat([]string{"node.id=" + id}, files, regionSettings, backups, hostSettings, listen)
	l, err := h.loadConfig(config.Options{Dir: h.dir, Base: base})
	if err != nil && !ownProvider && lacksPrograms(slices.Concat(base, h.set)) {
		return nil, clierr.UsageError("the region has seal.type command, and a host does not inherit its programs: %s",
			config.ProgramAdvice)
	}
	return l, err
}

// lacksPrograms reports whether PATH=VALUE settings choose the provider command without naming both of its programs.
func lacksPrograms(settings []string) bool {
	return lastValue(settings, "seal.type") == config.SealCommand &&
		(lastValue(settings, "seal.command.encrypt") == "" || lastValue(settings, "seal.command.decrypt") == "")
}

// lastValue returns the value that PATH=VALUE settings give to path, or "" if they do not set it.
func lastValue(settings []string, path string) string {
	for _, setting := range slices.Backward(settings) {
		if value, ok := strings.CutPrefix(setting, path+"="); ok {
			return value
		}
	}
	return ""
}

// setsProvider reports whether --set or the environment of start chooses the provider of the node key.
func (h *host) setsProvider() bool {
	isType := func(setting string) bool { return strings.HasPrefix(setting, "seal.type=") }
	return slices.ContainsFunc(h.set, isType) || h.runtime != nil && os.Getenv(config.EnvPrefix+"SEAL__TYPE") != ""
}

// reservedSettings are the settings that --set must not change, each with advice on what to do instead.
var reservedSettings = []struct{ prefix, advice string }{
	{"node.id", "use --name instead"},
	{"region.", "only init and start set this, with --region and --account"},
	{"bootstrap.", "this setting is only for regions that are set up manually"},
	{"seal.path", "use --root-key instead"},
	{"access.root.secret", "use --root-secret instead"},
	{"listen.api.tls.", "use --api-cert with join or restore, or change it in the configuration afterwards"},
	{"listen.cluster.tls.", "use --node-cert with join instead"},
}

// dataDir returns the data directory for a new node. If the host has an old node, this is a sibling of that node's
// directory. The old directory itself is reused if it is not named after its node or is a mount point.
func (h *host) dataDir(id string) string {
	switch {
	case h.node != nil && filepath.Base(h.node.Node.Data) == h.node.Node.ID && !install.IsMountPoint(h.node.Node.Data):
		return filepath.Join(filepath.Dir(h.node.Node.Data), id)
	case h.node != nil:
		return h.node.Node.Data
	case h.dir == target.SystemDir:
		return filepath.Join(install.SystemDataDir, id)
	}
	return filepath.Join("data", id)
}

// listenSettings returns the listen addresses of a new node as PATH=VALUE settings. The API and cluster listeners bind
// all addresses, so that the host's address can change. A loopback address is bound specifically, so that several nodes
// can share a machine. An old node's addresses are kept unless the flags change them.
func (h *host) listenSettings() []string {
	address := h.address
	port := cmp.Or(h.port, defaultPort)
	if h.node != nil {
		// validated when the configuration was loaded
		formerHost, formerPort, _ := net.SplitHostPort(h.node.Advertised())
		address = cmp.Or(address, formerHost)
		samePort := h.port == 0
		if next, err := strconv.Atoi(formerPort); err == nil {
			port = cmp.Or(h.port, next-1)
			samePort = port == next-1
		}
		listen := &h.node.Listen
		bindsAll := strings.HasPrefix(listen.Cluster.Address, ":") && strings.HasPrefix(listen.API.Address, ":")
		if samePort && (address == formerHost || bindsAll) {
			return []string{"listen.cluster.advertise=" + net.JoinHostPort(address, formerPort)}
		}
	}
	at := func(host string, offset int) string { return net.JoinHostPort(host, strconv.Itoa(port+offset)) }
	bindHost := ""
	if address == "localhost" || net.ParseIP(address).IsLoopback() {
		bindHost = address
	}
	return []string{
		"listen.api.address=" + at(bindHost, 0),
		"listen.cluster.address=" + at(bindHost, 1),
		"listen.cluster.advertise=" + at(address, 1),
		"listen.ops.address=" + at(cmp.Or(bindHost, "127.0.0.1"), 2),
	}
}
