package migrate

import (
	"cmp"
	"regexp"
	"sync"
)

// Traffic counts the calls that one process has made to a region.
type Traffic struct {
	Region string `json:"region"`
	Calls  int64  `json:"calls"` // responses of any kind
	// throttled calls, and calls that found the region unavailable (503)
	Throttled int64  `json:"throttled,omitempty"`
	Unreached int64  `json:"unreached,omitempty"` // attempts that got no response
	First     string `json:"first,omitempty"`     // request id of the first response
	Last      string `json:"last,omitempty"`
}

// add adds the traffic of a later process.
func (t *Traffic) add(later Traffic) {
	t.Calls += later.Calls
	t.Throttled += later.Throttled
	t.Unreached += later.Unreached
	t.First = cmp.Or(t.First, later.First)
	t.Last = cmp.Or(later.Last, t.Last)
}

// requestIDPattern matches plausible request ids, which are usually UUIDs. Any other id is kept out of the journal.
var requestIDPattern = regexp.MustCompile(`^[0-9A-Za-z-]{1,64}$`)

// trafficCounter is a concurrency-safe Traffic.
type trafficCounter struct {
	mu      sync.Mutex
	traffic Traffic
}

// countResponse counts a response and records its request id.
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

func (c *trafficCounter) read() Traffic {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.traffic
}
