package replicate

// This file supports tests that call the replication Service directly. The regions in those tests have no leader, so
// nothing is replicated in the background. The simulation's invariants are not checked for the keys of those tests.

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

var errReset = errors.New("connection reset")

// addIdleRegion is like addRegion, but the region has no leader.
func (w *world) addIdleRegion(name string) *region {
	r := w.addRegion(name)
	r.depose()
	return r
}

// newKey creates a key, and replicates it to the given regions.
func (r *region) newKey(kind keyKind, replicas ...*region) crypto.KeyID {
	id := crypto.KeyID(randomID())
	r.storeKey(id, kind)
	for _, replica := range replicas {
		must.Do(r.add(AddRequest{Key: id, Region: replica.name}))
	}
	return id
}

func (r *region) add(request AddRequest) error {
	_, err := r.Add(r.ctx, request, r.Propose)
	return err
}

func (r *region) withView(f func(*store.View) error) error { return r.Read(r.ctx, f) }

// failRequests makes the matching requests fail with errReset, and delivers the others.
func (w *world) failRequests(matches func(message) bool) {
	w.setIntercept(func(m message) (Reply, error) {
		if matches(m) {
			return Reply{}, errReset
		}
		return w.serve(m)
	})
}

// respondWith intercepts every replication request, and answers it with the given response and a valid MAC.
func (w *world) respondWith(response *storepb.SyncResponse) {
	encoded := must.Get(proto.Marshal(response))
	w.setIntercept(func(m message) (Reply, error) {
		return Reply{encoded, responseMAC(m.secret, m.decoded().Challenge, encoded)}, nil
	})
}

// respondWithReport is like respondWith, for requests about a single key.
func (w *world) respondWithReport(report *storepb.KeyReport) {
	w.respondWith(&storepb.SyncResponse{Keys: []*storepb.KeyReport{report}})
}

// flakyRegion is a Region whose reads can be made to fail. After each successful read, it returns the result of the
// function in its field fault.
type flakyRegion struct {
	Region
	fault func() error
}

func (r flakyRegion) Read(ctx context.Context, f func(*store.View) error) error {
	if err := r.Region.Read(ctx, f); err != nil {
		return err
	}
	return r.fault()
}

// withoutCommands returns the error of f, and fails the test if any region has applied a command meanwhile.
func (w *world) withoutCommands(f func() error) error {
	w.t.Helper()
	before := map[*region]uint64{}
	for _, r := range w.all() {
		before[r], _ = r.store.Applied()
	}
	err := f()
	for r, index := range before {
		if after, _ := r.store.Applied(); after != index {
			w.t.Errorf("%s has applied %d commands, want none", r.name, after-index)
		}
	}
	return err
}

// wantNothingSent fails the test if a request has been sent since the last call of takeSent.
func (w *world) wantNothingSent() {
	w.t.Helper()
	if sent := w.takeSent(); len(sent) > 0 {
		w.t.Errorf("%d requests were sent, want none", len(sent))
	}
}

// wantKeys checks the number of keys in the region.
func (r *region) wantKeys(want uint64) {
	r.w.t.Helper()
	if got := r.totals().Keys; got != want {
		r.w.t.Errorf("%s has %d keys, want %d", r.name, got, want)
	}
}

// wantError checks the whole text of an error. An empty text stands for no error.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	switch {
	case text == "" && err != nil:
		t.Errorf("got the error %q, want none", err)
	case text != "" && (err == nil || err.Error() != text):
		t.Errorf("got the error %v, want %q", err, text)
	}
}

// wantRejection is like wantError, and also checks that an error is a *RejectedError.
func wantRejection(t *testing.T, err error, text string) {
	t.Helper()
	wantError(t, err, text)
	if err != nil && !isRejected(err) {
		t.Errorf("the error is a %T, want a *RejectedError", err)
	}
}
