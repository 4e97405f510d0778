package pairs_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/backup"
	"meridian/cluster/node/nodeerr"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// pairWorld is two regions with the network between them.
type pairWorld struct {
	pairModel
	t      *testing.T
	rng    *rand.Rand
	a, b   *simRegion
	third  *simRegion // a third region, with replicas of some keys; nil in most tests
	events []string

	maxChanges int     // the limit of changes in one replication request; 0 for the product's limit
	loss       float64 // the probability of losing a request, and also of losing a response
	isCut      bool
	isThirdCut bool
	rejection  *simRejection // makes one region reject replicated changes; nil while both accept all
	sent       []simMessage  // past requests, which the network may deliver again
	// meanwhile is an optional hook. It runs before and after the delivery of each request between the regions.
	meanwhile func()
	isNested  bool // true while the hook above is running
}

// simRegion is a region with three nodes on one store. The embedded harness is the leader.
type simRegion struct {
	*apitest.Harness
	w        *pairWorld
	follower *apitest.Harness
	// spare is the third node. It serves the writes that a test makes during a request to the partner region (see
	// pairWorld.meanwhile), because the node that sent that request is still waiting for the response.
	spare      *apitest.Harness
	pairSyncer *replicate.PairSyncer
	keySyncer  *replicate.Syncer
	lists      backup.Dir
	regionModel
}

// simMessage is a replication request on the simulated network. In place of a signature, it carries the sender's
// secret.
type simMessage struct {
	from    *simRegion
	secret  crypto.Secret
	request []byte
	known   map[*revocation]bool // the revocations that the sender knew of when it sent the request
}

// quickPairTests lists the simulation's tests that always run, even when slow tests are skipped. Together they cover
// the loss and the return of a region, a planned handover between regions, the purge of a key, and unpairing.
var quickPairTests = []string{
	"TestBothRegionsServeAtEveryStepOfAHandover",
	"TestConnectionsFollowAHandover",
	"TestFailbackWaitsForThePartnersRevocations",
	"TestFollowerPurgesOnlyAfterItsHome",
	"TestLostRegionObeysTheSurvivorAtFirstContact",
	"TestOnlyRevocationsAreAcceptedOutsideTheHome",
	"TestRegionRejoinsWithItsDataFromBackupOrEmpty",
	"TestRejectedChangeStaysPendingAndIsRetried",
	"TestStartedRegionWaitsForThePartnersChanges",
	"TestUnpairLeavesEachRegionItsCopies",
}

// newPairWorld returns two simulated regions with different accounts. They share a secret for replication, but are not
// yet paired. The seed drives the random choices. maxChanges limits the changes in one replication request; 0 means the
// product's limit. If the test fails, the simulation's events are printed.
func newPairWorld(t *testing.T, seed uint64, maxChanges int) *pairWorld {
	tier.SlowExcept(t, quickPairTests...)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	w := &pairWorld{t: t, rng: rand.New(rand.NewPCG(seed, 0)), maxChanges: maxChanges, pairModel: newPairModel()}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("events:\n%s", strings.Join(w.events, "\n"))
		}
	})
	w.a = w.newRegion(apitest.RegionA, apitest.Account)
	w.b = w.newRegion(apitest.RegionB, "6543210987654321")
	w.link()
	return w
}

// newPairedWorld is like newPairWorld, but also pairs the regions and lets them get in sync. maxChanges limits the
// changes in one replication request; 0 means the product's limit.
func newPairedWorld(t *testing.T, maxChanges int) *pairWorld {
	w := newPairWorld(t, 1, maxChanges)
	w.pair()
	w.requireReady()
	return w
}

func (w *pairWorld) newRegion(id, account string) *simRegion {
	r := &simRegion{Harness: apitest.NewHarnessOf(w.t, api.Limits{}, id, account), w: w, regionModel: newRegionModel()}
	r.install(r.Region)
	return r
}

func (w *pairWorld) logf(format string, args ...any) {
	w.events = append(w.events, fmt.Sprintf(format, args...))
}

func (w *pairWorld) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *pairWorld) regions() []*simRegion { return []*simRegion{w.a, w.b} }

func (r *simRegion) other() *simRegion {
	if r == r.w.a {
		return r.w.b
	}
	return r.w.a
}

func (w *pairWorld) advance(d time.Duration) {
	w.a.Clock.Advance(d)
	w.b.Clock.Advance(d)
	if w.third != nil {
		w.third.Clock.Advance(d)
	}
}

// install gives the region a new, just initialized state, and starts it.
func (r *simRegion) install(state *apitest.Region) {
	r.Region = state
	r.lists = backup.Dir(memdir.New(r.w.t))
	r.restart(api.Limits{})
	r.OK(r.w.t, "RotateTransportKey", nil)
}

// restart replaces all the region's nodes, which clears what they remember about the partner region.
func (r *simRegion) restart(limits api.Limits) {
	start := func() *apitest.Harness {
		node := *r.Harness
		node.Server, node.Identity = node.NewServer(r.w.t, limits, func(cfg *api.Config) {
			cfg.Audit = nil
			cfg.AdjustReplication = func(service *replicate.Config) {
				service.Transport = r
				service.Sequential = true
				service.MaxPairChanges = r.w.maxChanges
			}
		})
		return &node
	}
	r.Harness = start()
	r.follower = start()
	r.spare = start()
	r.elect()
}

// elect simulates an election within the region: the leader and the follower swap roles.
func (r *simRegion) elect() {
	r.Harness, r.follower = r.follower, r.Harness
	r.pairSyncer = r.Server.Parts().Replication.NewPairSyncer()
	r.keySyncer = r.Server.Parts().Replication.NewSyncer()
}

// read calls f with a view of the region's store, and returns its result.
func read[T any](r *simRegion, f func(*store.View) (T, error)) T {
	r.w.t.Helper()
	value, err := store.FromView(r.Store, f)
	r.w.must(err)
	return value
}

func (r *simRegion) pairRecord() *storepb.Pair { return read(r, (*store.View).Pair) }

// Send implements replicate.Transport.
func (r *simRegion) Send(
	_ context.Context, peer *storepb.TrustedRegion, secret crypto.Secret, request []byte,
) (replicate.Reply, error) {
	w := r.w
	if r == w.third || peer.Id == apitest.RegionC {
		return r.sendOutsidePair(peer.Id, secret, request)
	}
	if w.isCut {
		return replicate.Reply{}, errors.New("connection refused")
	}
	m := simMessage{r, bytes.Clone(secret), request, maps.Clone(r.known)}
	w.sent = append(w.sent, m)
	if w.rng.Float64() < w.loss {
		w.logf("  a request of %s is lost", r.ID)
		return replicate.Reply{}, errors.New("connection reset")
	}
	w.runMeanwhile()
	reply, err := w.deliver(m)
	w.runMeanwhile()
	if w.rng.Float64() < w.loss {
		w.logf("  the response to %s is lost", r.ID)
		return replicate.Reply{}, context.DeadlineExceeded
	}
	return reply, err
}

func (w *pairWorld) runMeanwhile() {
	if w.meanwhile == nil || w.isNested {
		return
	}
	w.observe()
	w.isNested = true
	w.meanwhile()
	w.isNested = false
}

// deliver authenticates a replication request, and passes it to the sender's partner. Unlike the API, it does not
// reject replays.
func (w *pairWorld) deliver(m simMessage) (replicate.Reply, error) {
	to := m.from.other()
	service := to.follower.Server.Parts().Replication
	secret, _, err := service.Secret(w.t.Context(), m.from.ID)
	if err != nil || !bytes.Equal(secret, m.secret) {
		return replicate.Reply{}, &replicate.RejectedError{Text: to.ID + " does not accept the link"}
	}
	request, err := replicate.DecodeRequest(m.request, m.from.ID)
	w.must(err)
	if w.rejection.appliesTo(to, request) {
		w.logf("  %s rejects a request with %d changes", to.ID, len(request.Pair.Changes))
		return replicate.Reply{}, &replicate.RejectedError{Text: to.ID + " responds: " + simRejectionText}
	}
	if changes := request.Pair.GetChanges(); len(changes)+len(request.Keys) > 0 {
		w.logf("  %s receives %d changes and %d shares", to.ID, len(changes), len(request.Keys))
		to.learn(m.known)
	}
	checkRejoin := to.watchRejoin()
	reply, err := service.Receive(w.t.Context(), m.from.ID, secret, m.request, to.Propose)
	checkRejoin()
	to.forgetLocalCopies()
	if err != nil && !errors.As(err, new(*replicate.RejectedError)) && !errors.As(err, new(*nodeerr.UnavailableError)) {
		w.t.Errorf("%s fails to serve a request of its partner: %v", to.ID, err)
	}
	w.observe()
	return reply, err
}

// stepPair runs one step of the leader's replication to the partner, and reports whether more work is due immediately.
func (r *simRegion) stepPair() bool {
	pause, err := r.pairSyncer.Step(r.w.t.Context())
	r.w.must(err)
	r.w.checkInvariants()
	return pause == 0
}

// stepKeys runs one step of the leader's background work for keys with replicas, such as finishing rotations.
func (r *simRegion) stepKeys() {
	_, err := r.keySyncer.Step(r.w.t.Context())
	r.w.must(err)
	r.w.checkInvariants()
}

// settle lets both leaders work for a simulated minute.
func (w *pairWorld) settle() {
	w.logf("the leaders work for a minute")
	for range time.Minute / replicate.CheckInterval {
		w.advance(replicate.CheckInterval)
		for _, r := range w.regions() {
			const maxSteps = 1000
			for steps := 0; r.stepPair(); steps++ {
				if steps == maxSteps {
					w.violate(isStuck, "the leader of %s never pauses", r.ID)
				}
			}
			r.stepKeys()
		}
	}
}

// simBackup is a backup of a region: a copy of its state, with its keyring and its directory of revocation lists.
type simBackup struct {
	state   []byte
	keyring *crypto.Keyring
	lists   backup.Dir
}

func (r *simRegion) backUp() simBackup {
	r.w.logf("%s is backed up at index %d", r.ID, r.Index)
	v, err := r.Store.Snapshot()
	r.w.must(err)
	defer v.Close()
	var state bytes.Buffer
	r.w.must(v.Persist(&state))
	return simBackup{state.Bytes(), r.Keyring, r.lists}
}

// writeList writes the revocation list: a file of disables and deletions, which a restore applies on top of a backup.
func (r *simRegion) writeList() {
	list := read(r, func(v *store.View) (*backup.RevocationList, error) { return backup.NewRevocationList(v, r.Now()) })
	r.w.must(r.lists.PutList(list, "node", r.Region))
}

// restore replaces the region's state with a backup, as "meridian restore" does. If usesList is set, it also applies
// the revocation list (the disables and deletions since the backup). The backup must not predate a call of reinstall.
func (r *simRegion) restore(from simBackup, usesList bool) {
	w := r.w
	r.writeList()
	w.advance(time.Second)
	state, err := store.Open(store.Config{Path: filepath.Join(memdir.New(w.t), "state.db")})
	w.must(err)
	w.t.Cleanup(func() { w.must(state.Close()) })
	w.must(state.Restore(bytes.NewReader(from.state)))
	index := r.Index + 1
	r.Region = &apitest.Region{ID: r.ID, Account: r.Account, Store: state, Keyring: r.Keyring, Now: r.Now, Index: index}
	r.Region.Settled = index
	origin := read(r, func(v *store.View) (backup.Origin, error) { return backup.OriginOf(v, r.Now()), nil })
	w.logf("%s is restored to index %d; list: %t", r.ID, origin.Index, usesList)
	var later backup.Revocations
	if usesList {
		file, err := backup.ReadRevocationFile(r.lists.ListPath(r.ID))
		w.must(err)
		later, err = file.RevocationsSince(origin, r.Region)
		w.must(err)
	}
	r.forgetRevocationsOfAbsent()
	changes := read(r, func(v *store.View) (backup.Changes, error) { return backup.ChangesOf(v, &later) })
	w.must(state.ForceNewCluster(&store.NewClusterConfig{
		DataEpoch:   apitest.RandomID(),
		Index:       index,
		Term:        1,
		At:          r.Now(),
		Roster:      new(storepb.Roster),
		Withdrawals: later.Keys(),
		Cancelled:   changes.Cancelled,
		Lockouts:    changes.Lockouts,
		Pair:        later.Pair,
		Trusts:      later.Trusts,
	}))
	r.restart(api.Limits{})
	r.noteLoss(usesList)
}

// reinstall replaces the region by an empty one of the same name.
func (r *simRegion) reinstall() {
	r.w.logf("%s is installed again", r.ID)
	r.install(apitest.NewRegionOf(r.w.t, r.Now, store.FeatureLevel, r.ID, r.Account))
	r.noteLoss(false)
}

// link gives the regions a new shared secret for their replication requests, as "meridian pair" and "meridian rejoin"
// do.
func (w *pairWorld) link() {
	w.linkRegions(w.a, w.b)
	if w.third != nil {
		w.linkRegions(w.a, w.third)
		w.linkRegions(w.b, w.third)
	}
}

func (w *pairWorld) linkRegions(a, b *simRegion) {
	w.logf("%s and %s are linked", a.ID, b.ID)
	describe := func(r *simRegion) params {
		key := r.OK(w.t, "GetTransportKey", nil)
		return params{
			"Region":              r.ID,
			"PublicKey":           key.Text("PublicKey"),
			"TransportKeyVersion": fmt.Sprint(key.Body["TransportKeyVersion"]),
			"Fingerprint":         fmt.Sprintf("sha256:%x", sha256.Sum256(apitest.Unb64(w.t, key.Text("PublicKey")))),
			"Endpoints":           "https://" + r.ID + ".invalid",
		}
	}
	trust := func(r, other *simRegion) {
		if store.FindTrustedRegion(read(r, (*store.View).TrustedRegions), other.ID) == nil {
			r.OK(w.t, "TrustRegion", describe(other))
		}
	}
	trust(a, b)
	trust(b, a)
	invitation := a.OK(w.t, "LinkRegion", describe(b)).Text("Invitation")
	b.OK(w.t, "LinkRegion", apitest.With(describe(a), "Invitation", invitation))
}

// nextGeneration returns the next value of a counter that both regions store (the pair's generation). Each pairing or
// rejoin raises it, and this chooses the value as "meridian pair" or "meridian rejoin" would.
func (w *pairWorld) nextGeneration() string {
	latest := max(w.a.pairRecord().GetGeneration(), w.b.pairRecord().GetGeneration())
	return fmt.Sprint(max(w.a.Now().UnixMilli(), latest+1))
}

// changePair calls an action that changes the relation of the two regions, such as PairRegion or RejoinRegion.
func (r *simRegion) changePair(action string, more ...string) apitest.Reply {
	p := params{"Region": r.other().ID}
	if action == protocol.ActionPairRegion || action == protocol.ActionRejoinRegion {
		p["Account"] = r.other().Account
	}
	r.w.noteSplit()
	return r.write(action, apitest.With(p, more...))
}

func (w *pairWorld) pair() {
	generation := w.nextGeneration()
	for _, r := range w.regions() {
		w.succeeds(r.changePair(protocol.ActionPairRegion, "Generation", generation))
	}
}

// takeOver simulates "meridian takeover": this region declares its partner lost, and becomes the region that may change
// all paired keys, users and policies.
func (r *simRegion) takeOver() {
	r.w.succeeds(r.changePair(protocol.ActionTakeOverRegion))
	for r.pairRecord().ConvertFrom != nil {
		r.stepPair()
	}
	r.promoteKeysWithThirdRegion()
}

// rejoinSteps returns the steps of "meridian rejoin", which merges the returning partner with region r, the one that
// kept running. A step returns false if the command would stop there.
func (r *simRegion) rejoinSteps(acceptsLostKeys bool) []func() bool {
	w := r.w
	var generation string
	rejoin := func(r *simRegion, more ...string) bool {
		return r.changePair(protocol.ActionRejoinRegion, append(more, "Generation", generation)...).Code == ""
	}
	return []func() bool{
		func() bool { return r.pairRecord() != nil && (acceptsLostKeys || !r.findsLostKeys()) },
		func() bool {
			w.link()
			return true
		},
		func() bool {
			if r.pairRecord() != nil {
				r.takeOver()
			}
			return true
		},
		func() bool {
			generation = w.nextGeneration()
			w.acceptsLostKeys = acceptsLostKeys
			for _, k := range w.keys {
				k.isMaterialChanged = false
			}
			return rejoin(r, "Role", protocol.RoleSurvivor, "KeepKeys", fmt.Sprint(!acceptsLostKeys))
		},
		func() bool { return rejoin(r.other(), "Role", protocol.RoleReturning) },
	}
}

// rejoin simulates "meridian rejoin". Region r first takes control of all keys, users and policies of the pair, and its
// partner then returns to the pair. Unlike the command, it does not wait for the regions to merge their data.
func (r *simRegion) rejoin() { r.rejoinAccepting(false) }

// rejoinAccepting is like the method rejoin, with a value for the flag --accept-lost-keys.
func (r *simRegion) rejoinAccepting(lostKeys bool) {
	for _, step := range r.rejoinSteps(lostKeys) {
		if !step() {
			r.w.violate(isStuck, "the rejoin in %s fails", r.ID)
		}
	}
}

func (w *pairWorld) succeeds(r apitest.Reply) {
	w.t.Helper()
	if r.Code != "" {
		w.t.Fatalf("got %s, want success", r.Raw)
	}
}
