package server

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"meridian/cluster/api/protocol"
)

// bound are the listeners that are bound before the node opens, so that a taken
// port is an error at once. Nil: off.
type bound struct {
	cluster   net.Listener
	api, http *gate
}

// bind binds all listeners but listen.ops, which is there already, and reads the
// API's certificate.
func (s *server) bind() (err error) {
	listen := &s.cfg.Listen
	s.bound.cluster, err = bindTCP("listen.cluster.address", listen.Cluster.Address)
	if err != nil {
		return err
	}
	if listen.API.Address != "" {
		s.certificate, err = openCertificate(listen.API.TLS.Cert, listen.API.TLS.Key, s.log, s.metrics)
		if err != nil {
			return fmt.Errorf("listen.api: %w", err)
		}
		s.bound.api, err = bindGate("listen.api.address", listen.API.Address)
		if err != nil {
			return err
		}
	}
	if listen.HTTP.Address != "" {
		s.bound.http, err = bindGate("listen.http.address", listen.HTTP.Address)
	}
	return err
}

// Close closes what nobody else has closed.
func (b *bound) Close() {
	b.api.Close()
	b.http.Close()
	if b.cluster != nil {
		_ = b.cluster.Close() // an error means that it is closed
	}
}

// formingStatus is what is told of the node before it is open.
func (s *server) formingStatus() protocol.NodeStatus {
	return protocol.NodeStatus{
		NodeID: s.cfg.Node.ID, Region: s.cfg.Region.ID, Role: "forming", Healthy: true, Sealed: true, Started: time.Now(), Address: s.cfg.Advertised(),
	}
}

// bindTCP listens on the address of a setting.
func bindTCP(setting, address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, explainBind(setting, address, err)
	}
	return l, nil
}

// explainBind says for the usual mistakes what to do.
func explainBind(setting, address string, err error) error {
	host, port, split := net.SplitHostPort(address)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s: %s: %w: another process has it, perhaps another server here; stop that one (ss -ltnp shows it) or choose another port",
			setting, address, syscall.EADDRINUSE)
	case errors.Is(err, syscall.EADDRNOTAVAIL) && split == nil:
		next := ""
		if strings.HasPrefix(setting, "listen.cluster") {
			next = ", and put the one by which others reach it into listen.cluster.advertise"
		}
		return fmt.Errorf("%s: %s: %w: this machine has no address %s; take one of its own, or :%s for all%s",
			setting, address, syscall.EADDRNOTAVAIL, host, port, next)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%s: %s: %w: this user may not have a port below 1024; choose a higher one", setting, address, syscall.EACCES)
	}
	return fmt.Errorf("%s: %w", setting, err)
}
