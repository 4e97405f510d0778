package replicate

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// The failure messages for the invariants that the simulation checks.
const (
	ciphertextLost   = "a ciphertext does not open"
	disabledServes   = "a disabled key serves"
	revokedReturns   = "a revoked key serves in a region that has returned"
	removedGetsKey   = "a removed region has a new version"
	stateGoesBack    = "a key goes back"
	regionsDisagree  = "the regions have not converged"
	transferNoRecord = "a transfer was not audited"
)

// trackedKey holds the guarantees that successful operations have given for one key, such as "region b can decrypt with
// this version". The simulation checks them after every command. The world's mutex guards the struct.
//
// The simulation assumes the worst case: a node encrypts or signs with every version as soon as it may. A node can
// decrypt a ciphertext if it has the same material for the ciphertext's version.
//
// The checks allow the exceptions that docs/design/consistency.md lists under "Multi-region keys".
type trackedKey struct {
	id   crypto.KeyID
	name string
	kind keyKind

	// group gives each region a number. Regions with the same nonzero number must be able to decrypt each other's
	// ciphertexts. A region that is successfully added as a replica gets the number of the key's primary region. It
	// gets a new number of its own when it is removed, is restored from a backup, or starts to replicate from a primary
	// region with a different number.
	group       map[string]int
	groups      int
	mustDecrypt map[string]map[crypto.VersionID]string // by region: the versions that it must have, with their material
	madeIn      map[crypto.VersionID]*region           // the region that has created each version
	// excused has, by region, the versions that existed when it was last restored. The region may have lost them.
	excused map[string]map[crypto.VersionID]*region
	usedIn  map[crypto.VersionID]string // the region that has first put each version into use

	// disabledAt records when each region last confirmed a disable or deletion of the key, as a revision of the key's
	// replicated metadata.
	disabledAt map[string]int64

	removals map[string]*removal // by removed region
	adding   map[string]int      // by region: the number of calls in progress that add it as a replica
	// changes counts, by region, the events that can interfere with a call that adds or removes a replica. If a count
	// changes while such a call runs, the simulation does not check the call's effect. Of two overlapping calls, either
	// may win.
	changes map[string]int
}

// removal records that a region was removed from a key's replicas, and that all remaining regions know of it.
type removal struct {
	remaining []string
	earlier   map[crypto.VersionID]string // the key versions that were in use at the time of the removal
}

func newTrackedKey(kind keyKind) *trackedKey {
	return &trackedKey{
		id:          crypto.NewKeyID(),
		kind:        kind,
		group:       map[string]int{},
		mustDecrypt: map[string]map[crypto.VersionID]string{},
		madeIn:      map[crypto.VersionID]*region{},
		excused:     map[string]map[crypto.VersionID]*region{},
		usedIn:      map[crypto.VersionID]string{},
		disabledAt:  map[string]int64{},
		removals:    map[string]*removal{},
		adding:      map[string]int{},
		changes:     map[string]int{},
	}
}

// together reports whether two regions must be able to decrypt each other's ciphertexts.
func (k *trackedKey) together(a, b string) bool {
	return a == b || k.group[a] != 0 && k.group[a] == k.group[b]
}

func (k *trackedKey) leaveGroup(region string) {
	k.groups++
	k.group[region] = k.groups
	k.changes[region]++
}

// forget exempts a region from the checks on this key, because the region may have lost data for a valid reason. Either
// it was restored from a backup, which can lose key versions, state changes and removals of replicas. Or it has deleted
// its own copy of the key's material, as each region may do with imported material.
func (k *trackedKey) forget(region string) {
	k.leaveGroup(region)
	delete(k.mustDecrypt, region)
	k.excused[region] = maps.Clone(k.madeIn)
	delete(k.disabledAt, region)
	k.forgetRemovals(region, "")
}

// forgetRemovals stops checking those removals of replicas that the given region may have forgotten. A removed region
// is guaranteed to get no new key versions only while all remaining regions know of its removal. A region can forget a
// removal in two ways: it is restored from a backup (the parameter primary is then empty), or it accepts a new primary
// region that does not know of the removal.
func (k *trackedKey) forgetRemovals(region, primary string) {
	maps.DeleteFunc(k.removals, func(_ string, r *removal) bool {
		return slices.Contains(r.remaining, region) && !slices.Contains(r.remaining, primary)
	})
}

func (k *trackedKey) promiseDecryption(region string, version crypto.VersionID, material string) {
	if k.mustDecrypt[region] == nil {
		k.mustDecrypt[region] = map[crypto.VersionID]string{}
	}
	k.mustDecrypt[region][version] = material
}

// beginAdd records the start of a call that adds the target region to the key's replicas. Call the returned function
// when that call ends.
func (k *trackedKey) beginAdd(primary *region, target string) func(confirmed bool) {
	delete(k.removals, target)
	k.adding[target]++
	k.changes["add "+target]++
	changes := k.changes[primary.name] + k.changes[target]
	return func(confirmed bool) {
		k.adding[target]--
		if !confirmed || changes != k.changes[primary.name]+k.changes[target] {
			return
		}
		if k.group[primary.name] == 0 {
			k.leaveGroup(primary.name)
		}
		k.group[target] = k.group[primary.name]
		for version, material := range primary.fast.keys[k.id].material {
			if k.usedIn[version] != "" {
				k.promiseDecryption(target, version, material)
			}
		}
	}
}

// beginReturn prepares a check for a call that adds the target region to a key's replicas. Run the returned check if
// the call succeeds. It applies to a target that was a replica before: if the key was disabled or deleted since the
// target left, it must not be enabled there. The check is skipped after concurrent changes, such as an enable. The
// caller must hold the mutex for both beginReturn and the check.
func (w *world) beginReturn(k *trackedKey, primary *region, target string) (checkSuccess func()) {
	state := primary.fast.keys[k.id]
	wasAway := w.regions[target].fast.keys[k.id] != nil && state != nil &&
		!slices.Contains(state.Replication.GetRegions(), target)
	isPromised := wasAway && state.State != store.Enabled && k.adding[target] == 1
	countChanges := func() int {
		return w.enables + k.changes["add "+target] + k.changes["primary"] + k.changes[target]
	}
	changes := countChanges()
	return func() {
		returned := w.regions[target].slow.keys[k.id]
		if isPromised && changes == countChanges() && returned != nil && returned.State == store.Enabled {
			w.violate(revokedReturns, "%s is %s in %s, but Enabled in %s", k.name, state.State, primary.name, target)
		}
	}
}

// enables reports whether a command can put a key back into use.
func enables(c *storepb.Command) bool {
	return c.GetGiveOrder().GetKind() == storepb.Order_ENABLE || c.GetEnableKey() != nil || c.GetCancelKeyDeletion() != nil
}

// beginRemove records the start of a call that removes the target region from the key's replicas. Call the returned
// function when that call ends.
func (k *trackedKey) beginRemove(primary *region, target string) func(known bool) {
	countChanges := func() int { return k.changes["add "+target] + k.changes["primary"] + k.changes[primary.name] }
	changes := countChanges()
	isContested := k.adding[target] > 0
	return func(known bool) {
		if known && !isContested && changes == countChanges() {
			k.removals[target] = &removal{primary.fast.keys[k.id].Replication.Regions, maps.Clone(k.usedIn)}
		}
	}
}

// violate fails the test, but only once for each rule. The caller must hold the mutex.
func (w *world) violate(rule, format string, args ...any) {
	if !w.violated[rule] {
		w.violated[rule] = true
		w.logf("VIOLATION: %s", rule)
		w.t.Errorf("%s: %s", rule, fmt.Sprintf(format, args...))
	}
}

// inUse returns the versions with which a node encrypts or signs while the key is enabled.
func (k *keyState) inUse() []crypto.VersionID {
	return slices.DeleteFunc(k.versions(), func(v crypto.VersionID) bool {
		if k.Algorithm().Kind() == crypto.KindCipher {
			return v != k.PrimaryVersion
		}
		return replica.IsUnused(k.Replication, v[:])
	})
}

// checkProgress compares a region's keys with their state before a command. No key may have lost a version, or gone
// back to an older revision of its metadata. Each version that came from another region must have an audit record of
// its transfer. checkProgress also updates which regions must decrypt each other's ciphertexts (trackedKey.group).
func (w *world) checkProgress(r *region, before nodeState) {
	for _, k := range w.keys {
		old := before.keys[k.id]
		now := r.fast.keys[k.id]
		if now == nil || now == old {
			continue
		}
		w.logf("    %s: %s: %s", r.name, k.name, now)
		for version := range now.material {
			if k.madeIn[version] == nil {
				k.madeIn[version] = r
			}
			if k.madeIn[version].name != r.name && !w.audited[transfer{r.name, VersionRef{k.id, version}}] {
				w.violate(transferNoRecord, "%s has version %s of %s", r.name, version, k.name)
			}
		}
		if old != nil {
			k.noteChange(r, old, now)
			w.checkForward(r, k, old, now)
		}
	}
}

func (k *keyState) String() string {
	r := k.Replication
	return fmt.Sprintf("%s, follows %q, regions %v, revision %d by %s, global change {%v}, "+
		"in use %.8s, pending %.8s, %d versions",
		k.State, r.GetPrimaryRegion(), r.GetRegions(), r.GetRevision(), r.GetAuthor(), r.GetOrder(), k.inUse(),
		k.NextVersion, len(k.material))
}

// noteChange updates which regions must decrypt each other's ciphertexts (trackedKey.group), after a command has
// removed a replica or chosen another primary region.
func (k *trackedKey) noteChange(r *region, old, now *keyState) {
	primary := now.Replication.GetPrimaryRegion()
	isFirstReplica := old.Replication == nil && primary == r.name
	if primary != old.Replication.GetPrimaryRegion() && !isFirstReplica {
		k.changes["primary"]++
		k.forgetRemovals(r.name, primary)
		if k.together(r.name, primary) {
			k.changes[r.name]++
		} else {
			k.leaveGroup(r.name)
		}
	}
	for _, listed := range old.Replication.GetRegions() {
		if primary == r.name && !slices.Contains(now.Replication.Regions, listed) {
			k.leaveGroup(listed)
		}
	}
}

func (w *world) checkForward(r *region, k *trackedKey, old, now *keyState) {
	was := old.Replication
	is := now.Replication
	isVersionGone := slices.ContainsFunc(old.versions(), func(v crypto.VersionID) bool {
		return now.material[v] != old.material[v]
	})
	isRevisionLower := is.GetRevision() < was.GetRevision() && is.GetAuthor() == was.GetAuthor()
	isOrderOlder := is.GetOrder().GetRevision() < was.GetOrder().GetRevision()
	// A key may seem to go back in two cases. A region may delete imported material. And metadata from another primary
	// region may have a lower revision number.
	if isVersionGone && k.kind != imported || isRevisionLower || isOrderOlder {
		w.violate(stateGoesBack, "%s in %s was\n%s, and is\n%s", k.name, r.name, old, now)
	}
}

// checkInvariants checks three rules on both nodes of every region. The node must have each key version that its region
// is required to decrypt with. It must serve no disabled key. And if its region was removed from a key's replicas, it
// must have no later version of that key. The caller must hold the mutex.
func (w *world) checkInvariants() {
	for _, k := range w.keys {
		for _, r := range w.regions {
			w.noteUse(k, r)
		}
		for _, r := range w.regions {
			w.checkNode(k, r.name, r.fast.keys[k.id])
			w.checkNode(k, r.name, r.slow.keys[k.id])
		}
	}
}

// noteUse finds the key versions with which the given region can encrypt or sign now. It records that those versions
// must from now on be present on that region's nodes, and in every region that has to decrypt its ciphertexts.
func (w *world) noteUse(k *trackedKey, r *region) {
	state := r.fast.keys[k.id]
	if state == nil {
		return
	}
	for _, version := range state.inUse() {
		isNew := k.usedIn[version] == ""
		if isNew {
			k.usedIn[version] = r.name
			// Every region in the key's list of replicas must have the version. That holds even if the call that added
			// the region timed out, because the leader completes such a call in the background.
			for _, listed := range replica.Others(state.Replication, r.name) {
				if k.excused[listed][version] == nil {
					k.promiseDecryption(listed, version, state.material[version])
				}
			}
		}
		// Skip a key that is not enabled, because it produces no ciphertexts. For an asymmetric key, check a version
		// only at its first use: after a split brain, each region may go on signing with a version that the other still
		// lacks.
		if state.State != store.Enabled || k.kind == asymmetric && !isNew {
			continue
		}
		for name := range w.regions {
			// Each simulated region has a fast node and a lagging one. Normally the lagging node must have a version
			// before the fast node uses it. New keys, imported keys and asymmetric keys are exempt from that rule.
			isOrdinary := k.kind != symmetric || r.slow.keys[k.id] == nil
			if k.together(name, r.name) && !(name == r.name && isOrdinary) {
				k.promiseDecryption(name, version, state.material[version])
			}
		}
	}
}

func (w *world) checkNode(k *trackedKey, region string, state *keyState) {
	for version, material := range k.mustDecrypt[region] {
		// An imported key has only one version. That version decrypts the key's ciphertexts, even if they name another
		// version id.
		if state != nil && k.kind == imported {
			version = state.PrimaryVersion
		}
		if state == nil || state.material[version] != material {
			w.violate(ciphertextLost, "a node of %s lacks version %s of %s", region, version, k.name)
		}
	}
	if state == nil {
		return
	}
	order := state.Replication.GetOrder()
	isLifted := order.GetKind() == storepb.Order_ENABLE && order.Revision > k.disabledAt[region]
	if k.disabledAt[region] != 0 && state.State == store.Enabled && !isLifted {
		w.violate(disabledServes, "%s in %s, which has acknowledged the global change at %d",
			k.name, region, k.disabledAt[region])
	}
	if removal := k.removals[region]; removal != nil {
		for version := range state.material {
			if removal.earlier[version] == "" && slices.Contains(removal.remaining, k.usedIn[version]) {
				w.violate(removedGetsKey, "%s has version %s of %s", region, version, k.name)
			}
		}
	}
}

// requireConverged checks that every replica of a key has the same replicated properties and versions as the primary
// region, and that no rotation is pending. The primary region may report no problem, except for a key that some region
// rejects permanently.
func (w *world) requireConverged(k *trackedKey, primary *region) {
	w.t.Helper()
	want := primary.key(k)
	for _, name := range want.Replication.GetRegions() {
		got := w.region(name).key(k)
		w.require(got != nil, "%s: %s lacks %s", regionsDisagree, name, k.name)
		agree := got.Replication.GetPrimaryRegion() == primary.name &&
			got.Replication.Revision == want.Replication.Revision &&
			slices.Equal(got.Replication.Regions, want.Replication.Regions) &&
			proto.Equal(got.Replication.Order, want.Replication.Order) &&
			got.PrimaryVersion == want.PrimaryVersion &&
			got.NextVersion.IsZero() &&
			got.RotationInterval == want.RotationInterval &&
			maps.Equal(got.material, want.material) &&
			slices.Equal(got.inUse(), want.inUse())
		w.require(agree, "%s: %s is\n%s in %s, but\n%s in %s", regionsDisagree, k.name, want, primary.name, got, name)
	}
	status := primary.status()
	status.Problems = slices.DeleteFunc(status.Problems, func(p ProblemCount) bool {
		return p.Kind == protocol.ReplicaRefused && p.Keys == 1 && w.region(p.Region).rejects(p.Key)
	})
	w.require(len(status.Problems) == 0 && status.PendingKeys == 0, "%s: %s reports %+v",
		regionsDisagree, primary.name, status)
}
