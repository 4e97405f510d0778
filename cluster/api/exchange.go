package api

import (
	"cmp"
	"io"
	"net/http"
	"strconv"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
)

// exchange is one request and its answer. Once it is wiped it serves the next.
type exchange struct {
	server  *Server
	request wire.Request
	call    *actions.Call
	answer  wire.Answer
	account account
}

func newExchange(s *Server) *exchange {
	x := &exchange{server: s}
	x.call = s.service.NewCall(&x.answer)
	x.account.init(s)
	return x
}

// ServeHTTP answers one request. It writes nothing but the answer: errors are answers too.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	s.metrics.inFlight.Inc()
	x := s.exchanges.Get().(*exchange)
	x.account.open(w, r, x.call.Size()+cap(x.answer.Bytes()))
	defer func() {
		x.answer.Wipe()
		x.call.Record.Reset()
		x.account.close()
		s.exchanges.Put(x)
		s.metrics.inFlight.Dec()
	}()
	out := x.conclude(r, began, x.run(r))
	s.metrics.observe(out.action, out.code, time.Since(began))
	if out.stream != nil {
		s.send(w, out.requestID, out.stream)
		return
	}
	x.write(w, r, &out)
}

// run takes a request through the steps of the protocol. It leaves the finished answer, or returns the error to answer with.
func (x *exchange) run(r *http.Request) (failure *wire.Error) {
	s := x.server
	c := x.call
	c.RequestID = wire.NewRequestID()
	c.Record.RequestID = c.RequestID
	c.Record.From = r.RemoteAddr
	defer func() {
		if p := recover(); p != nil {
			failure = c.Recovered(p)
		}
	}()
	failure = cmp.Or(x.account.refusal, x.request.Parse(r, x.account.arriving))
	if failure != nil {
		return failure
	}
	now := s.cfg.Now()
	var err error
	c.Caller, err = s.verifier.Verify(&x.request, now)
	if err != nil {
		c.RecordCaller(&x.request, false)
		return c.Failure(err)
	}
	c.Action, _ = actions.Lookup(x.request.Claim.Version, x.request.Claim.Action) // one that is unknown is told later
	failure = s.nonces.Use(c.Caller, now, x.writes())
	c.RecordCaller(&x.request, failure == nil || failure.Code != protocol.CodeSignatureNonceUsed)
	if failure != nil {
		return failure
	}
	// Only now: anybody can repeat a request.
	s.seen.Used(c.Identity.AccessKeyID, now)
	failure = x.account.working(c.Owner(), &x.request)
	if failure != nil {
		return failure
	}
	return c.Run(&x.request)
}

func (x *exchange) writes() bool {
	return x.call.Action != nil && x.call.Action.Kind == protocol.KindWrite
}

// remember keeps the refusal of a known access key, or of a row of its batch. Floods that are throttled would only push others out.
func (x *exchange) remember(failure *wire.Error) {
	c := x.call
	code := protocol.CodeForbiddenNoPermission
	switch {
	case c.Identity == nil, failure == nil && c.Denial == nil:
		return
	case failure == nil:
	case failure.Status >= http.StatusTooManyRequests || failure.Code == protocol.CodeDryRunOperationError:
		return
	default:
		code = failure.Code
	}
	r := &access.Refusal{
		RequestID: c.RequestID, AccessKeyID: c.Identity.AccessKeyID, Principal: c.Identity.Principal,
		Code: code, Source: c.Source, Time: c.Arrived, Dated: c.Time, Denial: c.Denial,
	}
	if a, _ := actions.Lookup(x.request.Claim.Version, x.request.Claim.Action); a != nil {
		r.Action = a.Name
	}
	x.server.seen.Refused(r)
}

// result is what is left of a request while its answer is written.
type result struct {
	requestID, code string
	action          *actions.Action
	status          int
	retryAfter      time.Duration
	index           uint64
	stream          io.ReadCloser
	unread          bool // some of the body
}

// conclude gives back all but the answer, for which it finds room, and returns when the request has its line in the audit trail.
func (x *exchange) conclude(r *http.Request, began time.Time, failure *wire.Error) result {
	c := x.call
	format := x.request.Format
	writes := x.writes()
	out := result{requestID: c.RequestID, code: codeOK, action: c.Action, status: http.StatusOK, index: c.Index, stream: c.Stream, unread: !x.request.Whole}
	fail := func(e *wire.Error) {
		out.code = e.Code
		out.status = e.Status
		out.retryAfter = e.RetryAfter
		x.answer.Fail(format, e, out.requestID, r.Host)
	}
	if failure != nil {
		fail(failure)
	}
	x.remember(failure)
	c.Record.Minor = c.IsMinor(failure)
	x.server.cfg.Audit.Describe(c.Record)
	x.account.arrived(len(x.request.Body))
	x.request.Wipe()
	c.Wipe()
	size := func() int { return x.request.Size() + c.Size() + cap(x.answer.Bytes()) }
	if out.stream == nil && !x.account.leaving(size()) {
		if !writes { // a write may be done, and 429 would say that it is not
			fail(x.account.refusal)
		}
		x.account.refusing(size())
	}
	if x.server.cfg.Audit.Conclude(c.Record, out.code, time.Since(began)) != nil { // the trail has logged why
		if out.stream != nil {
			_ = out.stream.Close() // nothing of it is wanted
			out.stream = nil
		}
		if c.Record.Begun() {
			fail(actions.ErrOutcomeUnknown(out.requestID))
		} else {
			fail(actions.ErrUnrecorded())
		}
	}
	x.countUses(&out)
	return out
}

// countUses counts the versions that a crypto call has used, and of a batch the rows that were done.
func (x *exchange) countUses(out *result) {
	if out.code != codeOK || out.action.Kind != protocol.KindCrypto {
		return
	}
	r := x.call.Record
	now := x.server.cfg.Now()
	for _, u := range r.Keys {
		calls := 1
		if r.Batch {
			calls = u.Rows
		}
		if calls > 0 && !u.Version.IsZero() {
			x.server.uses.Count(u.Key, u.Version, r.Who, calls, now)
		}
	}
}

var (
	noStore   = []string{"no-store"}
	closeConn = []string{"close"}
)

// maxDigits is the length of the largest number in a header.
const maxDigits = 20

// write sends headers and the finished document, and returns when they have left.
func (x *exchange) write(w http.ResponseWriter, r *http.Request, out *result) {
	s := x.server
	h := w.Header()
	body := x.answer.Bytes()
	h["Content-Type"], h["Cache-Control"] = x.answer.ContentType(), noStore
	h["X-Meridian-Region"], h["X-Meridian-Node"] = s.region, s.node
	if out.index == 0 {
		out.index = s.cfg.Backend.Applied() // nothing was read, or not yet
	}
	// All other values share one string and one array.
	var text [2 * maxDigits]byte
	index := strconv.AppendUint(text[:0], out.index, 10)
	numbers := string(strconv.AppendInt(index, int64(len(body)), 10))
	values := []string{out.requestID, numbers[:len(index)], numbers[len(index):]}
	h["X-Acs-Request-Id"], h["Content-Length"] = values[0:1:1], values[2:3:3]
	if out.index > 0 {
		h["X-Meridian-Index"] = values[1:2:2]
	}
	if out.retryAfter > 0 {
		h["Retry-After"] = []string{strconv.Itoa(wire.RetrySeconds(out.retryAfter))}
	}
	if x.account.surplus || r.ProtoMajor == 1 && (out.unread || x.account.interrupted.Load()) {
		h["Connection"] = closeConn
	}
	// Errors from here on say that the caller is gone, and have no one to go to.
	if line, ok := w.(responseControl); ok {
		now := time.Now()
		_ = line.SetWriteDeadline(now.Add(answerTimeout + time.Duration(len(body))*time.Second/slowestAnswer))
		if out.unread { // net/http reads on, so that no reset overtakes the answer
			_ = line.SetReadDeadline(now.Add(slowRequest))
			defer r.Body.Close()
		}
		if r.ProtoMajor > 1 || out.unread || x.account.head > 2*requestBytes { // else Write leaves no more than the connection's own buffer holds
			defer line.Flush()
		}
	}
	w.WriteHeader(out.status)
	_, _ = w.Write(body)
}

// responseControl is what the writers of net/http can do.
type responseControl interface {
	http.Flusher
	SetReadDeadline(time.Time) error
	SetWriteDeadline(time.Time) error
}
