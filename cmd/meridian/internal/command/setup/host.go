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
	"syscall"

	"github.com/spf13/cobra"

	"meridian/cluster"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/config"
)

const (
	defaultPort = 9410
	systemData  = "/var/lib/meridian"
)

// host is this machine, as the flags and its folder describe it.
type host struct {
	address, name, dir, rootKey string
	port                        int
	set                         []string
	noStart                     bool
	output                      cli.OutputFlags

	*cli.Printer
	server  Server
	heading string         // of the configuration that this command writes
	systemd bool           // runs the node
	file    string         // the configuration in dir; empty: none
	node    *config.Config // what that says
	aside   string         // where a former node's data is
}

func (h *host) addFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&h.address, "address", "", "`HOST`, name or IP address, by which the other nodes and clients reach this one")
	f.StringVar(&h.name, "name", "", "`ID` of the node, for good (default: the host's name)")
	f.StringVar(&h.dir, "dir", "", "`FOLDER` for configuration and keys (MERIDIAN_DIR; default /etc/meridian for root, else ~/.config/meridian)")
	f.IntVar(&h.port, "port", 0, "`PORT` of the API (default 9410); the next is for the other nodes, the one after it for health")
	f.StringVar(&h.rootKey, "root-key", "", "`FILE` with the region's root key, which is copied into the folder")
	f.StringArrayVar(&h.set, "set", nil, "one value for the configuration, as `PATH=VALUE`; may be repeated")
	f.BoolVar(&h.noStart, "no-start", false, "only write the files")
	h.output.AddTo(c)
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?$`)

func (h *host) checkFlags() error {
	switch ip := net.ParseIP(h.address); {
	case h.address != "" && (ip.IsUnspecified() || ip == nil && !hostName.MatchString(h.address)):
		return cli.UsageError("--address %q: want the name or IP address by which others reach this host, and nothing else; a port goes into --port", h.address)
	case h.name != "" && !cluster.ValidNodeID(h.name):
		return cli.UsageError("--name %q: take 1 to 64 letters, digits, dots, hyphens or underscores, a letter or digit first", h.name)
	case h.port < 0 || h.port > 65533:
		return cli.UsageError("--port %d: it is the first of three, from 1 to 65533", h.port)
	}
	return nil
}

// open checks the flags, and reads what the folder has.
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
	h.systemd = unitRuns(h.dir)
	h.file, err = cli.ConfigIn(h.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	l, err := config.Load(config.Options{File: h.file})
	if err == nil {
		h.node = &l.Config
	}
	return err
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// nodeName is the name to ask for: --name, else the one that the host's former node was given, else the first part of the host's own.
func (h *host) nodeName() string {
	name, err := os.Hostname()
	name, _, _ = strings.Cut(name, ".")
	if err != nil || !cluster.ValidNodeID(name) {
		name = "node"
	}
	if h.node != nil {
		name = h.node.Node.ID
	}
	return cmp.Or(h.name, name)
}

// compose makes the configuration of a new node. What a former node of this host had set for the host stays, under the flags.
func (h *host) compose(id string, ofRegion ...string) (*config.Loaded, error) {
	var former []string
	if h.node != nil {
		var err error
		former, err = h.node.Settings("listen.api.address", "listen.http", "listen.cluster.address", "listen.cluster.advertise", "listen.ops",
			"listen.pprof", "listen.names", "cluster", "audit.dir", "disk", "memory", "shutdown", "log")
		if err != nil {
			return nil, err
		}
	}
	files := []string{
		"node.data=" + h.dataDir(id), "seal.path=" + rootKeyFile, "access.root.secret=file://root.secret",
		"listen.api.tls.cert=" + id + "-api.crt", "listen.api.tls.key=" + id + "-api.key", "listen.api.tls.ca=ca.crt",
		"listen.cluster.tls.cert=" + id + "-node.crt", "listen.cluster.tls.key=" + id + "-node.key", "listen.cluster.tls.ca=nodes.crt",
	}
	l, err := config.Load(config.Options{Dir: h.dir, Set: slices.Concat([]string{"node.id=" + id}, files, ofRegion, former, h.listeners(), h.set)})
	if err != nil {
		return nil, cli.UsageError("%w", err)
	}
	return l, nil
}

// reserved are the settings that --set must leave alone, each with what to do instead.
var reserved = [][2]string{
	{"node.id", "give --name"}, {"region.", "only init chooses that, by --region and --account"}, {"bootstrap.", "that is for regions formed by hand"},
	{"seal.", "give --root-key"}, {"access.root.secret", "change it in the configuration afterwards"},
	{"listen.api.tls.", "join and restore take --api-cert, or change it in the configuration afterwards"}, {"listen.cluster.tls.", "join takes --node-cert"},
}

// check finds what would keep a node of this configuration from starting, before anything is written or a token is used.
func (h *host) check(cfg *config.Config) error {
	for _, r := range reserved {
		if i := slices.IndexFunc(h.set, func(s string) bool { return strings.HasPrefix(s, r[0]) }); i >= 0 {
			return cli.UsageError("--set %s: %s", h.set[i], r[1])
		}
	}
	if cfg.Listen.API.Address == "" || cfg.Listen.Ops.Address == "" {
		return cli.UsageError("listen.api.address and listen.ops.address tell whether the node serves: leave them on until it does")
	}
	if h.node != nil && cluster.InUse(h.node.Node.Data) {
		return fmt.Errorf("%s runs on this host: stop it first%s", h.node.Node.ID, h.bySystemd("stop"))
	}
	for _, address := range []string{cfg.Listen.API.Address, cfg.Listen.Cluster.Address, cfg.Listen.Ops.Address} {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return fmt.Errorf("%w: stop what has that port, or take others with --port", err)
		}
		_ = l.Close() // nothing was accepted
	}
	if h.systemd {
		return checkForUnit(cfg)
	}
	return nil
}

// dataDir is beside a former node's, or the same where that is not named for its node, and may be a disk of its own.
func (h *host) dataDir(id string) string {
	switch {
	case h.node != nil && filepath.Base(h.node.Node.Data) == h.node.Node.ID && !mountPoint(h.node.Node.Data):
		return filepath.Join(filepath.Dir(h.node.Node.Data), id)
	case h.node != nil:
		return h.node.Node.Data
	case h.dir == cli.SystemDir:
		return filepath.Join(systemData, id)
	}
	return filepath.Join("data", id)
}

func mountPoint(dir string) bool {
	var own, above syscall.Stat_t
	return syscall.Stat(dir, &own) == nil && syscall.Stat(filepath.Dir(dir), &above) == nil && own.Dev != above.Dev
}

// listeners are on all addresses, so that the host can get another; but several nodes on loopback each keep to their own.
func (h *host) listeners() []string {
	address := h.address
	port := cmp.Or(h.port, defaultPort)
	if h.node != nil {
		formerHost, formerPort, _ := net.SplitHostPort(h.node.Advertised()) // checked with the configuration
		address = cmp.Or(address, formerHost)
		if address == formerHost && h.port == 0 {
			return []string{"listen.cluster.advertise=" + h.node.Advertised()}
		}
		if next, err := strconv.Atoi(formerPort); err == nil {
			port = cmp.Or(h.port, next-1)
		}
	}
	at := func(host string, after int) string { return net.JoinHostPort(host, strconv.Itoa(port+after)) }
	own := ""
	if address == "localhost" || net.ParseIP(address).IsLoopback() {
		own = address
	}
	return []string{
		"listen.api.address=" + at(own, 0), "listen.cluster.address=" + at(own, 1), "listen.cluster.advertise=" + at(address, 1),
		"listen.ops.address=" + at(cmp.Or(own, "127.0.0.1"), 2),
	}
}
