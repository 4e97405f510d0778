package pairs_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// violation names a broken invariant.
type violation string

const (
	ciphertextLost   violation = "a ciphertext is lost"
	revokedServes    violation = "something revoked serves"
	neverAllowed     violation = "a call is allowed that its home never allowed"
	regionsDisagree  violation = "ready regions disagree"
	keptKeyDeleted   violation = "a key is deleted although its deletion was cancelled"
	keptKeyPurged    violation = "a key is purged that the other region has kept"
	purgedAlone      violation = "a region purges without its partner"
	rejoinErases     violation = "a rejoin erases a key without consent"
	replacedEncrypts violation = "a replaced version encrypts again"
	replicaForgotten violation = "a replica is forgotten"
	removedReturns   violation = "a removed replica returns"
	twoHomes         violation = "an object has two homes"
	noHome           violation = "an object has no home"
	callFails        violation = "a handover fails a call"
	writeLost        violation = "an acknowledged write is lost"
	writeReplayed    violation = "a captured write is applied again"
	erasedTooEarly   violation = "a key is erased while that could not be prevented"
	isStuck          violation = "no command leaves the state"
)

func (w *pairWorld) violate(v violation, format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("an invariant is broken: %s: %s", v, fmt.Sprintf(format, args...))
}

type simKey struct {
	id         string
	isImported bool
	// isProtected means that both regions must have each key version that is in use. It is set when the pair reports that
	// it is ready for a failover. It is cleared when a region declares its partner lost, ends the pairing or is restored
	// from a backup.
	isProtected bool
	// isDeleted is set when the region that owns the key deletes it. It is cleared when the pair next reports that it is
	// ready for a failover, provided that the key exists again.
	isDeleted bool
	// mayLackMaterial is set when the key's imported material is deleted or expires. It is cleared when the pair next
	// reports that it is ready for a failover, provided that the key has material again.
	mayLackMaterial bool
	// isMaterialChanged is set if the key's material was deleted or imported while two separated regions were being
	// merged, and this was done in the region whose state wins the merge. Such a command changes the key in both regions:
	// see docs/operations/rejoin.md.
	isMaterialChanged bool
	deletedIn         map[*simRegion]bool // the regions that have deleted only their own copy of the key
	isRegional        bool                // the key may be disabled in one region while it works in the other
	hasReplica        bool                // one of the paired regions lists a replica in a third region
	// description is the last successful write of the key's description. It is cleared when the regions may diverge.
	description simWrite
	ciphertexts []simCiphertext
	deletions   []*revocation // the deletions that a region has accepted, or is processing
	// keptBy is set when the region that owns the key cancels the key's latest deletion, and points to that region. It is
	// reset to nil if that region is restored from a backup.
	keptBy   *simRegion
	primary  map[*simRegion]string // the last version with which each region has encrypted
	replaced map[string]*simRegion // for each former primary version, the region that rotated it out
}

type simCiphertext struct{ blob, version string }

// simUser is a user with two policies, which are named after the user: NAME-allow and NAME-deny. The first is the
// user's only source of permissions.
type simUser struct{ name, id string }

type simAccessKey struct {
	user       *simUser
	id, secret string
}

// simCall is a call of Encrypt with a key. A nil caller means root.
type simCall struct {
	caller *simAccessKey
	key    *simKey
}

func (c simCall) isBy(u *simUser) bool { return c.caller != nil && c.caller.user == u }

func (c simCall) String() string {
	if c.caller == nil {
		return "root's use of " + c.key.id
	}
	return fmt.Sprintf("%s's use of %s with %s", c.caller.user.name, c.key.id, c.caller.id)
}

// revocation is a write that takes access away.
type revocation struct {
	event   int
	subject string // what is revoked, such as a key's id; a write that lists it in effect.lifts undoes the revocation
	forbids func(simCall) bool
	// isPermission is set if the write removes a permission. Such a revocation does not survive a restore from an older
	// backup: the permission comes back, and the restore only reports that.
	isPermission bool
	binds        map[*simRegion]bool // the regions that must enforce it
	// isDuringPairing is set if the revoked key or user was not yet shared with the partner, because the two regions had
	// only just been paired.
	isDuringPairing bool
}

type pairModel struct {
	keys        []*simKey
	users       []*simUser
	accessKeys  []*simAccessKey
	revocations map[*revocation]bool // the revocations that no later write has undone
	// allowedAtHome has each call that was allowed at some time by the region that owns the call's user or key. It is
	// cleared whenever the pair reports that it is ready for a failover.
	allowedAtHome   map[simCall]bool
	acceptsLostKeys bool // the operator last reunited the regions with "region rejoin --accept-lost-keys"
	// undisturbedCalls has the error code that each call got when the pair last reported that it was ready for a
	// failover. These codes must stay the same during a handover, in which one region passes the ownership of its keys
	// and users to the other. Any other event clears the map.
	undisturbedCalls map[simCall]string
}

func newPairModel() pairModel {
	return pairModel{revocations: map[*revocation]bool{}, allowedAtHome: map[simCall]bool{}}
}

type regionModel struct {
	known     map[*revocation]bool // the revocations that the region may have seen
	decisions map[simCall]string   // the cached error code of each call; valid while the region's state matches decidedAt
	decidedAt decisionTime
}

type decisionTime struct {
	state *apitest.Region
	index uint64
	calls int
}

func newRegionModel() regionModel { return regionModel{known: map[*revocation]bool{}} }

// learn records that the region has received these revocations from its partner. It does nothing if the region has
// declared the partner lost, because the region then ignores the partner's messages.
func (r *simRegion) learn(known map[*revocation]bool) {
	if r.pairRecord().GetState() != storepb.Pair_SURVIVOR {
		maps.Copy(r.known, known)
	}
}

func (w *pairWorld) calls() (all []simCall) {
	for _, k := range w.keys {
		all = append(all, simCall{nil, k})
		for _, caller := range w.accessKeys {
			all = append(all, simCall{caller, k})
		}
	}
	return all
}

// decide makes an Encrypt call in the region, and returns its error code, which is empty for success. It caches the
// result until the region's state changes.
func (r *simRegion) decide(c simCall) string {
	now := decisionTime{r.Region, r.Index, len(r.w.keys) + len(r.w.accessKeys)}
	if now != r.decidedAt {
		r.decidedAt = now
		r.decisions = map[simCall]string{}
	}
	code, isDecided := r.decisions[c]
	if !isDecided {
		h := r.Root()
		if c.caller != nil {
			h.AccessKey = c.caller.id
			h.Secret = c.caller.secret
		}
		code = h.Call(r.w.t, "Encrypt", params{"KeyId": c.key.id, "Plaintext": apitest.B64("text")}).Code
		r.decisions[c] = code
	}
	return code
}

func (r *simRegion) serves(c simCall) bool { return r.decide(c) == "" }

// findKey returns the region's copy of a key, or nil.
func (r *simRegion) findKey(k *simKey) *store.Key {
	return read(r, func(v *store.View) (*store.Key, error) {
		id, _ := crypto.ParseKeyID(k.id)
		found, err := v.Key(id)
		if errors.Is(err, store.ErrKeyNotFound) {
			return nil, nil
		}
		return found, err
	})
}

func (r *simRegion) findUser(u *simUser) *storepb.User {
	return read(r, func(v *store.View) (*storepb.User, error) { return v.User(u.name) })
}

func (r *simRegion) isHomeOfKey(k *simKey) bool {
	found := r.findKey(k)
	return found != nil && (!found.Pairing.IsPaired() || found.Replication.PrimaryRegion == r.ID)
}

// homeOf returns the region that owns a key (its home region). The two regions must be connected as a pair.
func (w *pairWorld) homeOf(k *simKey) *simRegion {
	if w.a.isHomeOfKey(k) {
		return w.a
	}
	return w.b
}

func (r *simRegion) isHomeOfUser(u *simUser) bool {
	found := r.findUser(u)
	return found != nil && (!found.Pairing.IsPaired() || found.Pairing.Home == r.ID)
}

// holds reports whether the region has the material that a ciphertext needs.
func (r *simRegion) holds(k *simKey, c simCiphertext) bool {
	if r.Call(r.w.t, "DescribeKeyVersion", params{"KeyId": k.id, "KeyVersionId": c.version}).Code == "" {
		return true
	}
	// If both regions import the same material separately, each gives it a different version id, and only one id remains
	// when the regions are merged. Decrypt ignores the version id of an imported key, so try decrypting instead.
	return k.isImported && r.hasMaterial(k) &&
		r.Call(r.w.t, "Decrypt", params{"CiphertextBlob": c.blob}).Code != protocol.CodeInvalidParameter
}

// observe checks invariant 3 in store/pair/doc.go: a region may allow a call only if the region that owns the key or
// the user has allowed it at some time. It also calls checkHandover. It must run after every change in either region.
func (w *pairWorld) observe() {
	w.checkHandover()
	for _, c := range w.calls() {
		for _, r := range w.regions() {
			// A key that was changed in one region alone (--here) is exempt: see docs/guides/pairs.md.
			if c.caller == nil || c.key.isRegional || w.allowedAtHome[c] || !r.serves(c) {
				continue
			}
			// A region that has declared its partner lost owns every key and user at once, even before it has recorded itself
			// as the owner of each.
			isHome := r.isHomeOfKey(c.key) || r.isHomeOfUser(c.caller.user) || r.pairRecord().ConvertFrom != nil
			// The invariant has one exception. A region that rejects a revocation from its partner still applies the
			// partner's other changes, so it may allow a call that the partner never allowed. See docs/design/consistency.md.
			if !isHome && !r.other().serves(c) && !w.rejection.withholdsRestriction(r, c) {
				w.violate(neverAllowed, "%s serves %s", r.ID, c)
			}
			w.allowedAtHome[c] = true
		}
	}
}

// checkInvariants checks the invariants that hold between any two steps.
func (w *pairWorld) checkInvariants() {
	w.observe()
	if w.isNested {
		return
	}
	for _, k := range w.keys {
		if k.keptBy != nil && !isKept(k.keptBy.findKey(k)) {
			w.violate(keptKeyDeleted, "%s has kept %s", k.keptBy.ID, k.id)
		}
	}
	for _, c := range w.calls() {
		for v := range w.revocations {
			for r := range v.binds {
				if v.forbids(c) && r.serves(c) {
					w.violate(revokedServes, "%s serves %s despite event %d: %s", r.ID, c, v.event, w.events[v.event])
				}
			}
		}
	}
}

// status returns the pair's status as this region reports it. If the pair is reported as ready, status also checks that
// the two regions agree.
func (r *simRegion) status() *protocol.PairStatus {
	w := r.w
	status := new(protocol.PairStatus)
	w.must(json.Unmarshal([]byte(r.OK(w.t, protocol.ActionDescribePair, nil).Text("Status")), status))
	w.logf("%s is %s, its partner %s; ready: %t", r.ID, status.State, status.PartnerState, status.IsReady())
	if status.IsReady() {
		w.checkReady()
	}
	return status
}

func (w *pairWorld) checkReady() {
	clear(w.allowedAtHome)
	w.undisturbedCalls = map[simCall]string{}
	for _, c := range w.calls() {
		w.undisturbedCalls[c] = w.a.decide(c)
		if w.a.decide(c) != w.b.decide(c) {
			w.violate(regionsDisagree, "%s gets %q and %q; the key is\n%+v\nand\n%+v",
				c, w.a.decide(c), w.b.decide(c), w.a.findKey(c.key), w.b.findKey(c.key))
		}
	}
	for _, k := range w.keys {
		k.isProtected = true
		k.isDeleted = k.isDeleted && w.a.findKey(k) == nil
		k.mayLackMaterial = k.mayLackMaterial && !w.a.hasMaterial(k)
		k.isRegional = k.isRegional && !w.a.serves(simCall{nil, k})
		if a, b := w.a.describe(k), w.b.describe(k); a != b {
			w.violate(regionsDisagree, "the key %s is\n%s\nand\n%s", k.id, a, b)
		}
		for _, c := range k.ciphertexts {
			w.checkHeld(k, c)
		}
		w.checkRotation(k)
		w.checkDescription(k)
	}
	for v := range w.revocations {
		if len(v.binds) > 0 {
			v.binds = map[*simRegion]bool{w.a: true, w.b: true}
		}
	}
	w.checkInvariants()
}

// checkRotation checks that a key's primary version is not one that a rotation has replaced.
func (w *pairWorld) checkRotation(k *simKey) {
	if found := w.a.findKey(k); found != nil && k.replaced[found.PrimaryVersion.String()] != nil {
		w.violate(replacedEncrypts, "the version %s of %s", found.PrimaryVersion, k.id)
	}
}

// notePrimary records the key version with which the region has just encrypted. If the region owns the key and used
// another version last time, that older version is recorded as replaced by a rotation.
func (r *simRegion) notePrimary(k *simKey, version string) {
	if k.primary == nil {
		k.primary = map[*simRegion]string{}
		k.replaced = map[string]*simRegion{}
	}
	last := k.primary[r]
	k.primary[r] = version
	if last != "" && last != version && r.isHomeOfKey(k) && !k.isImported {
		k.replaced[last] = r
	}
}

// describe returns the properties of a key that must be the same in both regions.
func (r *simRegion) describe(k *simKey) string {
	p := params{"KeyId": k.id}
	key := r.Call(r.w.t, "DescribeKey", p)
	if key.Code != "" {
		return key.Code
	}
	home := key.Text("KeyMetadata.Pairing.HomeRegion")
	// While the ownership of keys is moving to the other region, the two regions may report different owners. So leave
	// the owner out; checkHomes checks it in that case.
	if r.w.isHandingOver() {
		home = ""
	}
	return fmt.Sprint(
		[]string{key.Text("KeyMetadata.KeyState"), key.Text("KeyMetadata.Description")},
		home,
		r.OK(r.w.t, "ListAliasesByKeyId", p).List("Aliases", "Alias", "AliasName"),
		r.OK(r.w.t, "ListResourceTags", p).List("Tags", "Tag", "TagValue"),
	)
}

// checkHeld checks that both regions could decrypt a ciphertext.
func (w *pairWorld) checkHeld(k *simKey, c simCiphertext) {
	for _, r := range w.regions() {
		isErased := k.isDeleted || k.deletedIn[r] || k.mayLackMaterial && !r.other().holds(k, c)
		if !isErased && !r.holds(k, c) {
			w.violate(ciphertextLost, "%s lacks the version %s of %s", r.ID, c.version, k.id)
		}
	}
}

// noteSplit records that the regions may diverge from now on: one may use key versions that the other lacks. For
// example, a region that has declared its partner lost uses a new version without waiting for that partner. See
// docs/design/consistency.md.
func (w *pairWorld) noteSplit() {
	w.undisturbedCalls = nil
	for _, k := range w.keys {
		k.isProtected = false
		k.description = simWrite{}
	}
}

// noteLoss records that the region was restored from a backup, and has lost its later writes. keepsRevocations means
// that the restore used the revocation list, a file of the disables and deletions since the backup. With that list,
// those disables and deletions stay in force, but removed permissions still come back. See docs/operations/restore.md.
func (r *simRegion) noteLoss(keepsRevocations bool) {
	w := r.w
	w.noteSplit()
	for v := range w.revocations {
		if v.isPermission || !keepsRevocations {
			delete(v.binds, r)
		}
		// If the restore has lost the revocation of a key or user that the partner never received, the partner need not
		// enforce that revocation either. See docs/design/consistency.md.
		if v.isDuringPairing && !v.binds[r] && r.other().lacksObjectOf(v) {
			delete(v.binds, r.other())
		}
	}
	for _, k := range w.keys {
		isLost := func(c simCiphertext) bool { return !w.a.holds(k, c) && !w.b.holds(k, c) }
		k.ciphertexts = slices.DeleteFunc(k.ciphertexts, isLost)
		if k.keptBy == r {
			k.keptBy = nil
		}
		delete(k.primary, r)
		maps.DeleteFunc(k.replaced, func(_ string, by *simRegion) bool { return by == r })
	}
	w.checkInvariants()
}

// forgetRevocationsOfAbsent is called after a region is restored. If its backup lacks a key or an access key, the test
// no longer requires the region to enforce that object's revocations. See docs/operations/rejoin.md.
func (r *simRegion) forgetRevocationsOfAbsent() {
	for v := range r.w.revocations {
		if r.lacksObjectOf(v) {
			delete(v.binds, r)
		}
	}
}

// hasYetToPair reports whether the key or user that the revocation v concerns is not yet shared with the partner. After
// two regions are paired, a background job marks their existing keys and users as shared, and the job may not have
// reached this one yet. If an earlier pairing has already marked it, the result is false.
func (r *simRegion) hasYetToPair(v *revocation) bool {
	return r.pairRecord().GetConvertFrom() != nil && slices.ContainsFunc(r.w.calls(), func(c simCall) bool {
		if v.subject == c.key.id {
			key := r.findKey(c.key)
			return key != nil && key.Pairing == nil
		}
		if c.caller == nil || !v.forbids(c) {
			return false
		}
		user := r.findUser(c.caller.user)
		return user != nil && user.Pairing == nil
	})
}

// lacksObjectOf reports whether the region lacks the object of the revocation v. That is the case if, for every call
// that v forbids, the region lacks the call's key or its access key.
func (r *simRegion) lacksObjectOf(v *revocation) bool {
	isAbsent := func(c simCall) bool {
		isCaller := func(k *storepb.AccessKey) bool { return k.Id == c.caller.id }
		return r.findKey(c.key) == nil ||
			c.caller != nil && !slices.ContainsFunc(r.findUser(c.caller.user).GetAccessKeys(), isCaller)
	}
	return !slices.ContainsFunc(r.w.calls(), func(c simCall) bool { return v.forbids(c) && !isAbsent(c) })
}
