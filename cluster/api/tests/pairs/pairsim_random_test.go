package pairs_test

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

var pairSeeds = flag.Uint64("pair.seeds", 1, "the number of random schedules of each mix in the simulation of pairs")

// pairMix selects the kinds of events in a random run of the simulation. Every run has writes and network faults.
type pairMix struct {
	name                         string
	takeovers, restores, unpairs bool
	erasures                     bool // deletions, undeletes and expiries are frequent
	third                        bool // a third region has replicas
	handovers                    bool
	backlogs                     bool // changes of one user's permissions pile up during partitions
	// rejections makes one region reject its partner's changes to one object, until the pair is repaired at the end of
	// the run.
	rejections bool
}

var pairMixes = []pairMix{
	{name: "network", backlogs: true},
	{name: "rejections", backlogs: true, rejections: true},
	{name: "takeovers", takeovers: true},
	{name: "restores", takeovers: true, restores: true},
	{name: "unpairs", takeovers: true, unpairs: true},
	{name: "erasures", takeovers: true, erasures: true},
	{name: "third", takeovers: true, third: true},
	{name: "all", takeovers: true, restores: true, unpairs: true, erasures: true},
	{name: "handovers", handovers: true},
	{name: "handovers-erasures", handovers: true, erasures: true},
	{name: "handovers-third", handovers: true, takeovers: true, third: true},
	{name: "handovers-all", handovers: true, takeovers: true, restores: true, unpairs: true, erasures: true},
}

// TestRandomPairSchedules runs 200 random writes and faults on two paired regions, for each seed and each entry of
// pairMixes. It checks the invariants throughout. It then repairs the pair as an operator would, and requires that it
// becomes ready. To repeat one run, pass -run TestRandomPairSchedules/MIX/SEED$ and a value of -pair.seeds above SEED.
func TestRandomPairSchedules(t *testing.T) {
	for seed := range *pairSeeds {
		for _, mix := range pairMixes {
			t.Run(fmt.Sprint(mix.name, "/", seed), func(t *testing.T) {
				// Seed crypto/rand too, so that the generated ids are repeatable. No other test can do this, because
				// replacing crypto/rand.Reader races with the goroutines that close TLS connections.
				cryptotest.SetGlobalRandom(t, seed)
				maxChanges := []int{1, 0, 2}[seed%3]
				run := &pairRun{pairWorld: newPairWorld(t, seed, maxChanges), mix: mix}
				run.start()
				for range 200 {
					run.step()
				}
				run.heal()
			})
		}
	}
}

type pairRun struct {
	*pairWorld
	mix     pairMix
	backups map[*simRegion][]simBackup
	command []func() bool // the remaining steps of "meridian rejoin"
	// handovers has the remaining steps of each running "meridian handover", which moves the ownership of keys and users to
	// the partner region. The map's key is the region that gives up the ownership.
	handovers map[*simRegion][]func() bool
}

func pickFrom[T any](w *pairWorld, from ...T) T { return from[w.rng.IntN(len(from))] }

func subsetOf[T any](w *pairWorld, from []T, share float64) []T {
	return slices.DeleteFunc(slices.Clone(from), func(T) bool { return w.rng.Float64() >= share })
}

// choice is an event that a random run can pick next. Its weight is relative to those of the other choices.
type choice struct {
	weight int
	do     func()
}

func weightIf(isPossible bool, weight int) int {
	if isPossible {
		return weight
	}
	return 0
}

func (w *pairWorld) doOneOf(choices []choice) {
	total := 0
	for _, c := range choices {
		total += c.weight
	}
	n := w.rng.IntN(total)
	for _, c := range choices {
		n -= c.weight
		if n < 0 {
			c.do()
			return
		}
	}
}

func (run *pairRun) start() {
	w := run.pairWorld
	w.b.Clock.Advance(pickFrom(w, 0, 10*time.Second, -10*time.Second))
	run.handovers = map[*simRegion][]func() bool{}
	run.backups = map[*simRegion][]simBackup{}
	for _, r := range w.regions() {
		r.encrypt(r.createKey(false))
		r.createUser(w.keys...)
		run.backups[r] = append(run.backups[r], r.backUp())
	}
	if run.mix.third {
		w.addThirdRegion()
	}
	if run.mix.erasures {
		w.a.encrypt(w.a.createKey(true))
	}
	w.pair()
	if w.rng.IntN(4) > 0 {
		w.requireReady()
	}
	if run.mix.rejections {
		run.startRejection()
	}
	w.loss = pickFrom(w, 0, 0.05, 0.2)
	w.meanwhile = func() {
		if w.rng.IntN(20) == 0 {
			w.logf("meanwhile:")
			run.operate()
		}
	}
}

// step causes one fault, runs one step of a leader's background work, or makes one write.
func (run *pairRun) step() {
	w := run.pairWorld
	r := pickFrom(w, w.a, w.b)
	isPaired := r.pairRecord().Exists()
	w.advance(time.Duration(w.rng.ExpFloat64() * float64(time.Second)))
	w.doOneOf([]choice{
		{160, run.operate},
		{100, func() {
			w.logf("the leader of %s works", r.ID)
			for r.stepPair() && w.rng.IntN(4) > 0 {
			}
		}},
		{20, r.stepKeys},
		{30, func() { w.undisturbed(func() { r.status() }) }},
		{weightIf(!w.isCut, 3), w.settle},
		{weightIf(!w.isCut, 8), func() { w.setCut(true) }},
		{weightIf(w.isCut, 25), func() { w.setCut(false) }},
		{weightIf(len(w.sent) > 0, 20), run.replay},
		{weightIf(run.mix.third, 10), func() { w.isThirdCut = w.rng.IntN(3) == 0 }},
		{weightIf(run.mix.third && r.pairRecord().GetState() == storepb.Pair_SURVIVOR, 15), r.takeOver},
		{weightIf(run.mix.backlogs && !w.isCut && len(w.keys) < 7, 15), func() { run.pileUpPermissions(r) }},
		{6, r.elect},
		{3, func() { r.restart(api.Limits{}) }},
		{3 + weightIf(run.mix.erasures, 25), func() { w.skip(pickFrom(w, 2*simDay, 8*simDay, 8*simDay)) }},
		{weightIf(run.mix.takeovers && isPaired, 3), func() { r.changePair(protocol.ActionTakeOverRegion) }},
		{weightIf(run.mix.takeovers && run.command == nil, 8), run.startRejoin},
		{weightIf(run.command != nil, 80), run.continueRejoin},
		{weightIf(run.mix.handovers && !w.isHandingOver(), 50), func() { run.continueHandover(r) }},
		{weightIf(len(run.handovers[r]) > 0, 200), func() { run.continueHandover(r) }},
		{weightIf(w.isHandingOver(), 8), func() { run.continueHandover(r) }},
		{weightIf(w.isHandingOver(), 6), func() { r.cancelHandover() }},
		{weightIf(run.mix.unpairs && isPaired, 2), func() { r.changePair(protocol.ActionUnpairRegion) }},
		{weightIf(run.mix.restores, 10), func() { run.backups[r] = append(run.backups[r], r.backUp()) }},
		{weightIf(run.mix.restores, 3), func() { r.restore(pickFrom(w, run.backups[r]...), w.rng.IntN(4) > 0) }},
		{weightIf(run.mix.restores, 1), func() {
			r.reinstall()
			run.backups[r] = []simBackup{r.backUp()}
		}},
	})
}

// pileUpPermissions partitions the two regions, and changes a user's Allow and Deny policies several times. The order
// in which those changes later reach the partner then matters. Single random changes seldom create that situation.
func (run *pairRun) pileUpPermissions(r *simRegion) {
	w := run.pairWorld
	u := pickFrom(w, w.users...)
	if !r.isHomeOfUser(u) {
		r = r.other()
	}
	r.createKey(false) // The user has never had access to this key.
	w.setCut(true)
	r.setDenied(u, w.keys...)
	for range 3 {
		change := pickFrom(w, r.setAllowed, r.setDenied)
		change(u, w.keys...)
	}
}

func (w *pairWorld) setCut(isCut bool) {
	w.logf("the link is cut: %t", isCut)
	w.isCut = isCut
}

// undisturbed runs the given function without the concurrent writes that the simulation otherwise injects.
func (w *pairWorld) undisturbed(f func()) {
	meanwhile := w.meanwhile
	w.meanwhile = nil
	f()
	w.meanwhile = meanwhile
}

// replay delivers one of the recent requests late, or again.
func (run *pairRun) replay() {
	m := pickFrom(run.pairWorld, run.sent[max(0, len(run.sent)-30):]...)
	run.logf("an earlier request of %s arrives", m.from.ID)
	_, _ = run.deliver(m) // The sender is no longer waiting for the response.
	run.checkInvariants()
}

// survivors returns the regions from which "meridian rejoin" can rebuild the pair right away. It leaves out a region in
// which the operator would first have to declare the other region lost (a takeover).
func (w *pairWorld) survivors() []*simRegion {
	rank := func(r *simRegion) int {
		switch p := r.pairRecord(); {
		case p.HasTakenOver():
			return 4
		case p.Exists() && !p.IsSuspended():
			return 3
		case p.Exists():
			return 2
		case p != nil:
			return 1
		}
		return 0
	}
	return slices.DeleteFunc(w.regions(), func(r *simRegion) bool { return rank(r) == 0 || rank(r) < rank(r.other()) })
}

func (w *pairWorld) areConnected() bool {
	isConnected := true
	w.undisturbed(func() { isConnected = w.a.status().IsConnected() && w.b.status().IsConnected() })
	return isConnected
}

func (run *pairRun) startRejoin() {
	if survivors := run.survivors(); len(survivors) > 0 && !run.areConnected() {
		run.command = pickFrom(run.pairWorld, survivors...).rejoinSteps(run.rng.IntN(4) == 0)
	}
}

// continueRejoin runs the next step of "meridian rejoin". One time in 15, the command is killed after that step.
func (run *pairRun) continueRejoin() {
	continues := run.command[0]()
	run.command = run.command[1:]
	if !continues || len(run.command) == 0 || run.rng.IntN(15) == 0 {
		run.command = nil
	}
}

var simAliases = []string{"alias/one", "alias/two"}

// operate makes one random write. It usually sends the write to the region that owns the key or user, and sometimes to
// the other region.
func (run *pairRun) operate() {
	w := run.pairWorld
	r := pickFrom(w, w.a, w.b)
	k := pickFrom(w, w.keys...)
	accessKey := pickFrom(w, w.accessKeys...)
	u := accessKey.user
	home := func(isHome bool) *simRegion {
		if isHome || w.rng.IntN(8) == 0 {
			return r
		}
		return r.other()
	}
	keyHome := home(r.isHomeOfKey(k))
	userHome := home(r.isHomeOfUser(u))
	key := params{"KeyId": k.id}
	alias := apitest.With(key, "AliasName", pickFrom(w, simAliases...))
	text := fmt.Sprint("text", len(w.events))
	erasing := weightIf(run.mix.erasures, 30)
	w.doOneOf([]choice{
		{weightIf(len(w.keys) < 5, 6), func() { r.createKey(w.rng.IntN(4) == 0) }},
		{12, func() { r.encrypt(k) }},
		{weightIf(!k.isImported, 8), func() { keyHome.rotate(k) }},
		{5, func() { r.disableKey(k) }},
		{12, func() { keyHome.enableKey(k) }},
		{2 + erasing, func() { keyHome.deleteKey(k) }},
		{1 + erasing/10, func() { r.deleteCopy(k) }},
		{6, func() { keyHome.cancelDeletion(k) }},
		{2, func() { keyHome.protectKey(k, w.rng.IntN(3) == 0) }},
		{weightIf(r.findKey(k) == nil, 6+3*erasing), func() { r.undeleteKey(k) }},
		{weightIf(k.isImported, 6), func() { keyHome.deleteMaterial(k) }},
		{weightIf(k.isImported, 4+erasing), func() { keyHome.importFor(k, pickFrom(w, 5*simDay, 31*simDay)) }},
		{weightIf(k.isImported, 12), func() { keyHome.importMaterial(k) }},
		{weightIf(run.mix.third && !k.isImported, 6), func() { keyHome.addReplica(k) }},
		{weightIf(run.mix.third && !k.isImported, 6), func() { keyHome.addReplica(k, "WithoutPartner", "true") }},
		{weightIf(keyHome.listsThird(k), 4), func() { keyHome.revokeKey(k, "DisableKey", "Scope", "all") }},
		{1, func() { r.disableCopy(k) }},
		{4, func() { r.enableCopy(k) }},
		{6, func() { keyHome.setKeyPolicy(k, subsetOf(w, w.users, 0.3)...) }},
		{2 + weightIf(run.mix.handovers, 12), func() { keyHome.setDescription(k, text) }},
		{weightIf(run.mix.handovers, 4), func() { userHome.borrowPolicy(u, pickFrom(w, w.users...)) }},
		{2, func() {
			keyHome.write("TagResource", apitest.With(key, "Tags", `[{"TagKey":"k","TagValue":"`+text+`"}]`))
		}},
		{2, func() { keyHome.write("CreateAlias", alias) }},
		{2, func() { keyHome.write("UpdateAlias", alias) }},
		{2, func() { r.write("DeleteAlias", apitest.With(alias, "KeyId", "-")) }},

		{weightIf(len(w.users) < 4, 3), func() { r.createUser(subsetOf(w, w.keys, 0.7)...) }},
		{weightIf(len(w.accessKeys) < 6, 2), func() { userHome.createAccessKey(u) }},
		{3, func() { r.disableUser(u) }},
		{10, func() { userHome.enableUser(u) }},
		{weightIf(w.rng.IntN(2) == 0, 1), func() { userHome.deleteUser(u) }},
		{3, func() { r.disableAccessKey(accessKey) }},
		{8, func() { userHome.enableAccessKey(accessKey) }},
		{1, func() { userHome.deleteAccessKey(accessKey) }},
		{10, func() { userHome.setAllowed(u, subsetOf(w, w.keys, 0.7)...) }},
		{8, func() { userHome.setDenied(u, subsetOf(w, w.keys, 0.3)...) }},
		{5, func() { userHome.attachAllow(u, w.rng.IntN(4) > 0) }},
		{5, func() { userHome.attachDeny(u, w.rng.IntN(2) > 0) }},
	})
}

// heal ends the faults, and repairs the pair as an operator would. Every remaining ciphertext must then decrypt in both
// regions.
func (run *pairRun) heal() {
	w := run.pairWorld
	w.setCut(false)
	w.isThirdCut = false
	w.loss = 0
	w.meanwhile = nil
	w.settle()
	if run.mix.rejections {
		w.requireOtherChangesArrived()
		w.rejection = nil
		w.settle()
	}
	w.endHandover()
	switch survivors := w.survivors(); {
	case w.areConnected():
	case len(survivors) > 0:
		survivor := pickFrom(w, survivors...)
		survivor.rejoinAccepting(survivor.findsLostKeys())
	default:
		w.link()
		w.pair()
	}
	for range 2 { // Fixing one problem of a key can reveal a second.
		w.settle()
		w.redirectThirdRegion()
		for _, r := range w.regions() {
			r.followAdvice()
		}
	}
	w.requireReady()
	for _, k := range w.keys {
		w.requireDecrypts(k)
		w.requireReplicaCovered(k)
	}
	w.advance(store.UndeleteWindow)
	// A region that was restored from a backup keeps deleted keys for seven days instead of three. Its partner does not
	// purge them any earlier, so wait four more days.
	if run.mix.restores {
		w.advance(4 * simDay)
	}
	w.requirePurged()
}

// followAdvice runs the commands that the region's status recommends for its problems.
func (r *simRegion) followAdvice() {
	w := r.w
	for _, problem := range r.status().MissingHere.Examples {
		w.logf("%s: %s: %s", r.ID, problem.PairObject, problem.Text)
		i := slices.IndexFunc(w.keys, func(k *simKey) bool { return k.id == problem.Name })
		advises := func(text string) bool { return i >= 0 && strings.Contains(problem.Text, text) }
		switch {
		case advises("delete the alias"):
			for _, alias := range simAliases {
				r.write("DeleteAlias", params{"AliasName": alias})
			}
		case advises("meridian key enable"):
			r.enableCopy(w.keys[i])
		case advises("meridian key undelete"):
			r.undeleteCopy(w.keys[i])
			r.enableCopy(w.keys[i])
		case advises("to merge them"):
			r.other().rejoin()
			w.settle()
		case advises("delete this one"):
			w.keys[i].isDeleted = r.other().findKey(w.keys[i]) == nil
			// The status advises to re-encrypt the key's data before deleting the key. So the key must still decrypt in
			// the other region, where it is about to be deleted.
			w.requireDecryptsIn(w.keys[i], r.other())
			r.other().protectKey(w.keys[i], false)
			r.other().deleteKey(w.keys[i])
			w.settle()
			w.skipDays()
		}
	}
}

// requireReady lets the leaders work for a simulated minute, and requires that both regions then report that the pair
// is ready. Fetching that status has checks of its own: the regions must agree on every key and on the outcome of every
// call, and the key version of every ciphertext that the test has saved must still exist.
func (w *pairWorld) requireReady() {
	w.t.Helper()
	w.settle()
	for _, r := range w.regions() {
		if status := r.status(); !status.IsReady() {
			w.violate(isStuck, "%s reports %+v", r.ID, status)
		}
	}
}

// requireDecrypts makes a key usable again: it cancels a deletion, imports missing material, and enables the key. Both
// regions must then decrypt all of the key's recorded ciphertexts.
func (w *pairWorld) requireDecrypts(k *simKey) { w.requireDecryptsIn(k, w.regions()...) }

func (w *pairWorld) requireDecryptsIn(k *simKey, regions ...*simRegion) {
	if k.isDeleted || len(k.ciphertexts) == 0 {
		return
	}
	home := w.homeOf(k)
	if home.findKey(k) == nil {
		w.violate(ciphertextLost, "no region is the home of %s", k.id)
	}
	if home.findKey(k).State == store.PendingDeletion {
		home.cancelDeletion(k)
	}
	if home.findKey(k).StateAt(home.Now()) == store.PendingImport {
		home.importMaterial(k)
	}
	home.enableKey(k)
	for _, r := range regions {
		if k.deletedIn[r] {
			r.undeleteCopy(k)
		}
		r.enableCopy(k)
		for _, c := range k.ciphertexts {
			reply := r.Call(w.t, "Decrypt", params{"CiphertextBlob": c.blob})
			if reply.Text("Plaintext") != apitest.B64("text") {
				w.violate(ciphertextLost, "%s responds %s for the version %s of %s", r.ID, reply.Raw, c.version, k.id)
			}
		}
	}
}
