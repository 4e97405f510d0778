package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/node"
	"meridian/cluster/node/settings"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/install"
	"meridian/cmd/meridian/internal/target"
)

// defaultPort is the API port. The cluster and ops listeners use the next two ports.
const defaultPort = 9410

// host is the state that all setup commands share: the common flags, and the node that the configuration directory
// holds, if any.
type host struct {
	address, name, dir  string
	rootKey, rootSecret string
	recoveryKey         string
	inPlace             bool // rootKey is used where it is
	port                int
	set                 []string
	noStart             bool
	output              cliout.PrinterFlags

	*cliout.Printer
	server       ServerFunc
	configHeader string         // the first line of the configuration that this command writes
	systemd      bool           // the node is run by systemd
	configFile   string         // the configuration file in dir; empty if there is none
	node         *config.Config // the content of configFile; nil if there is none
	// runtime is set by a command whose node also gets the environment and further settings, none of which are stored.
	runtime    *target.ConfigFlags
	oldDataDir string // where the old node's data was archived
	// madeWithRecoveryKey is true if this command, or the run that it resumes, has created a region with recoveryKey.
	madeWithRecoveryKey bool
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
	if h.inPlace {
		f.StringVar(&h.rootKey, "root-key", "", "`FILE` with the region's root key, which is used in place")
	} else {
		f.StringVar(&h.rootKey, "root-key", "",
			"`FILE` with the region's root key, which is copied into the configuration directory")
		f.BoolVar(&h.inPlace, "in-place", false, "use the file of --root-key where it is, and make no copy")
	}
	f.StringVar(&h.rootSecret, "root-secret", "", "`FILE` with the secret of root's access key, which is used in place")
	f.StringArrayVar(&h.set, "set", nil, "set a configuration value, as `PATH=VALUE`; may be repeated")
	f.BoolVar(&h.noStart, "no-start", false, "write the files, but do not start the node")
	h.output.AddTo(c)
}

func (h *host) checkFlags(c *cobra.Command) error {
	switch {
	case c.Flags().Changed("in-place") && h.rootKey == "":
		return clierr.UsageError("--in-place needs --root-key FILE")
	case h.inPlace && h.rootKey == "-":
		return clierr.UsageError("--root-key - cannot be used in place: name a file")
	case h.address != "" && !config.ValidHost(h.address):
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
	if err := cmp.Or(h.output.Check(c), h.checkFlags(c)); err != nil {
		return err
	}
	h.dir, err = filepath.Abs(cmp.Or(h.dir, target.NodeDirs()[0]))
	if err != nil {
		return err
	}
	h.systemd = h.runtime == nil && canUseSystemd(h.dir)
	h.configFile, err = target.FindConfig(h.dir)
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
	return dir == target.SystemDir && install.CanManageSystemd()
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

// nodeName returns the node name to request: --name, else the name of the host's old node, else hostName.
func (h *host) nodeName() string {
	if h.node != nil && h.name == "" {
		return h.node.Node.ID
	}
	return h.hostName()
}

// hostName returns --name, or else the first label of the machine's name.
func (h *host) hostName() string {
	name, err := os.Hostname()
	name, _, _ = strings.Cut(name, ".")
	if err != nil || !settings.ValidNodeID(name) {
		name = "node"
	}
	return cmp.Or(h.name, name)
}

// checkStartable looks for reasons why a node with this configuration could not start, and briefly binds its ports to
// test them. It runs before any file is written or a join token is used up.
func (h *host) checkStartable(cfg *config.Config) error {
	if err := h.checkFilesInPlace(cfg); err != nil {
		return err
	}
	if cfg.Listen.API.Address == "" || cfg.Listen.Ops.Address == "" {
		return clierr.UsageError(
			"listen.api.address and listen.ops.address are needed to check that the node is serving: " +
				"leave them enabled until it is")
	}
	if h.node != nil && node.InUse(h.node.Node.Data) {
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
