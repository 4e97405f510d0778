package transport

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// lookupWait is how long a connection waits for a name server if the name has been resolved before.
	lookupWait = 50 * time.Millisecond
	// lookupTimeout limits a lookup. It leaves time to get past several name servers that do not respond.
	lookupTimeout = 30 * time.Second
)

// nameCache dials host names without depending on a name server, so that a failover does not wait for one. Each dial
// looks the name up, but uses the last known addresses if the lookup is slow or fails. An outdated address does no
// harm, because TLS verifies the peer. A lookup outlives the dial that started it, and serves the next one.
type nameCache struct {
	lookup  func(ctx context.Context, network, host string) ([]netip.Addr, error)
	connect func(ctx context.Context, network, address string) (net.Conn, error)

	mu    sync.Mutex
	hosts map[string]*cachedName
}

// cachedName is the state of one host name. nameCache.mu guards its fields.
type cachedName struct {
	addresses []netip.Addr // from the last lookup that succeeded
	working   netip.Addr   // the last address that accepted a connection
	err       error        // from the last lookup
	started   time.Time    // when the last lookup started
	done      chan struct{}
	running   bool // done is still open
}

// newNameCache returns a nameCache that uses the system's resolver and network.
func newNameCache() *nameCache {
	dialer := &net.Dialer{KeepAlive: 15 * time.Second, Control: setDialOptions}
	return &nameCache{
		lookup:  net.DefaultResolver.LookupNetIP,
		connect: dialer.DialContext,
		hosts:   make(map[string]*cachedName),
	}
}

// dial is like net.Dialer.DialContext. It tries the addresses of a name in turn, and returns the first error if all
// fail.
func (c *nameCache) dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if _, errIP := netip.ParseAddr(host); err != nil || errIP == nil || host == "" {
		return c.connect(ctx, network, address)
	}
	addresses, err := c.resolve(ctx, host)
	for i, ip := range addresses {
		attempt, cancel := withShareOfTimeout(ctx, len(addresses)-i)
		conn, errConnect := c.connect(attempt, network, net.JoinHostPort(ip.Unmap().String(), port))
		cancel()
		if errConnect == nil {
			c.mu.Lock()
			c.hosts[host].working = ip
			c.mu.Unlock()
			return conn, nil
		}
		err = cmp.Or(err, errConnect)
	}
	return nil, err
}

// resolve returns the addresses of a host, beginning with the one that has worked last. It returns an error only if it
// knows no address.
func (c *nameCache) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	name := c.startLookup(host)
	var useKnown <-chan time.Time
	if len(name.addresses) > 0 {
		useKnown = time.After(lookupWait - time.Since(name.started))
	}
	select {
	case <-name.done:
	case <-useKnown:
	case <-ctx.Done():
		return nil, &net.DNSError{Name: host, Err: "timeout", UnwrapErr: ctx.Err(), IsTimeout: true}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	name = *c.hosts[host]
	if len(name.addresses) == 0 {
		return nil, cmp.Or[error](name.err, &net.DNSError{Name: host, Err: "no such host", IsNotFound: true})
	}
	addresses := slices.Clone(name.addresses)
	if i := slices.Index(addresses, name.working); i > 0 {
		addresses[0], addresses[i] = addresses[i], addresses[0]
	}
	return addresses, nil
}

// startLookup starts a lookup unless one is running, and returns a copy of the name's state.
func (c *nameCache) startLookup(host string) cachedName {
	c.mu.Lock()
	defer c.mu.Unlock()
	name := c.hosts[host]
	if name == nil {
		name = new(cachedName)
		c.hosts[host] = name
	}
	if !name.running {
		name.running = true
		name.started = time.Now()
		name.done = make(chan struct{})
		go c.runLookup(host, name) // No caller waits for it, because it touches only the cache.
	}
	return *name
}

func (c *nameCache) runLookup(host string, name *cachedName) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	addresses, err := c.lookup(ctx, "ip", host)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		name.addresses = addresses
	}
	name.err = err
	name.running = false
	close(name.done)
}
