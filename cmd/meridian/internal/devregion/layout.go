// Package devregion runs regions of real server processes on loopback, for development, the demo and tests. Prepare
// writes the files and returns a Layout of Regions and Nodes. A Launcher starts a Process for a Node.
//
// The directory has a subdirectory per region, which holds the region's root key and each node's configuration,
// certificates, log and data:
//
//	DIR/layout.json
//	DIR/cn-local-1/ca.pem root.key root.secret
//	DIR/cn-local-1/cn-local-1-n1.yaml .log .api.crt .api.key .cluster.crt ...
//	DIR/cn-local-1/data/cn-local-1-n1/
//
// Only the owner can access the files (0600, directories 0700). Each node is a separate process that can be killed,
// stopped and restarted, through this package or by hand.
package devregion

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"meridian/cluster/base/disk"
	"meridian/store/bounded"
)

// The root access key of every development region. It is fixed so that examples and fixtures can contain it, and it is
// valid nowhere else.
const (
	AccessKeyID     = "LTAImeridiandev"
	AccessKeySecret = "meridian-development-only"
)

// Account owns every key of a development region.
const Account = "100000000000001"

// Options describes the regions that Prepare sets up.
type Options struct {
	Dir     string // created if missing; a layout that it already holds is reused
	Regions int
	Nodes   int // per region
	Port    int // the first of consecutive ports, four per node; 0 picks free ports
	// Hosts are names under which other hosts reach the API. If there are any, the API listens on all addresses.
	Hosts []string
	// AWS sets aws.enabled. Otherwise the configurations omit the setting, which older binaries reject.
	AWS bool
}

// Layout describes the regions in a directory. It is stored there as layout.json.
type Layout struct {
	Dir     string    `json:"-"`
	Port    int       `json:"port"` // Options.Port of the first run
	Regions []*Region `json:"regions"`

	hosts    []string // Options.Hosts of this run
	aws      bool     // Options.AWS of this run
	reserved Reservations
	lock     *disk.LockedFile // the locked directory
}

// Region is one region of a Layout.
type Region struct {
	ID    string  `json:"id"`
	Nodes []*Node `json:"nodes"`
	// TransportKey is the fingerprint of the region's transport key, which the other regions pin. It is empty until
	// known.
	TransportKey string `json:"transport_key,omitempty"`

	Dir    string `json:"-"`
	CAFile string `json:"-"` // the CA that clients trust, as PEM
}

// Endpoints returns the URL of each node's API over TLS.
func (r *Region) Endpoints() (endpoints []string) {
	for _, n := range r.Nodes {
		endpoints = append(endpoints, n.Endpoint())
	}
	return endpoints
}

// Node is one server of a Region. Addresses are host:port.
type Node struct {
	ID      string `json:"id"`
	API     string `json:"api"`
	Cluster string `json:"cluster"`
	Ops     string `json:"ops"`
	HTTP    string `json:"http"`

	Region     string `json:"-"` // the ID of the node's region
	ConfigFile string `json:"-"`
	DataDir    string `json:"-"`
	LogFile    string `json:"-"`
}

// Endpoint returns the URL of the node's API over TLS.
func (n *Node) Endpoint() string { return "https://" + n.API }

// HTTPEndpoint returns the URL of the node's API over plain HTTP.
func (n *Node) HTTPEndpoint() string { return "http://" + n.HTTP }

// OpsURL returns the base URL of the node's health and metrics endpoints.
func (n *Node) OpsURL() string { return "http://" + n.Ops }

// Close unlocks the directory and releases the ports that Prepare reserved. It does not stop any server.
func (l *Layout) Close() {
	l.reserved.Close()
	_ = l.lock.Close() // it was only locked
}

// ErrInUse means that another process has locked the directory.
var ErrInUse = errors.New("in use by another meridian dev; stop that instance, or choose another directory")

// lockDir locks dir until the returned file is closed.
func lockDir(dir string) (*disk.LockedFile, error) {
	f, err := disk.LockDir(dir)
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("%s: %w", dir, ErrInUse)
	}
	return f, err
}

// Nodes returns the nodes of all regions.
func (l *Layout) Nodes() []*Node {
	var all []*Node
	for _, r := range l.Regions {
		all = append(all, r.Nodes...)
	}
	return all
}

const layoutFile = "layout.json"

// Prepare locks a directory until Layout.Close and writes the files of its regions, reusing the layout of an earlier
// run if there is one. The nodes' configurations are always overwritten. It fails if that layout has a different number
// of regions or nodes or different ports, and with [ErrInUse] if the directory is locked.
func Prepare(o Options) (l *Layout, err error) {
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lockFile, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = lockFile.Close() // it was only locked
		}
	}()
	l, err = loadLayout(dir)
	switch {
	case err == nil:
		if err := l.checkMatches(o); err != nil {
			return nil, err
		}
	case errors.Is(err, fs.ErrNotExist):
		l, err = newLayout(o)
		if err != nil {
			return nil, err
		}
	default:
		return nil, err
	}
	l.Dir = dir
	l.hosts = o.Hosts
	l.aws = o.AWS
	l.lock = lockFile
	l.setPaths()
	for _, r := range l.Regions {
		if err := r.writeFiles(l); err != nil {
			return nil, fmt.Errorf("region %s: %w", r.ID, err)
		}
	}
	// The layout is saved last, so that a directory with a layout.json is complete.
	return l, l.save()
}

func loadLayout(dir string) (*Layout, error) {
	text, err := bounded.ReadFile(filepath.Join(dir, layoutFile), bounded.MaxConfigBytes)
	if err != nil {
		return nil, err
	}
	l := &Layout{}
	if err := json.Unmarshal(text, l); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, layoutFile), err)
	}
	return l, nil
}

func (l *Layout) save() error {
	text, err := json.MarshalIndent(l, "", "  ")
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(l.Dir, layoutFile), append(text, '\n'))
}

// checkMatches returns an error if the layout of an earlier run differs from the one that o requests. A zero o.Port
// matches any ports.
func (l *Layout) checkMatches(o Options) error {
	nodes := 0
	if len(l.Regions) > 0 {
		nodes = len(l.Regions[0].Nodes)
	}
	if len(l.Regions) != o.Regions || nodes != o.Nodes {
		return fmt.Errorf("%s holds %d regions of %d nodes, not %d of %d; "+
			"use the same numbers or choose another directory",
			o.Dir, len(l.Regions), nodes, o.Regions, o.Nodes)
	}
	if o.Port != 0 && o.Port != l.Port {
		return fmt.Errorf(
			"%s holds nodes that already know each other by other ports; omit --port or choose another directory",
			o.Dir,
		)
	}
	return nil
}

// newLayout chooses the names and ports of new regions.
func newLayout(o Options) (*Layout, error) {
	ports, reserved, err := ChoosePorts(o.Port, 4*o.Regions*o.Nodes)
	if err != nil {
		return nil, err
	}
	nextAddress := func() string {
		address := "127.0.0.1:" + strconv.Itoa(ports[0])
		ports = ports[1:]
		return address
	}
	l := &Layout{Port: o.Port, reserved: reserved}
	for i := range o.Regions {
		r := &Region{ID: fmt.Sprintf("cn-local-%d", i+1)}
		for j := range o.Nodes {
			r.Nodes = append(r.Nodes, &Node{
				ID:      fmt.Sprintf("%s-n%d", r.ID, j+1),
				API:     nextAddress(),
				Cluster: nextAddress(),
				Ops:     nextAddress(),
				HTTP:    nextAddress(),
			})
		}
		l.Regions = append(l.Regions, r)
	}
	return l, nil
}

// setPaths fills in the file paths, which are derived from l.Dir and not stored.
func (l *Layout) setPaths() {
	for _, r := range l.Regions {
		r.Dir = filepath.Join(l.Dir, r.ID)
		r.CAFile = filepath.Join(r.Dir, "ca.pem")
		for _, n := range r.Nodes {
			n.Region = r.ID
			n.ConfigFile = filepath.Join(r.Dir, n.ID+".yaml")
			n.LogFile = filepath.Join(r.Dir, n.ID+".log")
			n.DataDir = filepath.Join(r.Dir, "data", n.ID)
		}
	}
}
