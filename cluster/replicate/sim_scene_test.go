package replicate

import (
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

var (
	allKinds      = []keyKind{symmetric, asymmetric, imported}
	rotatingKinds = []keyKind{symmetric, asymmetric}
)

// scene is the fixture of a scenario. It has three linked regions, and a key that exists only in region a so far.
type scene struct {
	*world
	a, b, c *region
	k       *trackedKey
}

// schedule runs a scenario once for each kind of key. Each run has three linked regions, and a key of that kind in
// region a. After every command, the simulation also checks the invariants in sim_invariants_test.go.
func schedule(t *testing.T, kinds []keyKind, test func(*scene)) {
	for _, kind := range kinds {
		t.Run(string(kind), func(t *testing.T) {
			simulate(t, 1, func(w *world) {
				s := &scene{world: w, a: w.addRegion("a"), b: w.addRegion("b"), c: w.addRegion("c")}
				s.k = s.a.createKey(kind)
				test(s)
			})
		})
	}
}

// replicate replicates the scene's key from region a to the given regions, and waits a second for the background work
// to finish.
func (s *scene) replicate(regions ...*region) {
	s.t.Helper()
	for _, r := range regions {
		s.ok(s.a.addReplica(s.k, r))
	}
	time.Sleep(time.Second)
}

func (s *scene) mustRotate(r *region) crypto.VersionID {
	s.t.Helper()
	version, err := r.rotate(s.k)
	s.ok(err)
	return version
}

// stuckRotation starts a rotation, and checks that it stays incomplete with an error that contains the given reason. It
// returns the new version, which is not yet in use.
func (s *scene) stuckRotation(r *region, reason string) crypto.VersionID {
	s.t.Helper()
	version, err := r.rotate(s.k)
	s.requireIncomplete(err, reason)
	return version
}

// mustChangeEverywhere asks the given region to change the key's state in all regions that have the key. The last
// argument is the expected result in the other regions. For example, "b done, c unknown" means that region b has
// confirmed the change and region c has not. An empty string means that no other region has the key.
func (s *scene) mustChangeEverywhere(r *region, order *storepb.GiveOrder, want string) {
	s.t.Helper()
	got, err := r.changeEverywhere(s.k, order)
	s.ok(err)
	s.require(got == want, "the results of the global change are %q, want %q", got, want)
}

func (s *scene) holds(r *region, version crypto.VersionID) bool {
	return r.key(s.k) != nil && r.key(s.k).material[version] != ""
}

func (s *scene) uses(r *region, version crypto.VersionID) bool {
	return slices.Contains(r.key(s.k).inUse(), version)
}

// requireUse checks which key version the given regions encrypt or sign with. If the first argument is true, all must
// use the given version. If it is false, none may.
func (s *scene) requireUse(want bool, version crypto.VersionID, regions ...*region) {
	s.t.Helper()
	for _, r := range regions {
		s.require(s.uses(r, version) == want, "%s uses version %s: %t, want %t", r.name, version, !want, want)
	}
}

func (s *scene) requireState(r *region, want store.KeyState) {
	s.t.Helper()
	s.require(r.key(s.k) != nil && r.key(s.k).State == want, "the key in %s is %v, want %s", r.name, r.key(s.k), want)
}

func (w *world) requireProblem(r *region, peer string, kind protocol.ReplicaProblem, text string) {
	w.t.Helper()
	status := r.status()
	found := slices.ContainsFunc(status.Problems, func(p ProblemCount) bool {
		return p.Region == peer && p.Kind == kind && strings.Contains(p.Text, text)
	})
	w.require(found, "%s reports %+v, want the problem %s in %s with %q", r.name, status, kind, peer, text)
}

// converge waits for the leaders' retries, and checks that all of the key's regions agree with the primary region.
func (s *scene) converge(primary *region) {
	s.t.Helper()
	time.Sleep(retryTime)
	s.requireConverged(s.k, primary)
}

// dropSwitch drops the requests for the second phase of a rotation, which tell a region to start using the new version
// that it has already received.
func (s *scene) dropSwitch() {
	s.setIntercept(func(m message) (Reply, error) {
		if len(m.decoded().Keys[0].PendingVersion) == 0 {
			return Reply{}, errNoResponse
		}
		return s.serve(m)
	})
}

// dropMaterial drops every request that carries key material to the given region.
func (s *scene) dropMaterial(r *region) {
	s.setIntercept(func(m message) (Reply, error) {
		if m.to == r.name && len(m.decoded().SealedMaterial) > 0 {
			return Reply{}, errNoResponse
		}
		return s.serve(m)
	})
}
