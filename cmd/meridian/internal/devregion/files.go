package devregion

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"meridian/cluster/membership/transport"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/durable"
	"meridian/store/seal"
)

// renewBefore is the remaining validity below which existing certificates are reissued.
const renewBefore = 30 * 24 * time.Hour

// writeFiles writes the region's files. If any certificate is missing, is about to expire or lacks a host name,
// it replaces all of them and their CAs.
func (r *Region) writeFiles(l *Layout) error {
	if err := os.MkdirAll(r.Dir, 0o700); err != nil {
		return err
	}
	if err := r.generateRootKey(); err != nil {
		return err
	}
	if err := writeFile(filepath.Join(r.Dir, "root.secret"), []byte(AccessKeySecret+"\n")); err != nil {
		return err
	}
	hosts := append([]string{"127.0.0.1", "::1", "localhost"}, l.hosts...)
	if !r.certificatesValid(hosts) {
		if err := r.issueCertificates(hosts); err != nil {
			return err
		}
	}
	for _, n := range r.Nodes {
		if err := os.MkdirAll(n.DataDir, 0o700); err != nil {
			return err
		}
	}
	return r.writeConfigs(l)
}

// generateRootKey writes root.key, unless the file exists or a node has data. A new key would not open that data, and
// a region that has removed its root key needs none.
func (r *Region) generateRootKey() error {
	for _, n := range r.Nodes {
		entries, err := os.ReadDir(n.DataDir)
		if len(entries) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	path := filepath.Join(r.Dir, "root.key")
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return seal.GenerateFile(path)
}

// writeConfigs writes the configuration file of each node.
func (r *Region) writeConfigs(l *Layout) error {
	for _, n := range r.Nodes {
		text, err := n.renderConfig(r, l)
		if err != nil {
			return err
		}
		if err := writeFile(n.ConfigFile, text); err != nil {
			return err
		}
	}
	return nil
}

// PinTransportKeys rewrites the configurations so that each region pins the current TransportKey of every other region,
// and saves the layout. Running nodes pick up the change on SIGHUP.
func (l *Layout) PinTransportKeys() error {
	for _, r := range l.Regions {
		if err := r.writeConfigs(l); err != nil {
			return err
		}
	}
	return l.save()
}

// certificatesValid reports whether every node has certificates that cover hosts and are valid for at least
// renewBefore.
func (r *Region) certificatesValid(hosts []string) bool {
	for _, n := range r.Nodes {
		for _, kind := range []string{".api", ".cluster"} {
			base := filepath.Join(r.Dir, n.ID+kind)
			pair, err := transport.LoadPair(base+".crt", base+".key")
			if err != nil || time.Until(pair.Leaf.NotAfter) < renewBefore {
				return false
			}
			if slices.ContainsFunc(hosts, func(host string) bool { return pair.Leaf.VerifyHostname(host) != nil }) {
				return false
			}
		}
	}
	return true
}

// issueCertificates creates two CAs, one for the API and one for traffic between nodes, and issues each node a
// certificate from both. The CAs' private keys are discarded.
func (r *Region) issueCertificates(hosts []string) error {
	for _, kind := range []struct{ name, ca string }{{"api", "ca.pem"}, {"cluster", "cluster-ca.pem"}} {
		ca, err := transport.NewCA(r.ID)
		if err != nil {
			return err
		}
		if err := writeFile(filepath.Join(r.Dir, kind.ca), ca.CertPEM()); err != nil {
			return err
		}
		if kind.name == "api" {
			if err := writeFile(target.TrustFile(r.CAFile), target.TrustBundle(ca.CertPEM())); err != nil {
				return err
			}
		}
		for _, n := range r.Nodes {
			cert, key, err := ca.Issue(n.ID, hosts)
			if err != nil {
				return err
			}
			base := filepath.Join(r.Dir, n.ID+"."+kind.name)
			if err := writeFile(base+".crt", cert); err != nil {
				return err
			}
			if err := writeFile(base+".key", key); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeFile atomically writes a file that only its owner can read.
func writeFile(path string, text []byte) error {
	return durable.WriteFile(path, text, 0o600)
}

// object is a YAML mapping in the configuration file.
type object = map[string]any

// listenAddress returns the address on which an API listener with this loopback address listens.
func (l *Layout) listenAddress(address string) string {
	if len(l.hosts) == 0 {
		return address
	}
	return strings.TrimPrefix(address, "127.0.0.1")
}

// renderConfig returns the content of the node's configuration file.
func (n *Node) renderConfig(r *Region, l *Layout) ([]byte, error) {
	var voters []object
	for _, v := range r.Nodes {
		voters = append(voters, object{"id": v.ID, "address": v.Cluster})
	}
	peers := []object{}
	for _, other := range l.Regions {
		if other != r {
			peer := object{"region": other.ID}
			if other.TransportKey != "" {
				peer["transport_key"] = other.TransportKey
			}
			peers = append(peers, peer)
		}
	}
	raft := object{}
	if len(r.Nodes) == 1 {
		// A single node has no competitor, so it can elect itself quickly.
		raft["heartbeat_timeout"] = "100ms"
	}
	settings := object{
		"node":   object{"id": n.ID, "data": filepath.Join("data", n.ID)},
		"region": object{"id": r.ID, "account": Account},
		"listen": object{
			"api":  object{"address": l.listenAddress(n.API), "tls": object{"cert": n.ID + ".api.crt", "key": n.ID + ".api.key"}},
			"http": object{"address": l.listenAddress(n.HTTP)},
			"cluster": object{"address": n.Cluster, "tls": object{
				"cert": n.ID + ".cluster.crt", "key": n.ID + ".cluster.key", "ca": "cluster-ca.pem",
			}},
			"ops":   object{"address": n.Ops},
			"names": l.hosts,
		},
		"bootstrap": object{"voters": voters},
		"access":    object{"root": object{"id": AccessKeyID, "secret": "file://root.secret"}},
		"seal":      object{"type": "file", "path": "root.key"},
		"peers":     peers,
		// A developer should not have to wait a week between key versions, or pin another region's key first.
		"limits":   object{"version_interval": "0s"},
		"export":   object{"allow": "any", "keys": "on"},
		"raft":     raft,
		"shutdown": object{"grace": "2s"},
	}
	if l.aws {
		settings["aws"] = object{"enabled": true}
	}
	text, err := yaml.Marshal(settings)
	if err != nil {
		return nil, fmt.Errorf("configuration of %s: %w", n.ID, err)
	}
	return append([]byte("# Written by meridian dev, again at each start.\n"), text...), nil
}
