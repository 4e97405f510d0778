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
	// readyLimit is how long servers may take until they can decrypt.
	readyLimit = 60 * time.Second
	// stopLimit is how long they may take to stop before they are killed.
	stopLimit = 6 * time.Second
)

// servers are the processes of a layout.
type servers struct {
	layout   *devregion.Layout
	launcher *devregion.Launcher
	running  map[*devregion.Node]*devregion.Process
}

// prepare lays out a folder for servers that get further arguments.
func prepare(o devregion.Options, args ...string) (*servers, error) {
	layout, err := devregion.Prepare(o)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return &servers{layout, &devregion.Launcher{Binary: self, Args: args}, map[*devregion.Node]*devregion.Process{}}, nil
}

// start starts all servers and waits until each can decrypt.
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

// stop ends all servers, and tells w of those that had to be killed.
func (s *servers) stop(w io.Writer) {
	for _, n := range devregion.StopAll(slices.Collect(maps.Values(s.running)), stopLimit) {
		fmt.Fprintf(w, "meridian: node %s did not stop in %s and was killed\n", n.ID, stopLimit)
	}
	s.launcher.Close()
	s.layout.Close()
}
