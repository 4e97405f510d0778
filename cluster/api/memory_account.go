package api

import (
	"net/http"
	"sync/atomic"
	"time"

	"meridian/cluster/api/conns"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/protocol/rows"
)

const (
	requestBytes    = 16 << 10    // the base cost of a request: its goroutine and net/http's state
	streamBytes     = 32 << 10    // the extra cost of an unauthenticated HTTP/2 stream; these come by the hundred
	rejectionMemory = 16 << 20    // reserved for responses to requests that were rejected for lack of memory
	evictionGrace   = time.Second // after this time, a request that waits for its client may be evicted
)

// memoryAccount tracks the memory that one request holds. The memory is charged to the client's address until the
// request is authenticated, and then to its user or access key. While the request waits for the client to send or read,
// it can be evicted to free the memory.
type memoryAccount struct {
	server *Server

	// These callbacks are allocated once and not for each request.
	reserveBody           wire.ReserveFunc // reserves memory for the body as it arrives
	stopReading, hangUp   func()           // evict the request while it is read, or while its response is written
	claim, rejectionClaim fairshare.Claim
	interrupted           atomic.Bool // stopReading was called

	w               http.ResponseWriter
	conn            *conns.Conn
	owner           fairshare.Owner
	headerWireBytes int // size of the request line and headers as received
	headerMemory    int // their size in memory, plus the request's base cost
	keptBytes       int // size of the buffers kept from earlier requests
	callerBytes     int // the amount that chargeCaller reserved
	authenticated   bool
	multiplexed     bool        // the request is an HTTP/2 stream
	overConnLimit   bool        // the connection rejected the request, and is closed after the response
	rejection       *wire.Error // set once the request has been rejected
}

// init binds the account to s and creates its callbacks, which abort the connection, reserve memory for a request body
// and interrupt the reading of that body.
func (a *memoryAccount) init(s *Server) {
	a.server = s
	a.hangUp = func() { go a.conn.Abort() }
	a.reserveBody = func(bytes int) *wire.Error {
		return a.reserve(a.keptBytes+2*bytes, a.stopReading) // doubled to cover the buffers that the body outgrew
	}
	a.stopReading = func() {
		if control, ok := a.w.(responseControl); ok {
			a.interrupted.Store(true)
			_ = control.SetReadDeadline(time.Unix(1, 0)) // fails only if the client is gone
		}
		if !a.multiplexed { // an HTTP/2 request does not read from the connection itself
			a.conn.InterruptRead()
		}
	}
}

// begin starts the accounting for a request, but reserves nothing yet. kept is the size of the buffers that the request
// inherits. If the connection rejects the request, begin stores the error in a.rejection.
func (a *memoryAccount) begin(w http.ResponseWriter, r *http.Request, kept int) {
	a.w = w
	a.conn = conns.FromRequest(r)
	a.keptBytes = kept
	a.authenticated = false
	a.multiplexed = r.ProtoMajor > 1
	a.rejection = nil
	a.interrupted.Store(false)
	a.headerWireBytes = len(r.Method) + len(r.RequestURI) + len(r.Host)
	a.headerMemory = requestBytes + r.ProtoMajor/2*streamBytes + len(r.URL.Path) + len(r.Trailer)*conns.HeaderBytes
	for name, values := range r.Header {
		for _, v := range values {
			a.headerWireBytes += len(name) + len(v) + len(":\n")
			a.headerMemory += conns.HeaderBytes
		}
	}
	a.headerMemory += a.headerWireBytes
	var err error
	a.owner, err = a.conn.BeginRequest(r)
	mayBeLarge := r.ContentLength > wire.MaxBodyBytes || r.ContentLength < 0
	if mayBeLarge || wire.Header(r, "Content-Type") == rows.ContentType {
		a.owner += " with batches" // so that large bodies do not evict other clients at the same address
	}
	a.overConnLimit = err != nil
	if a.overConnLimit {
		a.rejection = wire.Throttled(err.Error(), time.Second)
	}
}

// reserve sets the request's reservation to bytes plus its headers, or returns a throttling error. Once the request has
// been rejected, every later call returns that same error. evict, if not nil, is called if the memory is needed for
// another request.
func (a *memoryAccount) reserve(bytes int, evict func()) *wire.Error {
	s := a.server
	if a.rejection == nil && !s.memory.Acquire(&a.claim, a.owner, a.headerMemory+bytes, evict) {
		a.rejection = wire.Throttled(
			"requests from "+string(a.owner)+" have used their share of this node's memory (limits.request_memory)", time.Second,
		)
		s.memoryWarning.Do(func() {
			s.cfg.Logger.Warn(
				"rejecting requests: the caller has used its share of limits.request_memory", "event",
				"api.memory_refused", "caller", a.owner,
			)
		})
	}
	return a.rejection
}

// chargeCaller moves the charge to the authenticated caller, and adds memory for a copy of the request and for the
// response.
func (a *memoryAccount) chargeCaller(caller fairshare.Owner, x *wire.Request) *wire.Error {
	a.owner = caller
	a.authenticated = true
	a.headerMemory -= x.HTTP.ProtoMajor / 2 * streamBytes
	a.conn.MarkAuthenticated(caller)
	a.callerBytes = max(a.keptBytes, wire.MaxPooledBuffer) + x.Size() + a.headerWireBytes + len(x.Body)
	return a.reserve(a.callerBytes, nil)
}

// reserveForHandler reserves bytes in addition to the amount of chargeCaller, in place of those of an earlier call.
func (a *memoryAccount) reserveForHandler(bytes int) *wire.Error {
	return a.reserve(a.callerBytes+bytes, nil)
}

// reportRequestSize tells the connection how many bytes the request had, and whether it was authenticated.
func (a *memoryAccount) reportRequestSize(body int) {
	a.conn.RequestRead(a.headerWireBytes+body, a.authenticated)
}

// reserveResponse reserves memory for writing the response, and reports whether that succeeded. It always fails if
// a.rejection is already set. An eviction closes the connection from then on.
func (a *memoryAccount) reserveResponse(bytes int) bool { return a.reserve(bytes, a.hangUp) == nil }

// reserveRejection reserves memory for a response that reserveResponse had none for, from a separate pool. If that pool
// is exhausted too, the connection is closed.
func (a *memoryAccount) reserveRejection(bytes int) {
	if !a.server.rejections.Acquire(&a.rejectionClaim, a.owner, a.headerMemory+bytes, a.hangUp) {
		a.conn.Abort()
	}
}

// release returns the request's claims to the server's pools and drops the references to the response writer and the
// connection.
func (a *memoryAccount) release() {
	a.server.memory.Release(&a.claim)
	if a.rejection != nil {
		a.server.rejections.Release(&a.rejectionClaim)
	}
	a.w = nil
	a.conn = nil
}
