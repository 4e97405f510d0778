// Package clockguard assigns timestamps to commands and protects the region's time against wrong clocks.
//
// The region's time is the highest timestamp in its log, and it never decreases. [Clock] assigns timestamps on the
// leader. [Guard] keeps them from running ahead of a majority's clocks, on the leader and on followers. [Monitor] lets
// the leader do time-driven work, such as destroying keys, only while a quorum agrees on the time.
package clockguard

import (
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"meridian/cluster/node/internal/lease"
)

// Clock assigns timestamps to commands. A timestamp is the leader's wall clock, but never lower than an earlier
// timestamp. Commands enter the log in timestamp order, because one goroutine timestamps them and passes them to Raft.
//
// A timestamp cannot be taken back, and the state expires data by timestamps, for example the nonces of writes. So when
// the wall clock jumps forward, Clock does not follow until a quorum's clocks agree. Until then it advances at the pace
// of the boot clock.
type Clock struct {
	now  func() time.Time
	boot func() lease.Instant

	mu         sync.Mutex
	last       int64         // the highest timestamp so far, in Unix milliseconds
	anchored   bool          // the next two fields are set
	anchorWall time.Time     // the last trusted reading of the wall clock
	anchorBoot lease.Instant // the boot clock at that reading
}

// NewClock returns a Clock that reads the wall clock from now and the boot clock from boot.
func NewClock(now func() time.Time, boot func() lease.Instant) *Clock {
	return &Clock{now: now, boot: boot}
}

// anchor trusts a recent reading of the wall clock.
func (c *Clock) anchor(wall time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.anchorWall = wall.Round(0)
	c.anchorBoot = c.boot()
	c.anchored = true
}

// wallTime returns the wall clock and trusts that reading from then on. If the wall clock has jumped ahead by more than
// Tolerance, it instead returns the last trusted reading plus the boot time since. The caller must hold the lock.
func (c *Clock) wallTime() time.Time {
	wall := c.now().Round(0)
	at := c.boot()
	if c.anchored {
		if paced := c.anchorWall.Add(at - c.anchorBoot); wall.Sub(paced) > Tolerance {
			return paced
		}
	}
	c.anchorWall = wall
	c.anchorBoot = at
	c.anchored = true
	return wall
}

// Raise ensures that later timestamps are not below t.
func (c *Clock) Raise(t time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !t.IsZero() {
		c.last = max(c.last, t.UnixMilli())
	}
}

// Next returns the next timestamp, in Unix milliseconds. limit caps it, usually with Guard.Limit, but the result is
// never below an earlier timestamp. If limit lowers it, this node's clock is ahead, perhaps since the start, and Clock
// continues from the majority's time instead.
func (c *Clock) Next(limit func(unixMs int64) (int64, error)) (int64, error) {
	c.mu.Lock()
	wanted := c.wallTime().UnixMilli()
	c.mu.Unlock()
	timestamp, err := limit(wanted)
	if err != nil {
		return 0, err
	}
	if timestamp < wanted {
		timestamp -= maxLead.Milliseconds()
		c.anchor(time.UnixMilli(timestamp))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = max(c.last, timestamp)
	return c.last, nil
}

// timestampField is the protobuf field number of a command's timestamp.
const timestampField = protowire.Number(3)

// WithTimestamp returns a copy of an encoded command with the timestamp appended. The last value of a protobuf field
// wins, so a timestamp that the sender has set has no effect.
func WithTimestamp(command []byte, unixMs int64) []byte {
	const maxFieldSize = 11 // the tag and a varint
	out := append(make([]byte, 0, len(command)+maxFieldSize), command...)
	out = protowire.AppendTag(out, timestampField, protowire.VarintType)
	return protowire.AppendVarint(out, uint64(unixMs))
}

// readTimestamp returns the timestamp of an encoded command, or 0 if it has none, without decoding the rest. It stops
// at malformed data, because such a command is never applied.
func readTimestamp(command []byte) (unixMs int64) {
	for {
		number, kind, size := protowire.ConsumeField(command)
		if size < 0 {
			return unixMs
		}
		if number == timestampField && kind == protowire.VarintType {
			_, _, tag := protowire.ConsumeTag(command)
			value, _ := protowire.ConsumeVarint(command[tag:])
			unixMs = int64(value)
		}
		command = command[size:]
	}
}

// Last returns the highest timestamp that Next has assigned or Raise was given, in Unix milliseconds.
func (c *Clock) Last() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}
