//go:build faults

package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/regionstatus"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// drill is a disaster recovery drill: two regions under load, and a record of the operator's actions so far.
type drill struct {
	t          *testing.T
	west, east *region
	load       *load
	filter     atomic.Pointer[harness.Filter] // filters requests from other hosts; nil lets all through

	paired       bool
	connected    bool // the regions reach each other, so a change is in force in both when its command returns
	tookOver     map[*region]bool
	applications []*application
	revoked      map[*application]revocation
	reader       *application // may decrypt with every key
}

// startDrill starts two regions that are not paired yet. Each gets one application, which is a user with its own key.
func startDrill(t *testing.T) *drill {
	d := &drill{t: t, tookOver: map[*region]bool{}, revoked: map[*application]revocation{}}
	filter := func(ctx context.Context, m harness.Message) bool {
		current := d.filter.Load()
		return current == nil || (*current)(ctx, m)
	}
	d.west = &region{t: t, id: "west", filter: filter}
	d.east = &region{t: t, id: "east", filter: filter, partner: d.west}
	d.west.partner = d.east
	d.west.create()
	d.east.create()
	d.load = startLoad(t)
	d.load.connect(d.west)
	d.load.connect(d.east)
	d.reader = &application{name: "reader", home: d.west}
	d.createUser(d.reader, "--policy", "AliyunKMSCryptoUserAccess")
	d.addApplication(d.west, "first")
	d.addApplication(d.east, "first")
	return d
}

// startPaired is like startDrill, and pairs the regions.
func startPaired(t *testing.T) *drill {
	d := startDrill(t)
	d.west.run(d.west.pairCommand()...)
	d.wantReady()
	return d
}

func (d *drill) setFilter(f harness.Filter) { d.filter.Store(&f) }

// reachedFrom returns the regions in which a change is in force as soon as its command returns in the given region. If
// the regions are connected, that is both. Otherwise it is only the given one.
func (d *drill) reachedFrom(r *region) []*region {
	if d.connected {
		return []*region{r, r.partner}
	}
	return []*region{r}
}

// addApplication creates a key and a user in the given region. It checks that the user can encrypt there, and also in
// the partner region if the two are connected. The parameter purpose becomes part of the application's name.
func (d *drill) addApplication(home *region, purpose string) *application {
	d.t.Helper()
	a := &application{name: fmt.Sprintf("%s-%s-%d", home, purpose, len(d.applications)), home: home}
	a.keyID = home.run("key", "create", "--alias", "alias/"+a.name, "--quiet")
	d.createUser(a, "--key", a.keyID, "--allow", "encrypt,decrypt")
	d.applications = append(d.applications, a)
	for _, r := range d.reachedFrom(home) {
		d.load.expect(mustServe, a, r)
		d.encrypt(a, r)
	}
	return a
}

func (d *drill) createUser(a *application, flags ...string) {
	d.t.Helper()
	environment := a.home.run(append([]string{"user", "create", a.name}, flags...)...)
	for line := range strings.Lines(environment) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), "="); name {
		case "ALIBABA_CLOUD_ACCESS_KEY_ID":
			a.accessKeyID = value
		case "ALIBABA_CLOUD_ACCESS_KEY_SECRET":
			a.secret = value
		}
	}
}

// withoutOutage retries a call for as long as it fails because the node is unavailable.
func withoutOutage(call func() error) (err error) {
	clitest.Eventually(func() bool {
		err = call()
		return !errors.Is(err, errOutage)
	})
	return err
}

func (d *drill) tryEncrypt(a *application, r *region) (c ciphertext, err error) {
	err = withoutOutage(func() error {
		c, err = d.load.encrypt(a, r)
		return err
	})
	return c, err
}

func (d *drill) encrypt(a *application, r *region) ciphertext {
	d.t.Helper()
	c, err := d.tryEncrypt(a, r)
	if err != nil {
		d.t.Fatalf("%s cannot encrypt in %s: %v", a, r, err)
	}
	return c
}

// rotate rotates an application's key in the given region, which must then encrypt under a new version.
func (d *drill) rotate(a *application, r *region) {
	d.t.Helper()
	old := d.encrypt(a, r).version
	if !d.connected {
		d.load.expect(mayServeOrDeny, a, r.partner)
	}
	r.run("key", "rotate", a.keyID)
	if d.encrypt(a, r).version == old {
		d.t.Errorf("%s still encrypts under version %s after it has rotated the key of %s", r, old, a)
	}
}

// lose kills all nodes of a region, and checks that the partner region keeps serving without any action by the
// operator.
func (d *drill) lose(r *region) {
	d.t.Helper()
	r.Kill(r.Region.Nodes...)
	d.connected = false
	d.load.waitForProgress(r.partner)
	d.checkExpectations(r.partner)
	d.wantDecryptable(r.partner)
}

// isSync reports whether a message is a request from one region to the other.
func isSync(m harness.Message) bool { return !m.IsResponse && action(m) == protocol.ActionSyncKeys }

// action returns the action of a request.
func action(m harness.Message) string {
	_, rest, _ := bytes.Cut(m.Text, []byte("\r\nX-Acs-Action: "))
	name, _, _ := bytes.Cut(rest, []byte("\r"))
	return string(name)
}

// partition cuts the link between the regions, by leaving their requests to each other unanswered. It waits until both
// regions report that the partner is unreachable. The returned function drops the waiting requests, and lets later ones
// pass.
func (d *drill) partition() (heal func()) {
	d.t.Helper()
	healed := make(chan struct{})
	d.setFilter(func(ctx context.Context, m harness.Message) bool {
		if !isSync(m) {
			return true
		}
		select {
		case <-healed:
		case <-ctx.Done():
		}
		return false
	})
	d.connected = false
	began := time.Now()
	for _, r := range []*region{d.west, d.east} {
		r.waitForStatus("an unreachable partner", func(s *regionstatus.Pair) bool { return s.Unreachable && !s.Ready })
	}
	if took := time.Since(began); took > 30*time.Second {
		d.t.Errorf("the regions report the partition after %v; want at most 30s", took)
	}
	return func() {
		d.filter.Store(nil)
		close(healed)
	}
}

func (d *drill) takeOver(survivor *region) {
	d.t.Helper()
	survivor.run(survivor.takeoverCommand()...)
	d.tookOver[survivor] = true
}

// expectAll sets the expected result of all applications' calls in a region.
func (d *drill) expectAll(expectation expectation, r *region) {
	for _, a := range d.applications {
		d.load.expect(expectation, a, r)
	}
}

// expectRevocations tells the background load which results to expect from a region. Applications whose access was
// revoked must be denied. The given expectation applies to all other applications.
func (d *drill) expectRevocations(r *region, others expectation) {
	for _, a := range d.applications {
		if _, isRevoked := d.revoked[a]; isRevoked {
			d.load.expect(mustDeny, a, r)
		} else {
			d.load.expect(others, a, r)
		}
	}
}

func (d *drill) rejoin(survivor *region) {
	d.t.Helper()
	command := survivor.rejoinCommand()
	survivor.run(append(command, "--dry-run")...)
	survivor.run(command...)
	d.wantReady()
}

// wantReady waits until both regions report that the pair is ready, which means that it would survive the loss of
// either region. It then checks that each region serves all applications except those whose access was revoked, and
// decrypts every ciphertext whose key is not revoked.
func (d *drill) wantReady() {
	d.t.Helper()
	both := []*region{d.west, d.east}
	for _, r := range both {
		r.waitForStatus("a ready pair", func(s *regionstatus.Pair) bool { return s.Ready })
	}
	d.paired = true
	d.connected = true
	clear(d.tookOver)
	for _, r := range both {
		d.expectRevocations(r, mustServe)
		d.checkExpectations(r)
		d.wantDecryptable(r)
	}
}

// checkExpectations checks that a region serves or denies each application as expected. The region must be available.
func (d *drill) checkExpectations(r *region) {
	d.t.Helper()
	for _, a := range d.applications {
		promise := d.load.promise(assignment{a, r})
		if promise == nil || promise.expectation == mayServeOrDeny {
			continue
		}
		_, err := d.tryEncrypt(a, r)
		if promise.expectation == mustServe && err != nil {
			d.t.Errorf("%s cannot encrypt in %s: %v", a, r, err)
		}
		if promise.expectation == mustDeny && !errors.As(err, new(deniedError)) {
			d.t.Errorf("Encrypt of the revoked application %s returns %v in %s; want a denial", a, err, r)
		}
	}
}

// hasRevokedKey reports whether an application's key is disabled or pending deletion.
func (d *drill) hasRevokedKey(a *application) bool {
	return slices.Contains([]string{disableKey.name, deleteKey.name}, d.revoked[a].name)
}

// wantDecryptable checks that a region decrypts every ciphertext whose key is not revoked.
func (d *drill) wantDecryptable(r *region) {
	d.t.Helper()
	var calls errgroup.Group
	calls.SetLimit(4)
	for _, c := range d.load.ciphertexts.All() {
		if d.hasRevokedKey(c.owner) {
			continue
		}
		calls.Go(func() error {
			if err := withoutOutage(func() error { return d.load.decrypt(d.reader, r, c) }); err != nil {
				return fmt.Errorf("%s cannot decrypt %v: %w", r, c, err)
			}
			return nil
		})
	}
	must.OK(d.t, calls.Wait())
}

// finish ends a drill. It enables the keys that the drill has disabled or scheduled for deletion, and checks that both
// regions decrypt all ciphertexts. Its argument is the region that last took over from its partner, or nil.
func (d *drill) finish(survivor *region) {
	d.t.Helper()
	for _, a := range d.applications {
		if !d.hasRevokedKey(a) {
			continue
		}
		home := a.home
		if survivor != nil {
			home = survivor
		}
		var key struct{ State string }
		must.OK(d.t, home.query(&key, "key", "describe", a.keyID))
		d.load.expect(mayServeOrDeny, a, d.west, d.east)
		if key.State == "PendingDeletion" {
			home.run("key", "undelete", a.keyID)
		}
		home.run("key", "enable", a.keyID)
		delete(d.revoked, a)
	}
	d.wantReady()
	d.t.Logf("both regions decrypt all %d ciphertexts, and deny %d of %d applications",
		len(d.load.ciphertexts.All()), len(d.revoked), len(d.applications))
}
