//go:build measure

package measure

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
	"meridian/cmd/meridian/tests/link"
	"meridian/store/storetest/must"
)

// threeSites has the site of each node, so that a site's number is also that of its node and its host.
var threeSites = []link.Site{link.A, link.B, link.C}

// siteCalls are the calls to a product that has one node in each site. A caller uses the node in its own site.
type siteCalls interface {
	// encrypt returns errRevoked if the caller may not use the key.
	encrypt(ctx context.Context, at link.Site) error
	// write changes something that encrypt does not depend on.
	write(ctx context.Context, at link.Site) error
	// setRevoked revokes or restores the use of the key.
	setRevoked(ctx context.Context, at link.Site, revoked bool) error
	// settledLeader returns the leader's site. It fails while a node is not ready to take over.
	settledLeader(ctx context.Context) (link.Site, error)
}

var errRevoked = errors.New("the use of the key is revoked")

// siteCluster is one product in three sites, and its results.
type siteCluster struct {
	siteCalls
	name    string
	network *link.Network

	near, far                          series          // Encrypt in the sites A and C
	revokeNear, revokeFar, revokeInCut []time.Duration // from A, from C, and from A while C is cut off
	callStalls, writeStalls            []time.Duration // one for each loss of the leader's site
}

// The sizes of BenchmarkVaultSites.
const (
	sitesRound     = 400 * time.Millisecond
	writeInterval  = 50 * time.Millisecond
	maxFaultRounds = 3
	// sitesPatience limits each wait for a cluster.
	sitesPatience = 90 * time.Second
	// sitesCallTimeout limits one call.
	sitesCallTimeout = 10 * time.Second
)

// BenchmarkVaultSites compares Meridian with Vault on Raft storage, each with one node in three distant sites, and
// prints the table of docs/reference/vault.md. It needs vault in PATH. ".ci/checks/compare-vault --sites" runs it.
func BenchmarkVaultSites(b *testing.B) {
	// Meridian starts last, because Vault needs the time to promote its voters.
	vault := startVaultInSites(b, 0)
	tuned := startVaultInSites(b, 1)
	clusters := []*siteCluster{startMeridianInSites(b), vault, tuned}
	// inEach runs a step that mostly waits in all clusters at once.
	inEach := func(step func(c *siteCluster, ctx context.Context) error) {
		errs := make([]error, len(clusters))
		var group sync.WaitGroup
		for i, c := range clusters {
			group.Go(func() {
				if err := step(c, b.Context()); err != nil {
					errs[i] = fmt.Errorf("%s: %w", c.name, err)
				}
			})
		}
		group.Wait()
		must.OK(b, errors.Join(errs...))
	}
	row := func(title string, cell func(c *siteCluster) string) {
		cells := []string{title}
		for _, c := range clusters {
			cells = append(cells, cell(c))
		}
		fmt.Printf("| %s |\n", strings.Join(cells, " | "))
	}
	fmt.Println()
	row("measurement", func(c *siteCluster) string { return c.name })
	row("---", func(*siteCluster) string { return "---" })

	inEach((*siteCluster).settleInA)
	measureSiteCalls(b, clusters)
	row("Encrypt in A", func(c *siteCluster) string { return formatLatency(c.near) })
	row("Encrypt in C", func(c *siteCluster) string { return formatLatency(c.far) })

	inEach((*siteCluster).settleInA)
	for range *roundCount {
		inEach((*siteCluster).measureRevocations)
	}
	row("Revocation from A", func(c *siteCluster) string { return formatMedian(c.revokeNear) })
	row("Revocation from C", func(c *siteCluster) string { return formatMedian(c.revokeFar) })

	inEach((*siteCluster).settleInA)
	for range min(*roundCount, maxFaultRounds) {
		inEach((*siteCluster).measureRevocationInCut)
	}
	row("Revocation from A, just as C is cut off", func(c *siteCluster) string { return formatMedian(c.revokeInCut) })

	for range min(*roundCount, maxFaultRounds) {
		inEach((*siteCluster).measureLoss)
	}
	row("Stall of Encrypt when the leader's site is lost", func(c *siteCluster) string { return formatRange(c.callStalls) })
	row("Stall of writes when the leader's site is lost", func(c *siteCluster) string { return formatRange(c.writeStalls) })
	fmt.Printf("\n%s\n", sitesRatios(clusters[0], vault))
	b.ReportMetric(0, "ns/op")
}

// measureSiteCalls measures Encrypt in the sites A and C, while every cluster gets steady writes in A. Every call and
// every write must succeed.
func measureSiteCalls(b *testing.B, clusters []*siteCluster) {
	var loads []func() measured
	for _, c := range clusters {
		stop := callEvery(b.Context(), writeInterval, func(ctx context.Context) {
			if err := c.write(ctx, link.A); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
				b.Errorf("%s: a write failed: %v", c.name, err)
			}
		})
		defer stop()
		loads = append(loads, c.encryptRound(b, link.A), c.encryptRound(b, link.C))
	}
	results := alternate(loads...)
	for i, c := range clusters {
		c.near = results[2*i]
		c.far = results[2*i+1]
	}
}

// encryptRound returns a function that measures one round of a single caller, who pauses briefly after each call.
func (c *siteCluster) encryptRound(b *testing.B, at link.Site) func() measured {
	return func() measured {
		var took []time.Duration
		for round := time.Now(); time.Since(round) < sitesRound; time.Sleep(2 * time.Millisecond) {
			began := time.Now()
			if err := c.encrypt(b.Context(), at); err != nil {
				b.Fatalf("%s: Encrypt failed under steady writes: %v", c.name, err)
			}
			took = append(took, time.Since(began))
		}
		return measured{p50: medianTime(took)}
	}
}

func (c *siteCluster) measureRevocations(ctx context.Context) error {
	near, err := c.revoke(ctx, link.A, threeSites)
	if err != nil {
		return err
	}
	far, err := c.revoke(ctx, link.C, threeSites)
	c.revokeNear = append(c.revokeNear, near)
	c.revokeFar = append(c.revokeFar, far)
	return err
}

// measureRevocationInCut measures a revocation that starts just as site C is cut off, when that site's lease is fresh.
func (c *siteCluster) measureRevocationInCut(ctx context.Context) error {
	c.network.CutOff(int(link.C))
	took, err := c.revoke(ctx, link.A, []link.Site{link.A, link.B})
	c.network.Heal()
	if err != nil {
		return err
	}
	c.revokeInCut = append(c.revokeInCut, took)
	return c.settleInA(ctx)
}

// revoke returns how long a revocation takes. It checks that the given sites then reject the key, and restores it.
func (c *siteCluster) revoke(ctx context.Context, from link.Site, checked []link.Site) (time.Duration, error) {
	began := time.Now()
	if err := c.setRevoked(ctx, from, true); err != nil {
		return 0, fmt.Errorf("revoking: %w", err)
	}
	took := time.Since(began)
	for _, site := range checked {
		if err := c.encrypt(ctx, site); !errors.Is(err, errRevoked) {
			return 0, fmt.Errorf("after a revocation, Encrypt in site %v returned %v; want a rejection", site, err)
		}
	}
	if err := c.setRevoked(ctx, from, false); err != nil {
		return 0, fmt.Errorf("restoring: %w", err)
	}
	time.Sleep(rand.N(200 * time.Millisecond)) // The next revocation must not be in step with a timer of the product.
	return took, nil
}

// measureLoss cuts off the leader's site. It measures the time until a write succeeds, and the longest time in which one
// of the other sites completes no Encrypt.
func (c *siteCluster) measureLoss(ctx context.Context) error {
	lost, err := c.settle(ctx)
	if err != nil {
		return err
	}
	survivors := harness.Without(threeSites, lost)
	c.network.CutOff(int(lost))
	defer c.network.Heal()
	began := time.Now()
	var watches []*stallWatch
	for _, site := range survivors {
		watch := &stallWatch{last: began}
		defer callEvery(ctx, retryInterval, func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, retryTimeout)
			defer cancel()
			if c.encrypt(ctx, site) == nil {
				watch.served()
			}
		})()
		watches = append(watches, watch)
	}
	if err := awaitSuccess(ctx, func(ctx context.Context) error { return c.write(ctx, survivors[0]) }); err != nil {
		return fmt.Errorf("writing without the leader's site: %w", err)
	}
	c.writeStalls = append(c.writeStalls, time.Since(began))
	var longest time.Duration
	for i, site := range survivors {
		if err := awaitSuccess(ctx, func(ctx context.Context) error { return c.encrypt(ctx, site) }); err != nil {
			return fmt.Errorf("encrypting without the leader's site: %w", err)
		}
		longest = max(longest, watches[i].served())
	}
	c.callStalls = append(c.callStalls, longest)
	return nil
}

// settle waits until the cluster is healthy and every site serves, and returns the leader's site.
func (c *siteCluster) settle(ctx context.Context) (leader link.Site, err error) {
	const quiet = 2500 * time.Millisecond // longer than a lease
	var since time.Time
	for deadline := time.Now().Add(sitesPatience); time.Now().Before(deadline); time.Sleep(retryInterval) {
		leader, err = c.settledLeader(ctx)
		for _, site := range threeSites {
			err = errors.Join(err, c.encrypt(ctx, site))
		}
		switch {
		case err != nil:
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > quiet:
			return leader, nil
		}
	}
	return 0, errors.Join(fmt.Errorf("the cluster did not settle in %v", sitesPatience), err)
}

// settleInA is like settle, and fails if the leader has left site A.
func (c *siteCluster) settleInA(ctx context.Context) error {
	leader, err := c.settle(ctx)
	if err == nil && leader != link.A {
		return fmt.Errorf("the leader has moved to site %v; repeat the run on an idle machine", leader)
	}
	return err
}

func formatLatency(s series) string {
	return fmt.Sprintf("%.1f ms", median(s.values(latencyMicroseconds))/1e3)
}

func formatMedian(times []time.Duration) string {
	return fmt.Sprintf("%d ms", medianTime(times).Milliseconds())
}

func formatRange(times []time.Duration) string {
	return fmt.Sprintf("%.1f to %.1f s", slices.Min(times).Seconds(), slices.Max(times).Seconds())
}

// sitesRatios returns Meridian's ratios as a Markdown table.
func sitesRatios(meridian, vault *siteCluster) string {
	ratio := func(over, under series) float64 {
		return medianRatio(over.values(latencyMicroseconds), under.values(latencyMicroseconds))
	}
	trips := func(took []time.Duration, rtt time.Duration) float64 { return float64(medianTime(took)) / float64(rtt) }
	return fmt.Sprintf(`| ratio | measured |
| --- | --- |
| Meridian's Encrypt in C ÷ in A | %.2f |
| Vault's Encrypt in C ÷ Meridian's | %.0f |
| Meridian's revocation from A ÷ the round trip to C, its farthest site | %.2f |
| Meridian's revocation from C ÷ the round trip to B, its farthest site | %.2f |
`, ratio(meridian.far, meridian.near), ratio(vault.far, meridian.far),
		trips(meridian.revokeNear, link.AToC), trips(meridian.revokeFar, link.BToC))
}

func medianTime(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2]
}
