package devregion

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

// Free ports are looked for below the range from which systems take the ports
// of outgoing connections: one of those could be gone again before its server
// starts.
const (
	lowestFreePort  = 15_000
	highestFreePort = 32_000
)

// reservations keep ports of TCP that nobody listens on now from being chosen again, by this process or another one: each is
// held by the port of UDP with its number. A node does not listen while it is down, nor before it can answer.
type reservations []net.PacketConn

func (r reservations) Close() {
	for _, held := range r {
		_ = held.Close() // nothing was written to it
	}
}

// choosePorts answers n ports of loopback that nobody listens on: the row from
// first, or any, and reserved ones, if first is 0.
func choosePorts(first, n int) ([]int, reservations, error) {
	if first != 0 {
		ports, err := portRow(first, n)
		return ports, nil, err
	}
	var ports []int
	var reserved reservations
	for range 200 * n {
		port := lowestFreePort + rand.IntN(highestFreePort-lowestFreePort)
		held, err := net.ListenPacket("udp", loopback(port))
		if err != nil {
			continue
		}
		if portFree(port) != nil {
			held.Close()
			continue
		}
		ports = append(ports, port)
		reserved = append(reserved, held)
		if len(ports) == n {
			return ports, reserved, nil
		}
	}
	reserved.Close()
	return nil, nil, errors.New("no free ports on 127.0.0.1")
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func portRow(first, n int) ([]int, error) {
	if first < 1 || first+n-1 > 65535 {
		return nil, fmt.Errorf("ports %d to %d: not all of them exist", first, first+n-1)
	}
	ports := make([]int, n)
	for i := range ports {
		ports[i] = first + i
		if err := portFree(ports[i]); err != nil {
			return nil, fmt.Errorf("port %d is taken (ports %d to %d are needed); choose others with --port", ports[i], first, first+n-1)
		}
	}
	return ports, nil
}

func portFree(port int) error {
	l, err := net.Listen("tcp", loopback(port))
	if err != nil {
		return err
	}
	return l.Close()
}
