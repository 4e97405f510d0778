package auth

import (
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/protocol"
)

// burst is a number of requests from one user (the owner) that all arrive at the time nonceStart. Their timestamp is
// that time plus the skew.
type burst struct {
	owner fairshare.Owner
	count int
	skew  time.Duration
}

func useNewNonce(g *Nonces, owner fairshare.Owner, timestamp, now time.Time) *wire.Error {
	id := &access.Identity{Principal: access.Principal{Owner: owner}}
	return g.Use(Caller{Identity: id, Nonce: rand.Text(), Time: timestamp}, now, false)
}

// noncesAfter returns a cache of nonces that has accepted the given bursts of requests. The cache throttles a user who
// has 100 nonces in it. Once it holds 140 in total (seven eighths of its size), it also throttles users who have fewer
// than that, but still many.
func noncesAfter(t *testing.T, bursts []burst) *Nonces {
	t.Helper()
	cfg := testNonceConfig("", nonceStart)
	cfg.PerKey = 100
	cfg.Total = 160
	g := mustOpenNonces(t, cfg)
	for _, b := range bursts {
		for i := range b.count {
			if err := useNewNonce(g, b.owner, nonceStart.Add(b.skew), nonceStart); err != nil {
				t.Fatalf("request %d of %+v: got %v, want no error", i+1, b, err)
			}
		}
	}
	return g
}

// Bursts of requests fill the cache of nonces that prevents replays, up to the limit of user "a" or that of the whole
// node. A nonce expires 15 minutes after its request's timestamp, rounded up. Retry-After must give exactly the time at
// which enough nonces have expired for a new request of that user to succeed.
func TestNonceLimitLastsExactlyUntilRetryAfter(t *testing.T) {
	const old = -10 * time.Minute
	for name, test := range map[string]struct {
		bursts []burst       // each is a user, a number of requests, and how far their timestamp is from now
		until  time.Duration // how long user "a" is throttled
	}{
		"one burst":                  {[]burst{{"a", 100, 0}}, 16 * time.Minute},
		"one older nonce":            {[]burst{{"a", 1, old}, {"a", 99, 0}}, 6 * time.Minute},
		"older nonces of another":    {[]burst{{"b", 10, old}, {"a", 100, 0}}, 16 * time.Minute},
		"earliest timestamp":         {[]burst{{"a", 100, -NonceWindow}}, 2 * time.Minute},
		"latest timestamp":           {[]burst{{"a", 100, NonceWindow}}, 32 * time.Minute},
		"full node":                  {[]burst{{"b", 70, old}, {"a", 70, 0}}, 6 * time.Minute},
		"full node, too few expire":  {[]burst{{"b", 70, 0}, {"a", 70, 0}, {"c", 5, old}}, 16 * time.Minute},
		"full node and a full owner": {[]burst{{"b", 40, old}, {"a", 100, 0}}, 16 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			g := noncesAfter(t, test.bursts)
			end := nonceStart.Add(test.until)
			for _, now := range []time.Time{nonceStart, nonceStart.Add(time.Minute), end.Add(-time.Millisecond)} {
				err := useNewNonce(g, "a", now, now)
				if err == nil || err.RetryAfter != end.Sub(now) {
					t.Fatalf("at %v: got %v, want a wait of %v", now, err, end.Sub(now))
				}
				if err.Details.Reason != protocol.ReasonNonceLimit || !strings.Contains(err.Message, "limits.nonces_per_key") {
					t.Errorf("got %v with %+v, want the setting and the reason NonceLimit", err, err.Details)
				}
			}
			if err := useNewNonce(g, "a", end, end); err != nil {
				t.Errorf("after the wait: got %v, want no error", err)
			}
		})
	}
}

// This cache of nonces has two limits: 100 for one user, and 140 in total. Its method Usage reports the limit that is
// closer to being reached. IsNear is true once 80% of that limit is used.
func TestNonceUsageReportsTheCloserLimit(t *testing.T) {
	for _, test := range []struct {
		bursts    []burst // each is a user, a number of requests, and how far their timestamp is from now
		used, max uint64
		isNear    bool
	}{
		{nil, 0, 100, false},
		{[]burst{{"a", 79, 0}, {"b", 10, 0}}, 79, 100, false},
		{[]burst{{"a", 80, 0}, {"b", 10, 0}}, 80, 100, true},
		{[]burst{{"a", 56, 0}, {"b", 55, 0}}, 111, 140, false},
		{[]burst{{"a", 56, 0}, {"b", 56, 0}}, 112, 140, true},
	} {
		g := noncesAfter(t, test.bursts)
		if got := g.Usage(nonceStart); got.Used != test.used || got.Max != test.max || got.IsNear() != test.isNear {
			t.Errorf("got %+v, want %+v", got, test)
		}
		if got := g.Usage(nonceStart.Add(16 * time.Minute)); got.Used != 0 {
			t.Errorf("after %+v have expired: got %+v, want none used", test.bursts, got)
		}
	}
}
