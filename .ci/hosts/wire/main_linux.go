// Command wire creates two TAP devices, and passes Ethernet frames between them with a delay: wire NAME NAME RTT
//
// It works on kernels without netem.
package main

import (
	"errors"
	"log"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"meridian/cmd/meridian/tests/link"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: wire NAME NAME RTT")
	}
	rtt, err := time.ParseDuration(os.Args[3])
	if err != nil {
		log.Fatal(err)
	}
	near := createTAP(os.Args[1])
	far := createTAP(os.Args[2])
	failed := make(chan error)
	go func() { failed <- link.Copy(near, far, rtt/2) }()
	go func() { failed <- link.Copy(far, near, rtt/2) }()
	log.Fatal(<-failed)
}

// tap is one end of the wire.
type tap struct{ *os.File }

// Write drops the frame while the device is down, because the two ends do not come up at the same moment.
func (t tap) Write(frame []byte) (int, error) {
	n, err := t.File.Write(frame)
	if errors.Is(err, unix.EIO) {
		return len(frame), nil
	}
	return n, err
}

func createTAP(name string) tap {
	const path = "/dev/net/tun"
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK, 0)
	if err != nil {
		log.Fatalf("opening %s: %v", path, err)
	}
	request, err := unix.NewIfreq(name)
	if err != nil {
		log.Fatalf("naming the device %s: %v", name, err)
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		log.Fatalf("creating the device %s: %v", name, err)
	}
	return tap{os.NewFile(uintptr(fd), name)}
}
