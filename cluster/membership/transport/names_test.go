package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// fakeNames is a name server for one host, and a network on which only one address listens.
type fakeNames struct {
	mu        sync.Mutex
	delay     time.Duration
	addresses []netip.Addr // if there are none, lookups fail
	listening string
}

func (f *fakeNames) set(delay time.Duration, listening string, addresses ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.delay = delay
	f.listening = listening
	f.addresses = nil
	for _, address := range addresses {
		f.addresses = append(f.addresses, netip.MustParseAddr(address))
	}
}

func (f *fakeNames) lookup(context.Context, string, string) ([]netip.Addr, error) {
	f.mu.Lock()
	delay := f.delay
	addresses := f.addresses
	f.mu.Unlock()
	time.Sleep(delay)
	if len(addresses) == 0 {
		return nil, &net.DNSError{Err: "server misbehaving"}
	}
	return addresses, nil
}

// connect simulates a dial. It succeeds only for the address in f.listening, and hangs for any other, as if the packets
// were dropped.
func (f *fakeNames) connect(ctx context.Context, _, address string) (net.Conn, error) {
	f.mu.Lock()
	listening := f.listening
	f.mu.Unlock()
	if address != listening {
		<-ctx.Done()
		return nil, syscall.ETIMEDOUT
	}
	return new(net.TCPConn), nil
}

// Once a name has been resolved, a slow or failing name server does not delay a dial. New addresses are still picked
// up.
func TestDialingANameWaitsForNoNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const resolverTimeout = 5 * time.Second // how long a resolver waits before it asks the next server
		names := new(fakeNames)
		cache := &nameCache{lookup: names.lookup, connect: names.connect, hosts: map[string]*cachedName{}}
		dial := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), connectTimeout)
			defer cancel()
			_, err := cache.dial(ctx, "tcp", "b.test:1")
			return err
		}
		want := func(situation string, limit time.Duration) {
			t.Helper()
			began := time.Now()
			if err := dial(); err != nil || time.Since(began) > limit {
				t.Errorf("%s: dial returned %v after %v; want a connection within %v", situation, err, time.Since(began), limit)
			}
			time.Sleep(resolverTimeout) // lets the lookup in the background finish
		}

		if err := dial(); !errors.As(err, new(*net.DNSError)) {
			t.Errorf("a name that was never resolved: dial returned %v; want the resolver's error", err)
		}
		names.set(resolverTimeout, "192.0.2.1:1", "192.0.2.1")
		if err := dial(); !errors.As(err, new(*net.DNSError)) {
			t.Errorf("a slow first lookup: dial returned %v; want a timeout of the resolver", err)
		}
		time.Sleep(resolverTimeout)
		want("after a slow first lookup", lookupWait)

		names.set(0, "192.0.2.1:1")
		want("without a name server", 0)

		names.set(time.Millisecond, "192.0.2.2:1", "192.0.2.2")
		want("the name has a new address", time.Millisecond)

		names.set(0, "192.0.2.3:1", "2001:db8::1", "192.0.2.3")
		want("the first of two addresses drops packets", connectTimeout/2)
		want("the second address has worked", 0)
	})
}
