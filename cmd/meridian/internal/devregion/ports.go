package devregion

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

// Free ports are chosen below the ephemeral range. An ephemeral port could be taken by an outgoing connection before
// its server starts.
const (
	lowestFreePort  = 15_000
	highestFreePort = 32_000
)

// Reservations keeps ChoosePorts, in any process, from choosing the same TCP ports again, by holding the UDP ports with
// the same numbers. A TCP port alone would look free while its node is down or not ready.
type Reservations []net.PacketConn

// Close releases the ports.
func (r Reservations) Close() {
	for _, held := range r {
		_ = held.Close() // nothing was written to it
	}
}

// ChoosePorts returns n free loopback ports: consecutive ones starting at first or, if first is 0, random ones together
// with their reservations.
func ChoosePorts(first, n int) ([]int, Reservations, error) {
	if first != 0 {
		ports, err := consecutivePorts(first, n)
		return ports, nil, err
	}
	var ports []int
	var reserved Reservations
	for range 200 * n {
		port := lowestFreePort + rand.IntN(highestFreePort-lowestFreePort)
		held, err := net.ListenPacket("udp", loopback(port))
		if err != nil {
			continue
		}
		if checkPortFree(port) != nil {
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

func consecutivePorts(first, n int) ([]int, error) {
	if first < 1 || first+n-1 > 65535 {
		return nil, fmt.Errorf("ports %d to %d are not all valid port numbers", first, first+n-1)
	}
	ports := make([]int, n)
	for i := range ports {
		ports[i] = first + i
		if err := checkPortFree(ports[i]); err != nil {
			return nil, fmt.Errorf("port %d is in use (ports %d to %d are needed); choose others with --port",
				ports[i], first, first+n-1)
		}
	}
	return ports, nil
}

func checkPortFree(port int) error {
	l, err := net.Listen("tcp", loopback(port))
	if err != nil {
		return err
	}
	return l.Close()
}
