//go:build faults

package drill

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// application is a user with an access key, a KMS key of its own, and a policy that allows it to use that KMS key.
type application struct {
	name                string // of the user and the policy
	home                *region
	keyID               string
	accessKeyID, secret string
}

func (a *application) String() string { return a.name }

// expectation is the expected result of an application's calls in a region.
type expectation int

const (
	mayServeOrDeny expectation = iota // a change of access is in flight, or cannot have reached the region yet
	mustServe                         // calls must succeed, unless the node is unavailable
	mustDeny                          // calls must fail, with any error
)

// assignment is an application together with a region that it calls.
type assignment struct {
	application *application
	region      *region
}

// promise holds the expected result of one application's calls in one region. Each change of that expectation allocates
// a new promise. Comparing the pointers before and after a call thus shows whether the expectation changed meanwhile,
// in which case the call is not checked.
type promise struct{ expectation expectation }

// endpoints is an application's connection settings for a region.
type endpoints struct {
	addresses []string
	ca        string
}

type ciphertext struct {
	owner           *application
	madeIn          *region
	version         string
	blob, plaintext string
}

func (c ciphertext) String() string {
	return fmt.Sprintf("a ciphertext that %s made in %s under version %s", c.owner, c.madeIn, c.version)
}

// load lets random applications encrypt in one region and decrypt in the other. It keeps every ciphertext.
type load struct {
	*harness.Load
	t           *testing.T
	sdk         sdk
	ciphertexts harness.List[ciphertext]

	mu        sync.Mutex
	endpoints map[*region]endpoints
	promises  map[assignment]*promise
}

func startLoad(t *testing.T) *load {
	l := &load{
		t:         t,
		sdk:       startSDK(t),
		Load:      harness.NewLoad(t),
		endpoints: map[*region]endpoints{},
		promises:  map[assignment]*promise{},
	}
	for range 4 {
		l.Repeat(200*time.Millisecond, l.roundTrip)
	}
	return l
}

func (l *load) roundTrip() {
	all := l.assignments()
	if len(all) == 0 {
		return
	}
	picked := all[rand.IntN(len(all))]
	a := picked.application
	var c ciphertext
	encrypted := l.check("Encrypt", picked, func() (err error) {
		c, err = l.encrypt(a, picked.region)
		return err
	})
	if other := picked.region.partner; encrypted {
		l.check("Decrypt", assignment{a, other}, func() error { return l.decrypt(a, other, c) })
	}
}

// check makes a call, and reports whether it succeeded. The test fails if the region serves an application that it must
// deny, denies one that it must serve, or returns the wrong plaintext.
func (l *load) check(action string, of assignment, call func() error) bool {
	before := l.promise(of)
	err := call()
	switch {
	case errors.Is(err, harness.ErrWrongPlaintext):
		l.t.Errorf("%s of %s in %s: %v", action, of.application, of.region, err)
	case before == nil || before != l.promise(of) || errors.Is(err, errOutage):
	case before.expectation == mustServe && err != nil:
		l.t.Errorf("%s of %s fails in %s: %v", action, of.application, of.region, err)
	case before.expectation == mustDeny && err == nil:
		l.t.Errorf("%s of the revoked application %s succeeds in %s", action, of.application, of.region)
	}
	return err == nil
}

// connect gives the applications the region's current nodes and CA.
func (l *load) connect(r *region) {
	ca, err := os.ReadFile(r.Region.CAFile)
	must.OK(l.t, err)
	e := endpoints{ca: string(ca)}
	for _, n := range r.Region.Nodes {
		e.addresses = append(e.addresses, n.API)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endpoints[r] = e
}

// expect sets the expected result of an application's calls in the given regions.
func (l *load) expect(d expectation, a *application, regions ...*region) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range regions {
		if old := l.promises[assignment{a, r}]; old == nil || old.expectation != d {
			l.promises[assignment{a, r}] = &promise{d}
		}
	}
}

func (l *load) promise(of assignment) *promise {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.promises[of]
}

func (l *load) assignments() []assignment {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.promises))
}

func (l *load) endpointsOf(r *region) endpoints {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.endpoints[r]
}

// call calls a random node of the given region. The SDK still signs for the application's own region, like a client
// that has failed over by changing only its endpoint.
func (l *load) call(action string, a *application, r *region, data string) (sdkResponse, error) {
	e := l.endpointsOf(r)
	response, err := l.sdk.call(action, sdkRequest{
		Region:      a.home.id,
		Address:     e.addresses[rand.IntN(len(e.addresses))],
		CA:          e.ca,
		AccessKeyID: a.accessKeyID,
		Secret:      a.secret,
		Key:         "alias/" + a.name,
		Data:        data,
	})
	if err == nil {
		l.Count(r.id)
	}
	return response, err
}

func (l *load) encrypt(a *application, r *region) (ciphertext, error) {
	plaintext := fmt.Sprint(rand.Uint64())
	response, err := l.call("Encrypt", a, r, plaintext)
	if err != nil {
		return ciphertext{}, err
	}
	c := ciphertext{owner: a, madeIn: r, version: response.Version, blob: response.Data, plaintext: plaintext}
	l.ciphertexts.Add(c)
	return c, nil
}

// waitForProgress waits until a region has served some more calls.
func (l *load) waitForProgress(r *region) {
	l.t.Helper()
	l.WaitForCalls(l.t, 10, r.id)
}

func (l *load) decrypt(a *application, r *region, c ciphertext) error {
	response, err := l.call("Decrypt", a, r, c.blob)
	if err == nil && response.Data != c.plaintext {
		return harness.ErrWrongPlaintext
	}
	return err
}
