package link

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// Processes tells hosts apart by their processes, because on loopback they share one address. It needs Linux.
type Processes struct {
	mu   sync.Mutex
	pids []int // by host
}

// Add registers the process of the next host.
func (p *Processes) Add(pid int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pids = append(p.pids, pid)
}

// Origin returns the host whose process holds the other end of an accepted IPv4 connection.
func (p *Processes) Origin(client net.Conn) (host int, err error) {
	socket, err := remoteSocket(client)
	if err != nil {
		return 0, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for host, pid := range p.pids {
		files, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		if err != nil {
			return 0, err
		}
		if slices.ContainsFunc(files, func(file string) bool {
			target, err := os.Readlink(file)
			return err == nil && target == socket
		}) {
			return host, nil
		}
	}
	return 0, fmt.Errorf("no host's process holds %s", client.RemoteAddr())
}

// remoteSocket returns the name that the other end of a connection has in /proc/PID/fd.
func remoteSocket(conn net.Conn) (string, error) {
	hasPort := func(field string, address net.Addr) bool {
		return strings.HasSuffix(field, fmt.Sprintf(":%04X", address.(*net.TCPAddr).Port))
	}
	const (
		local, remote, inode = 1, 2, 9 // columns of the table
		attempts             = 3       // The kernel may skip a row while other sockets close.
	)
	for range attempts {
		table, err := os.ReadFile("/proc/net/tcp")
		if err != nil {
			return "", err
		}
		for line := range strings.Lines(string(table)) {
			row := strings.Fields(line)
			if len(row) > inode && hasPort(row[local], conn.RemoteAddr()) && hasPort(row[remote], conn.LocalAddr()) {
				return "socket:[" + row[inode] + "]", nil
			}
		}
	}
	return "", fmt.Errorf("/proc/net/tcp does not list %s", conn.RemoteAddr())
}
