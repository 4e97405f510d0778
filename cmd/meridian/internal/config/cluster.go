package config

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"meridian/cluster/membership/joinsecret"
	"meridian/cluster/membership/roster"
	"meridian/store/textfile"
)

// PeerAddress converts HOST or HOST:PORT to HOST:PORT.
func PeerAddress(peer, defaultPort string) (string, error) {
	host, port, err := net.SplitHostPort(peer)
	if err != nil {
		host = strings.Trim(peer, "[]")
		port = defaultPort
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || number == 0 || !ValidHost(host) {
		return "", fmt.Errorf("%q is not HOST or HOST:PORT, such as 10.0.1.12 or hz-2:9411", peer)
	}
	return net.JoinHostPort(host, strconv.FormatUint(number, 10)), nil
}

// ClusterPeers returns the sorted cluster addresses of this node and of those in cluster.peers. A peer without a port
// has this node's.
func (c *Config) ClusterPeers() []string {
	addresses := []string{c.Advertised()}
	_, port, _ := net.SplitHostPort(c.Advertised()) // validated by Load
	for _, peer := range c.Cluster.Peers {
		if address, err := PeerAddress(peer, port); err == nil { // Load has reported the errors
			addresses = append(addresses, address)
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// checkClusterPeers validates the form and the number of the addresses in cluster.peers.
func (c *checker) checkClusterPeers() {
	const path = "cluster.peers"
	for _, peer := range c.l.Config.Cluster.Peers {
		if _, err := PeerAddress(peer, "1"); err != nil {
			c.fail(path, "is invalid: %v", err)
		}
	}
	if hosts := len(c.l.Config.ClusterPeers()); hosts > roster.MaxMembers {
		c.fail(path, "has %d hosts including this one, but a region has at most %d", hosts, roster.MaxMembers)
	}
}

// ReadJoinSecret reads a join secret. Its errors say how to create a valid one.
func (r SecretRef) ReadJoinSecret() (joinsecret.Secret, error) {
	content, err := r.Read(os.LookupEnv)
	if err != nil {
		return joinsecret.Secret{}, err
	}
	defer content.Wipe()
	name, isFile := r.File()
	text, isText := textfile.ASCII(content)
	clear(text)
	// Read drops trailing line breaks. In a binary file they are random bytes, and count towards the length.
	if info, err := os.Stat(name); isFile && !isText && err == nil && info.Size() >= joinsecret.MinBytes {
		content = append(content, bytes.Repeat([]byte{'\n'}, max(0, joinsecret.MinBytes-len(content)))...)
		defer content.Wipe() // append may have made a copy
	}
	secret, err := joinsecret.New(content)
	if err != nil {
		return secret, fmt.Errorf("%s: %w; create one with: meridian cluster secret generate FILE", name, err)
	}
	return secret, nil
}
