package replicate

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"meridian/cluster/base/wait"
	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// attemptTimeout is how long the network lets a sender wait for a response.
const attemptTimeout = 10 * time.Second

var errNoResponse = errors.New("no response")

// faults has the probability of each kind of fault. The zero value is a healthy system.
type faults struct {
	loss      float64 // a request is lost; its response can be lost with the same probability
	duplicate float64 // a request arrives a second time, up to a minute later
	stall     float64 // a message, a commit or a slow node is delayed by seconds, which reorders events
}

// delay returns a random delay for a message or a commit. It has nanosecond resolution, so that two events seldom
// happen at the same instant, and the seed decides their order.
func (f faults) delay(rng *rand.Rand) time.Duration {
	limit := 20 * time.Millisecond
	if rng.Float64() < f.stall {
		limit = 7 * time.Second
	}
	return 1 + time.Duration(rng.Int64N(int64(limit)))
}

// message is a request on the simulated network. Instead of a signature, it carries the secret that would sign it.
type message struct {
	from, to string
	secret   crypto.Secret
	request  []byte
}

func (m message) decoded() *storepb.SyncRequest { return must.Get(DecodeRequest(m.request, m.from)) }

// endpoint is a region's Transport.
type endpoint struct{ r *region }

func (e endpoint) Send(
	ctx context.Context, peer *storepb.TrustedRegion, secret crypto.Secret, request []byte,
) (Reply, error) {
	if err := ctx.Err(); err != nil {
		return Reply{}, err
	}
	w := e.r.w
	m := message{e.r.name, peer.Id, bytes.Clone(secret), request}
	type response struct {
		reply Reply
		err   error
	}
	responses := make(chan response, 1)

	w.mu.Lock()
	rng := w.linkRand(m.from, m.to)
	requestLost := rng.Float64() < w.faults.loss || w.isCut(m.from, m.to)
	responseLost := rng.Float64() < w.faults.loss
	hangs := rng.IntN(2) == 0 // whether a loss ends in a timeout, or in an immediate error
	there := w.faults.delay(rng)
	back := w.faults.delay(rng)
	if !w.isCut(m.from, m.to) && rng.Float64() < w.faults.duplicate {
		w.replay(m, time.Duration(rng.Int64N(int64(time.Minute))))
	}
	w.sent = append(w.sent, m)
	intercept := w.intercept
	w.mu.Unlock()

	w.running.Go(func() {
		if wait.Sleep(w.ctx, there, nil) != nil {
			return
		}
		r := response{err: errNoResponse}
		switch {
		case requestLost:
		case intercept != nil:
			r.reply, r.err = intercept(m)
		default:
			r.reply, r.err = w.serve(m)
		}
		if responseLost {
			r = response{err: errNoResponse}
		}
		if wait.Sleep(w.ctx, back, nil) == nil && !(hangs && r.err == errNoResponse) {
			responses <- r
		}
	})
	select {
	case r := <-responses:
		if r.err != nil && !isErrorResponse(r.err) {
			return Reply{}, errors.New(r.err.Error()) // only the text of an error crosses a network
		}
		return r.reply, r.err
	case <-time.After(attemptTimeout):
		return Reply{}, errNoResponse
	case <-ctx.Done():
		return Reply{}, ctx.Err()
	}
}

// serve authenticates a request as the API does, and passes it to its destination. It looks the destination up by name
// at that moment, because a restore replaces the region's object.
func (w *world) serve(m message) (Reply, error) {
	r := w.region(m.to)
	secret, _, err := r.Secret(r.ctx, m.from)
	defer secret.Wipe()
	if isRejected(err) || err == nil && !bytes.Equal(secret, m.secret) {
		return Reply{}, reject("%s does not accept the link with %s", m.to, m.from)
	}
	if err != nil {
		return Reply{}, err
	}
	isRejectedKey := func(s *storepb.KeyShare) bool { return r.rejects(crypto.KeyID(s.KeyId)) }
	if slices.ContainsFunc(m.decoded().Keys, isRejectedKey) {
		return Reply{}, reject("%s rejects the message: %s", m.to, unknownSpec)
	}
	return r.Receive(r.ctx, m.from, secret, m.request, r.Propose)
}

const unknownSpec = "a key has an unknown spec or origin"

// rejectKeys makes the region reject every request that contains one of the keys, as an older build would. Each call
// replaces the previous set of keys.
func (r *region) rejectKeys(ids ...crypto.KeyID) {
	rejected := map[crypto.KeyID]bool{}
	for _, id := range ids {
		rejected[id] = true
	}
	r.w.locked(func() { r.w.rejects[r.name] = rejected })
}

func (r *region) rejects(id crypto.KeyID) (rejects bool) {
	r.w.locked(func() { rejects = r.w.rejects[r.name][id] })
	return rejects
}

// replay delivers a request again after a delay. Unlike the API, the simulation accepts a signature any number of
// times.
func (w *world) replay(m message, after time.Duration) {
	w.running.Go(func() {
		if wait.Sleep(w.ctx, after, nil) == nil {
			_, _ = w.serve(m) // The response to a replay is discarded.
		}
	})
}

// linkRand returns the source of randomness of one direction of a link, so that concurrent senders do not share one.
func (w *world) linkRand(from, to string) *rand.Rand {
	name := from + ">" + to
	if w.linkRands[name] == nil {
		w.linkRands[name] = w.newRand(name)
	}
	return w.linkRands[name]
}

func (w *world) isCut(from, to string) bool { return w.cuts[[2]string{from, to}] }

// cut drops all requests between a region and the given ones, or all others if none is given.
func (w *world) cut(r *region, others ...*region) {
	if len(others) == 0 {
		others = w.all()
	}
	w.locked(func() {
		for _, other := range others {
			w.logf("%s is cut off from %s", r.name, other.name)
			w.cuts[[2]string{r.name, other.name}] = true
			w.cuts[[2]string{other.name, r.name}] = true
		}
	})
}

// reconnect undoes all cuts.
func (w *world) reconnect() {
	w.locked(func() {
		w.logf("all regions are connected")
		clear(w.cuts)
	})
}

// setIntercept makes the network pass each request to the given function instead of delivering it. The function can
// still deliver the request by calling w.serve.
func (w *world) setIntercept(intercept func(message) (Reply, error)) {
	w.locked(func() { w.intercept = intercept })
}

// takeSent returns the requests that have been sent since the last call.
func (w *world) takeSent() (sent []message) {
	w.locked(func() {
		sent = w.sent
		w.sent = nil
	})
	return sent
}
