package authority

import (
	"crypto/x509"
	"testing"
	"time"

	"meridian/store/storetest/must"
)

func rootEndingIn(left time.Duration) *CA { return must.Get(New("root", now.Add(left-caLifetime))) }

// A region has had four CAs, which expire in 500, 100, 200 and 900 days. Each has cross-signed the next, so that
// clients that trust an older root keep working. BridgeEnd must return the next time at which some of those clients
// stop working: day 100, then day 200, and then never. Clients of the first root stop on day 100, because their
// certificate path leads through the second.
func TestBridgeEndsWhenTheNextOldRootStopsWorking(t *testing.T) {
	s, _ := subject("kms.example")
	ca := rootEndingIn(500 * day)
	for _, left := range []time.Duration{100 * day, 200 * day, 900 * day} {
		next := rootEndingIn(left)
		must.Get(next.CrossSignWith(ca, s, now))
		ca = next
	}
	for after, want := range map[time.Duration]time.Time{
		0:         now.Add(100 * day),
		101 * day: now.Add(200 * day),
		201 * day: {},
	} {
		if got := ca.BridgeEnd(now.Add(after)); !got.Equal(want) {
			t.Errorf("after %v: the bridge ends at %v, want %v", after, got, want)
		}
	}
}

// IssuersEnd must return the earliest expiry among the CAs that a certificate depends on. Other trusted roots do not
// count.
func TestIssuersEndFollowsOnlyTheChain(t *testing.T) {
	s, _ := subject("kms.example")
	ca := must.Get(intermediate(func(*x509.Certificate) {}))
	chain := must.Get(ca.Issue(s, now, Lifetime))
	earlyRoot := *ca.Root()
	earlyRoot.NotAfter = now.Add(day)
	for name, test := range map[string]struct {
		trusted []*x509.Certificate
		want    time.Time
	}{
		"no root":              {nil, ca.NotAfter()},
		"an unrelated root":    {[]*x509.Certificate{rootEndingIn(day).Root(), ca.Root()}, ca.NotAfter()},
		"the root ends first":  {[]*x509.Certificate{&earlyRoot}, earlyRoot.NotAfter},
		"the root was renewed": {[]*x509.Certificate{&earlyRoot, ca.Root()}, ca.NotAfter()},
	} {
		if got := IssuersEnd(chain, test.trusted); !got.Equal(test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
