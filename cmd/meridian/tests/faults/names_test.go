//go:build faults

package faults

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/net/dns/dnsmessage"
)

// useNames makes the nodes dial each other by host name, through a DNS server that the test can silence. The scenario
// must run in its own Linux namespaces.
func useNames(r *run) {
	server, err := net.ListenPacket("udp", "127.0.0.1:53")
	r.must(err)
	var serving sync.WaitGroup
	serving.Go(func() { r.serveNames(server) })
	r.Cleanup(func() {
		r.must(server.Close())
		serving.Wait()
	})
	r.must(syscall.Mount(r.file("resolv.conf", []byte("nameserver 127.0.0.1\n")), "/etc/resolv.conf", "", syscall.MS_BIND, ""))
	for _, n := range r.region.nodes {
		text, err := os.ReadFile(n.ConfigFile)
		r.must(err)
		config := string(text)
		for _, other := range r.region.without(n) {
			address := r.region.links.address(n, other)
			config = strings.ReplaceAll(config, address, other.ID+".kms.test:"+portOf(address))
		}
		r.file(filepath.Base(n.ConfigFile), []byte(config))
	}
}

// serveNames answers DNS queries until the connection is closed. It resolves every name to the loopback address.
func (r *run) serveNames(server net.PacketConn) {
	packet := make([]byte, 1500)
	for {
		size, client, err := server.ReadFrom(packet)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if r.namesSilent.Load() || m.Unpack(packet[:size]) != nil {
			continue
		}
		m.Response = true
		m.Authoritative = true
		if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
			m.Answers = []dnsmessage.Resource{{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dnsmessage.AResource{A: [4]byte{127, 0, 0, 1}},
			}}
		}
		response, err := m.Pack()
		if err == nil {
			_, err = server.WriteTo(response, client)
		}
		if err != nil {
			r.Logf("name server: %v", err)
		}
	}
}

// silenceNames makes the DNS server stop responding, and then kills the leader. The followers must still reach each
// other, and accept writes within 5 s.
func silenceNames(r *run) {
	for range rounds(1, 10) {
		r.runLoadFor(2 * leaseLength) // Each node has dialed the others.
		leader := r.region.leader()
		r.withFault("silent name server", []*host{leader}, func() {
			r.namesSilent.Store(true)
			// Break the connections between the followers, so that they have to dial each other without DNS.
			followers := r.region.without(leader)
			r.must(r.region.links.cut(followers[0], followers[1]))
			r.region.links.heal()
			r.region.kill(leader)
			r.atMost("a write after the failover", r.awaitService(followers, ""), 2*(leaseLength+slack))
			r.namesSilent.Store(false)
			r.region.start(leader)
			r.region.waitReady(leader)
		})
	}
}
