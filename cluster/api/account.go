package api

import (
	"net/http"
	"sync/atomic"
	"time"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/conns"
	"meridian/cluster/api/wire"
	"meridian/cluster/share"
)

const (
	requestBytes  = 16 << 10    // what any request takes: its goroutine, and what net/http keeps of it
	streamBytes   = 32 << 10    // and a stranger's over HTTP/2, which come and go by the hundred
	refusalMemory = 16 << 20    // for telling requests that there is no room for them
	slowRequest   = time.Second // after which a request that waits for its caller gives way
)

// account is the memory that one request holds: for its address until it is authenticated, then for its user or access key. While the
// request waits for its caller, that gives way.
type account struct {
	server                *Server
	arriving              wire.Room // these three are made once, not for each request
	stopReading, hangUp   func()
	claim, claimOfRefusal share.Claim
	interrupted           atomic.Bool // by stopReading

	w                http.ResponseWriter
	conn             *conns.Conn
	owner            share.Owner
	text, head, kept int // bytes of the head as it came and in memory, and of buffers from earlier requests
	signed, surplus  bool
	refusal          *wire.Error
}

func (a *account) init(s *Server) {
	a.server, a.hangUp = s, func() { go a.conn.Abort() }
	a.arriving = func(bytes int) *wire.Error { return a.hold(a.kept+2*bytes, a.stopReading) } // with what they outgrew
	a.stopReading = func() {
		if line, ok := a.w.(responseControl); ok {
			a.interrupted.Store(true)
			_ = line.SetReadDeadline(time.Unix(1, 0)) // fails if the caller is gone
		}
	}
}

func (a *account) open(w http.ResponseWriter, r *http.Request, kept int) {
	a.w, a.conn, a.kept, a.signed, a.refusal = w, conns.Of(r), kept, false, nil
	a.interrupted.Store(false)
	a.text = len(r.Method) + len(r.RequestURI) + len(r.Host)
	a.head = requestBytes + r.ProtoMajor/2*streamBytes + len(r.URL.Path) + len(r.Trailer)*conns.HeaderBytes
	for name, values := range r.Header {
		for _, v := range values {
			a.text = a.text + len(name) + len(v) + len(":\n")
			a.head = a.head + conns.HeaderBytes
		}
	}
	a.head += a.text
	var err error
	a.owner, err = a.conn.Begin(r)
	if wire.Header(r, "Content-Type") == batch.ContentType {
		a.owner += " with batches" // a mover pushes out no neighbour
	}
	a.surplus = err != nil
	if a.surplus {
		a.refusal = wire.Throttled(err.Error(), time.Second)
	}
}

func (a *account) hold(bytes int, giveWay func()) *wire.Error {
	if s := a.server; a.refusal == nil && !s.memory.Hold(&a.claim, a.owner, a.head+bytes, giveWay) {
		a.refusal = wire.Throttled("those of "+string(a.owner)+" hold their share of this node's memory (limits.request_memory)", time.Second)
		s.crowded.Do(func() {
			s.cfg.Logger.Warn("requests are refused: their caller holds its share of limits.request_memory", "event", "api.memory_refused", "caller", a.owner)
		})
	}
	return a.refusal
}

// working charges the caller, also for a copy of what it has sent and for the answer.
func (a *account) working(caller share.Owner, x *wire.Request) *wire.Error {
	a.owner = caller
	a.signed = true
	a.head = a.head - x.HTTP.ProtoMajor/2*streamBytes
	a.conn.Vouch(caller)
	return a.hold(max(a.kept, wire.KeptBuffer)+x.Size()+a.text+len(x.Body), nil)
}

func (a *account) arrived(body int) { a.conn.End(a.text+body, a.signed) }

func (a *account) leaving(bytes int) bool { return a.hold(bytes, a.hangUp) == nil }

// refusing is leaving for an answer that found no room. Who does not read even these loses the connection.
func (a *account) refusing(bytes int) {
	if !a.server.refusals.Hold(&a.claimOfRefusal, a.owner, a.head+bytes, a.hangUp) {
		a.conn.Abort()
	}
}

func (a *account) close() {
	a.server.memory.Release(&a.claim)
	if a.refusal != nil {
		a.server.refusals.Release(&a.claimOfRefusal)
	}
	a.w = nil
	a.conn = nil
}
