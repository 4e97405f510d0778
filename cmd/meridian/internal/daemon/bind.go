package daemon

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"

	"meridian/cluster/membership/transport"
)

// boundSockets holds the sockets that are bound before the node opens, so that a port conflict fails the start
// immediately. A nil field means that the listener is turned off.
type boundSockets struct {
	cluster   net.Listener
	api, http *reservedPort
}

// Close closes the sockets that are still open.
func (b *boundSockets) Close() {
	b.api.Close()
	b.http.Close()
	if b.cluster != nil {
		_ = b.cluster.Close() // it fails only if the listener is already closed
	}
}

// bindTCP listens on address. Its error names the setting that the address came from.
func bindTCP(setting, address string) (net.Listener, error) {
	l, err := transport.Listen("tcp", address)
	if err != nil {
		return nil, explainBindError(setting, address, err)
	}
	return l, nil
}

// explainBindError adds the name of the setting to a bind error and, for the common mistakes, advice on how to fix it.
func explainBindError(setting, address string, err error) error {
	host, port, splitErr := net.SplitHostPort(address)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s: %s: %w: another process, perhaps another Meridian server, is using it; stop that "+
			"process (ss -ltnp shows it) or choose another port",
			setting, address, syscall.EADDRINUSE)
	case errors.Is(err, syscall.EADDRNOTAVAIL) && splitErr == nil:
		advice := ""
		if strings.HasPrefix(setting, "listen.cluster") {
			advice = ", and set listen.cluster.advertise to the address at which other nodes reach this one"
		}
		return fmt.Errorf("%s: %s: %w: this machine has no address %s; use one of its addresses, or :%s for all of them%s",
			setting, address, syscall.EADDRNOTAVAIL, host, port, advice)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%s: %s: %w: this user cannot bind ports below 1024; choose a higher port",
			setting, address, syscall.EACCES)
	}
	return fmt.Errorf("%s: %w", setting, err)
}

// bind listens on the cluster address, reserves the API ports without listening on them, and loads the API certificate.
// The caller must close s.sockets, even after an error.
func (s *server) bind() (err error) {
	listen := &s.cfg.Listen
	s.sockets.cluster, err = bindTCP("listen.cluster.address", listen.Cluster.Address)
	if err != nil {
		return err
	}
	if listen.API.Address != "" {
		s.certificate, err = openAPICertificate(listen.API.TLS.Cert, listen.API.TLS.Key, s.log, s.metrics)
		if err != nil {
			return fmt.Errorf("listen.api: %w", err)
		}
		s.certificate.endpoint = s.cfg.Endpoint()
		s.certificate.caFile = listen.API.TLS.CA
		s.sockets.api, err = reservePort("listen.api.address", listen.API.Address)
		if err != nil {
			return err
		}
	}
	if listen.HTTP.Address != "" {
		s.sockets.http, err = reservePort("listen.http.address", listen.HTTP.Address)
	}
	return err
}
