package kms

import (
	"errors"
	"sync"

	"meridian/cluster/api/client"
)

// SilentRegions remembers the regions that have not responded to a read, so that a command with many keys waits for
// each region only once. Writes never consult it. It is safe for concurrent use, and a nil value remembers nothing.
type SilentRegions struct {
	errs sync.Map // by the first argument of Ask
}

// Ask calls read, or returns the earlier error of a silent region. An error response may concern only one key, so it
// does not count as silence.
func (r *SilentRegions) Ask(region string, read func() error) error {
	if r == nil {
		return read()
	}
	if earlier, isSilent := r.errs.Load(region); isSilent {
		return earlier.(error)
	}
	err := read()
	if _, isResponse := errors.AsType[*client.Error](err); err != nil && !isResponse {
		r.errs.Store(region, err)
	}
	return err
}

// ForgetSilence makes the client and its copies ask each silent region once more.
func (c *Client) ForgetSilence() {
	if c.Silent != nil {
		c.Silent.errs.Clear()
	}
	if c.Pair != nil {
		c.Pair.mu.Lock()
		defer c.Pair.mu.Unlock()
		clear(c.Pair.checks)
	}
}
