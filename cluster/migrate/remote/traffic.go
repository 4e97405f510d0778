package remote

import (
	"regexp"
	"sync"

	"meridian/cluster/migrate/journal"
)

// requestIDPattern matches plausible request ids, which are usually UUIDs. Any other id is kept out of the journal.
var requestIDPattern = regexp.MustCompile(`^[0-9A-Za-z-]{1,64}$`)

// trafficCounter is a concurrency-safe [journal.Traffic].
type trafficCounter struct {
	mu      sync.Mutex
	traffic journal.Traffic
}

// countResponse counts a response and records its request id, if that is plausible.
func (c *trafficCounter) countResponse(requestID string) {
	if !requestIDPattern.MatchString(requestID) {
		requestID = ""
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.traffic.Calls++
	if requestID == "" {
		return
	}
	if c.traffic.First == "" {
		c.traffic.First = requestID
	}
	c.traffic.Last = requestID
}

func (c *trafficCounter) countThrottled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.traffic.Throttled++
}

func (c *trafficCounter) countUnreachable() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.traffic.Unreached++
}

func (c *trafficCounter) read() journal.Traffic {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.traffic
}
