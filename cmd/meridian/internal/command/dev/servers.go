package dev

import (
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"time"

	"meridian/cmd/meridian/internal/devregion"
)

const (
	// readyTimeout is how long the servers may take until they can decrypt.
	readyTimeout = 60 * time.Second
	// stopTimeout is how long they may take to stop before they are killed.
	stopTimeout = 6 * time.Second
)

// servers holds the server processes of a layout.
type servers struct {
	layout   *devregion.Layout
	launcher *devregion.Launcher
	running  map[*devregion.Node]*devregion.Process
}

// prepareServers sets up the directory for a set of servers. args are extra arguments for every server.
func prepareServers(o devregion.Options, args ...string) (*servers, error) {
	layout, err := devregion.Prepare(o)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return &servers{
		layout, &devregion.Launcher{Binary: self, Args: args}, map[*devregion.Node]*devregion.Process{},
	}, nil
}

// start starts all servers and waits until each can decrypt. After an error, servers may be running until stop is
// called.
func (s *servers) start(ctx context.Context) error {
	var all []*devregion.Process
	for _, n := range s.layout.Nodes() {
		p, err := s.launcher.Start(n)
		if err != nil {
			return err
		}
		s.running[n] = p
		all = append(all, p)
	}
	return devregion.WaitReady(ctx, all)
}

// stop stops all servers, reports on w those that had to be killed, and unlocks the directory. It must be called only
// once.
func (s *servers) stop(w io.Writer) {
	for _, n := range devregion.StopAll(slices.Collect(maps.Values(s.running)), stopTimeout) {
		fmt.Fprintf(w, "meridian: node %s did not stop in %s and was killed\n", n.ID, stopTimeout)
	}
	s.launcher.Close()
	s.layout.Close()
}
