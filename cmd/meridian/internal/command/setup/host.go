package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster"
	"meridian/cluster/settings"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
)

// defaultPort is the API port. The cluster and ops listeners use the next two ports.
const defaultPort = 9410

// host is the state that all setup commands share: the common flags, and the node that the configuration directory
// holds, if any.
type host struct {
	address, name, dir, rootKey string
	port                        int
	set                         []string
	noStart                     bool
	output                      cliout.PrinterFlags

	*cliout.Printer
	server       ServerFunc
	configHeader string         // the first line of the configuration that this command writes
	systemd      bool           // the node is run by systemd
	configFile   string         // the configuration file in dir; empty if there is none
	node         *config.Config // the content of configFile; nil if there is none
	oldDataDir   string         // where the old node's data was archived
}

func (h *host) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&h.address, "address", "",
		"`HOST` name or IP address at which other nodes and clients reach this host")
	f.StringVar(&h.name, "name", "", "permanent `ID` of the node (default: the host name)")
	f.StringVar(&h.dir, "dir", "",
		"`DIR` for configuration and keys (MERIDIAN_DIR; default /etc/meridian for root, "+
			"otherwise ~/.config/meridian)")
	f.IntVar(&h.port, "port", 0,
		"`PORT` of the API (default 9410); the next two ports are for cluster traffic and health checks")
	f.StringVar(&h.rootKey, "root-key", "",
		"`FILE` with the region's root key, which is copied into the configuration directory")
	f.StringArrayVar(&h.set, "set", nil, "set a configuration value, as `PATH=VALUE`; may be repeated")
	f.BoolVar(&h.noStart, "no-start", false, "write the files, but do not start the node")
	h.output.AddTo(c)
}

var hostNamePattern = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$`)

func (h *host) checkFlags() error {
	switch ip := net.ParseIP(h.address); {
	case h.address != "" && (ip.IsUnspecified() || ip == nil && !hostNamePattern.MatchString(h.address)):
		return clierr.UsageError("--address %q: expected only the name or IP address at which other hosts reach this "+
			"one; set the port with --port", h.address)
	case h.name != "" && !settings.ValidNodeID(h.name):
		return clierr.UsageError(
			"--name %q: use 1 to 64 letters, digits, dots, hyphens or underscores, "+
				"starting with a letter or digit", h.name)
	case h.port < 0 || h.port > 65533:
		return clierr.UsageError(
			"--port %d: must be from 1 to 65533, because it is the first of three consecutive ports", h.port)
	}
	return nil
}

// open validates the flags, sets up the printer, resolves h.dir and decides whether to use systemd. If the directory
// has a configuration, it loads that into h.node.
func (h *host) open(c *cobra.Command) (err error) {
	h.Printer = h.output.Printer(c)
	h.address = strings.Trim(h.address, "[]")
	if err := cmp.Or(h.output.Check(c), h.checkFlags()); err != nil {
		return err
	}
	h.dir, err = filepath.Abs(cmp.Or(h.dir, cli.NodeDirs()[0]))
	if err != nil {
		return err
	}
	h.systemd = canUseSystemd(h.dir)
	h.configFile, err = cli.FindConfig(h.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	l, err := config.Load(config.Options{File: h.configFile})
	if err == nil {
		h.node = &l.Config
	}
	return err
}

// canUseSystemd reports whether the node in dir is to be run by systemd: dir is the system-wide configuration
// directory, and this process can manage units.
func canUseSystemd(dir string) bool {
	return dir == cli.SystemDir && install.CanManageSystemd()
}

// unit returns the systemd unit of the host's node.
func (h *host) unit() install.Unit { return install.UnitFor(h.configFile) }

// systemctlHint returns the systemctl command for action, to be appended to a message. It is empty without systemd.
func (h *host) systemctlHint(action string) string {
	if !h.systemd {
		return ""
	}
	return ": systemctl " + action + " " + string(h.unit())
}

// nodeName returns the node name to request: --name, else the name of the host's old node, else the first label of the
// host name.
func (h *host) nodeName() string {
	name, err := os.Hostname()
	name, _, _ = strings.Cut(name, ".")
	if err != nil || !settings.ValidNodeID(name) {
		name = "node"
	}
	if h.node != nil {
		name = h.node.Node.ID
	}
	return cmp.Or(h.name, name)
}

// buildConfig returns the configuration of a new node. In rising order of precedence it combines the standard file
// names, regionSettings, the host-specific settings of the old node, the listen addresses and --set.
func (h *host) buildConfig(id string, regionSettings ...string) (*config.Loaded, error) {
	var hostSettings []string
	if h.node != nil {
		var err error
		hostSettings, err = h.node.Settings(
			"listen.api.address", "listen.http", "listen.cluster.address", "listen.cluster.advertise", "listen.ops",
			"listen.pprof", "listen.names", "cluster", "audit.dir", "disk", "memory", "shutdown", "log")
		if err != nil {
			return nil, err
		}
	}
	files := []string{
		"node.data=" + h.dataDir(id), "seal.path=" + rootKeyFile, "access.root.secret=file://root.secret",
		"listen.api.tls.cert=" + id + "-api.crt", "listen.api.tls.key=" + id + "-api.key", "listen.api.tls.ca=ca.crt",
		"listen.cluster.tls.cert=" + id + "-node.crt", "listen.cluster.tls.key=" + id + "-node.key",
		"listen.cluster.tls.ca=nodes.crt",
	}
	settings := slices.Concat([]string{"node.id=" + id}, files, regionSettings, hostSettings, h.listenSettings(), h.set)
	l, err := config.Load(config.Options{Dir: h.dir, Set: settings})
	if err != nil {
		return nil, clierr.UsageError("%w", err)
	}
	return l, nil
}

// reservedSettings are the settings that --set must not change, each with advice on what to do instead.
var reservedSettings = []struct{ prefix, advice string }{
	{"node.id", "use --name instead"},
	{"region.", "only init sets this, with --region and --account"},
	{"bootstrap.", "this setting is only for regions that are set up manually"},
	{"seal.", "use --root-key instead"},
	{"access.root.secret", "change it in the configuration afterwards"},
	{"listen.api.tls.", "use --api-cert with join or restore, or change it in the configuration afterwards"},
	{"listen.cluster.tls.", "use --node-cert with join instead"},
}

// checkStartable looks for reasons why a node with this configuration could not start, and briefly binds its ports to
// test them. It also rejects a --set of any of reservedSettings. It runs before any file is written or a join token is
// used up.
func (h *host) checkStartable(cfg *config.Config) error {
	for _, r := range reservedSettings {
		if i := slices.IndexFunc(h.set, func(s string) bool { return strings.HasPrefix(s, r.prefix) }); i >= 0 {
			return clierr.UsageError("--set %s: %s", h.set[i], r.advice)
		}
	}
	if cfg.Listen.API.Address == "" || cfg.Listen.Ops.Address == "" {
		return clierr.UsageError(
			"listen.api.address and listen.ops.address are needed to check that the node is serving: " +
				"leave them enabled until it is")
	}
	if h.node != nil && cluster.InUse(h.node.Node.Data) {
		return fmt.Errorf("%s is running on this host: stop it first%s", h.node.Node.ID, h.systemctlHint("stop"))
	}
	for _, address := range []string{cfg.Listen.API.Address, cfg.Listen.Cluster.Address, cfg.Listen.Ops.Address} {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return fmt.Errorf("%w: stop the process that uses that port, or choose other ports with --port", err)
		}
		_ = l.Close() // nothing was accepted
	}
	if h.systemd {
		return install.CheckUnitCanRun(cfg)
	}
	return nil
}

// dataDir returns the data directory for a new node. If the host has an old node, this is a sibling of that node's
// directory. The old directory itself is reused if it is not named after its node or is a mount point.
func (h *host) dataDir(id string) string {
	switch {
	case h.node != nil && filepath.Base(h.node.Node.Data) == h.node.Node.ID && !install.IsMountPoint(h.node.Node.Data):
		return filepath.Join(filepath.Dir(h.node.Node.Data), id)
	case h.node != nil:
		return h.node.Node.Data
	case h.dir == cli.SystemDir:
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
		if address == formerHost && h.port == 0 {
			return []string{"listen.cluster.advertise=" + h.node.Advertised()}
		}
		if next, err := strconv.Atoi(formerPort); err == nil {
			port = cmp.Or(h.port, next-1)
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
