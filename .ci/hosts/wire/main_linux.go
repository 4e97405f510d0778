// Command wire creates two TAP devices, and passes Ethernet frames between them with a delay: wire NAME NAME RTT
//
// It works on kernels without netem.
package main

import (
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

func createTAP(name string) *os.File {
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
	return os.NewFile(uintptr(fd), name)
}
