package pairs_test

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// effect describes which access a successful write takes away or gives back. The simulation uses it to know which calls
// the regions must deny.
type effect struct {
	revokes []*revocation
	lifts   []string // the subjects, such as key ids, whose earlier revocations the write undoes
}

func (r *simRegion) write(action string, p params) apitest.Reply {
	return r.writeWith(effect{}, action, p)
}

// writeWith sends a write to a random node of the region. If the write succeeds, it records which access the write has
// revoked or restored, as the given effect describes. It then checks the simulation's invariants.
func (r *simRegion) writeWith(e effect, action string, p params) apitest.Reply {
	w := r.w
	node := []*apitest.Harness{r.Harness, r.follower}[w.rng.IntN(2)]
	if w.isNested {
		node = r.spare
	}
	event := len(w.events)
	w.logf("%s: %s %v", r.ID, action, p)
	seen := maps.Clone(r.known)
	// Record each revocation before the call, because the partner region may see it and undo it before the call
	// returns.
	for _, v := range e.revokes {
		v.event = event
		v.isDuringPairing = r.hasYetToPair(v)
		w.revocations[v] = true
		r.known[v] = true
	}
	isActive := r.pairRecord().GetState() == storepb.Pair_ACTIVE
	w.advance(time.Duration(w.rng.IntN(3)) * time.Millisecond)
	if action != protocol.ActionHandOverRegion {
		w.undisturbedCalls = nil
	}
	checkRejection := r.watchHandover(action, p)
	reply := node.Call(w.t, action, p)
	checkRejection(reply)
	pending := reply.Header.Get(protocol.HeaderPending)
	w.events[event] += fmt.Sprintf(" => [%d] %s %.150s %s", event, reply.Code, reply.Message(), pending)
	if reply.Code == protocol.CodeInternalFailure {
		w.t.Fatalf("%s fails: %s", action, reply.Raw)
	}
	if reply.Code == "" {
		for _, v := range e.revokes {
			v.binds = map[*simRegion]bool{r: true}
			if isActive && pending == "" && r.pairRecord().State == storepb.Pair_ACTIVE {
				v.binds[r.other()] = true
			}
		}
		maps.DeleteFunc(w.revocations, func(v *revocation, _ bool) bool {
			return seen[v] && slices.Contains(e.lifts, v.subject)
		})
	}
	w.checkInvariants()
	return reply
}

func revokes(subject string, forbids func(simCall) bool) effect {
	return effect{revokes: []*revocation{{subject: subject, forbids: forbids}}}
}

func lifts(subjects ...string) effect { return effect{lifts: subjects} }

// createKey creates a key that the simulation checks from then on, with imported material if isImported is set. It
// returns nil if the region rejects the call.
func (r *simRegion) createKey(isImported bool) *simKey {
	origin := "Aliyun_KMS"
	if isImported {
		origin = "EXTERNAL"
	}
	reply := r.write("CreateKey", params{"Origin": origin})
	if reply.Code != "" {
		return nil
	}
	k := &simKey{id: reply.Text("KeyMetadata.KeyId"), isImported: isImported, deletedIn: map[*simRegion]bool{}}
	r.w.logf("  that is the key %s", k.id)
	r.w.keys = append(r.w.keys, k)
	if isImported {
		r.importMaterial(k)
	}
	return k
}

// encrypt encrypts with a key if the region allows that, and records the ciphertext so that its loss is noticed.
func (r *simRegion) encrypt(k *simKey) {
	reply := r.Call(r.w.t, "Encrypt", params{"KeyId": k.id, "Plaintext": apitest.B64("text")})
	if reply.Code != "" {
		return
	}
	c := simCiphertext{reply.Text("CiphertextBlob"), reply.Text("KeyVersionId")}
	r.w.logf("%s encrypts with the version %s of %s", r.ID, c.version, k.id)
	k.ciphertexts = append(k.ciphertexts, c)
	r.notePrimary(k, c.version)
	// Both regions must be able to decrypt the ciphertext. Keys with imported material are exempt, because a region
	// uses such material before it has reached the partner (see docs/design/consistency.md).
	if k.isProtected && !k.isImported {
		r.w.checkHeld(k, c)
	}
}

// revokeKey calls an action that takes a key out of use.
func (r *simRegion) revokeKey(k *simKey, action string, more ...string) apitest.Reply {
	e := revokes(k.id, func(c simCall) bool { return c.key == k })
	return r.writeWith(e, action, apitest.With(params{"KeyId": k.id}, more...))
}

func (r *simRegion) disableKey(k *simKey) apitest.Reply { return r.revokeKey(k, "DisableKey") }

// deleteKey schedules the deletion of a key in all its regions, with a waiting period of seven days.
func (r *simRegion) deleteKey(k *simKey) apitest.Reply {
	return r.scheduleDeletion(k, r.scopeOf(k))
}

// scheduleDeletion requests the deletion of a key in all its regions. The simulation records the deletion before the
// call, because other writes can see it before the call returns. It drops that record if the call fails.
func (r *simRegion) scheduleDeletion(k *simKey, p params) apitest.Reply {
	before := *k
	e := revokes(k.id, func(c simCall) bool { return c.key == k })
	k.deletions = append(k.deletions, e.revokes...)
	k.keptBy = nil
	reply := r.writeWith(e, "ScheduleKeyDeletion", apitest.With(p, "KeyId", k.id, "PendingWindowInDays", "7"))
	if reply.Code != "" {
		*k = before
	}
	return reply
}

// deleteCopy schedules the deletion of only this region's copy of a key, as the CLI's flag --here does. The region that
// manages the key cannot delete only its own copy: there, the call either deletes the key in both regions or is
// rejected.
func (r *simRegion) deleteCopy(k *simKey) apitest.Reply {
	if r.isHomeOfKey(k) || r.ownsCopy(k) {
		return r.scheduleDeletion(k, params{"Scope": "region"})
	}
	if isKept(r.findKey(k)) {
		k.deletedIn[r] = true
		k.isRegional = true
		if k.keptBy == r {
			k.keptBy = nil
		}
	}
	return r.write("ScheduleKeyDeletion", params{"KeyId": k.id, "PendingWindowInDays": "7", "Scope": "region"})
}

// undeleteCopy undoes deleteCopy. It sends both UndeleteKey and CancelKeyDeletion, because the first works only after
// the deletion's waiting period, and the second only before it ends.
func (r *simRegion) undeleteCopy(k *simKey) {
	r.write(protocol.ActionUndeleteKey, params{"KeyId": k.id})
	r.write("CancelKeyDeletion", params{"KeyId": k.id, "Scope": "region"})
}

// reviveKey calls an action that puts a key back into use, such as EnableKey. Afterwards, the simulation no longer
// expects the key's earlier revocations to hold, not even a Deny in its policy. The regions may have merged conflicting
// policies when a lost region rejoined the pair, and putting the key back into use counts as approving the merged
// policy.
func (r *simRegion) reviveKey(k *simKey, action string, p params) apitest.Reply {
	e := lifts(k.id)
	for _, u := range r.w.users {
		e.lifts = append(e.lifts, denySubject(k, u))
	}
	return r.writeWith(e, action, apitest.With(p, "KeyId", k.id))
}

// cancelDeletion cancels a key's deletion. From then on, only a new deletion may delete the key.
func (r *simRegion) cancelDeletion(k *simKey) apitest.Reply {
	return r.keep(k, func() apitest.Reply { return r.reviveKey(k, "CancelKeyDeletion", r.scopeOf(k)) })
}

func (r *simRegion) undeleteKey(k *simKey) apitest.Reply {
	return r.keep(k, func() apitest.Reply { return r.write(protocol.ActionUndeleteKey, params{"KeyId": k.id}) })
}

// keep calls the given function, which undoes a key's deletion. From then on, the simulation requires that the key
// survives. That applies only if this region is the one that manages the key, and already knew of every request to
// delete it.
func (r *simRegion) keep(k *simKey, write func() apitest.Reply) apitest.Reply {
	seen := maps.Clone(r.known)
	reply := write()
	isUnseen := func(deletion *revocation) bool { return !seen[deletion] }
	if reply.Code == "" && r.isHomeOfKey(k) && !slices.ContainsFunc(k.deletions, isUnseen) {
		k.keptBy = r
	}
	return reply
}

func (r *simRegion) protectKey(k *simKey, isProtected bool) apitest.Reply {
	arn := "acs:kms:" + r.ID + ":" + r.Account + ":key/" + k.id
	return r.write("SetDeletionProtection",
		params{"ProtectedResourceArn": arn, "EnableDeletionProtection": fmt.Sprint(isProtected)})
}

// rotate adds a version to a key, and encrypts with the key.
func (r *simRegion) rotate(k *simKey) apitest.Reply {
	defer r.encrypt(k)
	return r.write("CreateKeyVersion", params{"KeyId": k.id})
}

func (r *simRegion) enableKey(k *simKey) apitest.Reply {
	return r.reviveKey(k, "EnableKey", r.scopeOf(k))
}

// disableCopy disables only this region's copy of a key, as the CLI's --here does.
func (r *simRegion) disableCopy(k *simKey) apitest.Reply {
	k.isRegional = true
	return r.write("DisableKey", params{"KeyId": k.id, "Scope": "region"})
}

// ownsCopy reports whether the region has a copy of the key that it does not share with a partner. Once the pair has
// ended, that is true of every copy, even before the background job has marked the key as unpaired.
func (r *simRegion) ownsCopy(k *simKey) bool {
	found := r.findKey(k)
	return found != nil && (!found.Pairing.IsPaired() || r.pairRecord().GetState() == storepb.Pair_ENDED)
}

// enableCopy enables only this region's copy of a key, as the CLI's flag --here does. That does not undo a disable or a
// deletion in both regions of a pair, so the simulation still expects such a key to be unusable.
func (r *simRegion) enableCopy(k *simKey) {
	if r.ownsCopy(k) {
		r.reviveKey(k, "EnableKey", params{"Scope": "region"})
		return
	}
	r.write("EnableKey", params{"KeyId": k.id, "Scope": "region"})
}

func (r *simRegion) deleteMaterial(k *simKey) {
	if r.isHomeOfKey(k) {
		k.mayLackMaterial = true
		k.isMaterialChanged = k.isMaterialChanged || r.isSurvivorOfRejoin()
	}
	r.revokeKey(k, "DeleteKeyMaterial")
}

// isSurvivorOfRejoin reports whether the other region, which this one had declared lost, is now rejoining the pair.
func (r *simRegion) isSurvivorOfRejoin() bool {
	return r.other().pairRecord().GetState() == storepb.Pair_RETURNING
}

// importFor imports material that expires after the given time.
func (r *simRegion) importFor(k *simKey, life time.Duration) {
	k.isMaterialChanged = k.isMaterialChanged || r.isSurvivorOfRejoin()
	r.importMaterial(k, "KeyMaterialExpireUnix", fmt.Sprint(r.Now().Add(life).Unix()))
}

func (r *simRegion) importMaterial(k *simKey, more ...string) {
	const scheme = "RSAES_OAEP_SHA_256"
	request := params{"KeyId": k.id, "WrappingAlgorithm": scheme, "WrappingKeySpec": "RSA_2048"}
	if token := r.Call(r.w.t, "GetParametersForImport", request); token.Code == "" {
		r.reviveKey(k, "ImportKeyMaterial", apitest.WrapForImport(r.w.t, token, k.id, scheme, apitest.Material, more...))
	}
}

func denySubject(k *simKey, u *simUser) string  { return k.id + " denies " + u.name }
func allowSubject(u *simUser, k *simKey) string { return u.name + " may use " + k.id }
func attachSubject(u *simUser) string           { return u.name + " has permissions" }

// changePermission adds to the given effect that a write allows or forbids a user to use a key. A nil key means all
// keys. Forbidding counts as a revocation only if the region has allowed such a use until now.
func (r *simRegion) changePermission(e *effect, subject string, u *simUser, k *simKey, isAllowed bool) {
	forbids := func(c simCall) bool { return c.isBy(u) && (k == nil || c.key == k) }
	isServed := func(c simCall) bool { return forbids(c) && r.serves(c) }
	if isAllowed {
		e.lifts = append(e.lifts, subject)
	} else if slices.ContainsFunc(r.w.calls(), isServed) {
		e.revokes = append(e.revokes, &revocation{subject: subject, forbids: forbids, isPermission: true})
	}
}

// SetKeyPolicy replaces a key's policy with one that denies the given users every action on the key.
func (r *simRegion) setKeyPolicy(k *simKey, denied ...*simUser) apitest.Reply {
	var e effect
	statements := []string{apitest.Allow("kms:*", "*", `"Principal":{"RAM":["acs:ram::`+r.Account+`:*"]}`)}
	for _, u := range r.w.users {
		isDenied := slices.Contains(denied, u)
		r.changePermission(&e, denySubject(k, u), u, k, !isDenied)
		if isDenied {
			user := `"Principal":{"RAM":["acs:ram::` + r.Account + `:user/` + u.name + `"]}`
			statements = append(statements, apitest.Deny("kms:*", "*", user))
		}
	}
	return r.writeWith(e, "SetKeyPolicy", params{"KeyId": k.id, "Policy": apitest.Document(statements...)})
}

// policyOn returns a policy document with one statement for each key, and one for a key that does not exist.
func (r *simRegion) policyOn(statement func(actions, resources string, more ...string) string, keys []*simKey) string {
	prefix := "acs:kms:" + r.ID + ":" + r.Account + ":key/"
	statements := []string{statement("kms:Encrypt", prefix+apitest.AbsentKey)}
	for _, k := range keys {
		statements = append(statements, statement("kms:Encrypt", prefix+k.id))
	}
	return apitest.Document(statements...)
}

// createUser creates a user with an access key and the permission to use the given keys. It returns nil if the region
// rejects the user.
func (r *simRegion) createUser(keys ...*simKey) *simUser {
	w := r.w
	u := &simUser{name: fmt.Sprint("user", len(w.events))}
	reply := r.write("CreateUser", params{"UserName": u.name})
	if reply.Code != "" {
		return nil
	}
	u.id = reply.Text("User.UserId")
	w.users = append(w.users, u)
	r.write("CreatePolicy", params{"PolicyName": u.name + "-allow", "PolicyDocument": r.policyOn(apitest.Allow, keys)})
	r.write("CreatePolicy", params{"PolicyName": u.name + "-deny", "PolicyDocument": r.policyOn(apitest.Deny, nil)})
	r.attachDeny(u, true)
	r.attachAllow(u, true)
	r.createAccessKey(u)
	return u
}

func (r *simRegion) createAccessKey(u *simUser) {
	reply := r.write("CreateAccessKey", params{"UserName": u.name})
	if reply.Code == "" {
		k := &simAccessKey{u, reply.Text("AccessKey.AccessKeyId"), reply.Text("AccessKey.AccessKeySecret")}
		r.w.accessKeys = append(r.w.accessKeys, k)
		r.w.observe()
	}
}

func (r *simRegion) setPolicy(e effect, name, document string) apitest.Reply {
	return r.writeWith(e, "CreatePolicyVersion",
		params{"PolicyName": name, "PolicyDocument": document, "SetAsDefault": "true",
			"RotateStrategy": apitest.RotateOldest})
}

// setAllowed replaces a user's Allow policy, so that the user may encrypt with exactly the given keys. Without keys,
// the user loses all access.
func (r *simRegion) setAllowed(u *simUser, keys ...*simKey) apitest.Reply {
	var e effect
	for _, k := range r.w.keys {
		r.changePermission(&e, allowSubject(u, k), u, k, slices.Contains(keys, k))
	}
	return r.setPolicy(e, u.name+"-allow", r.policyOn(apitest.Allow, keys))
}

// setDenied replaces the keys that a user's Deny policy names. The simulation does not require the new Deny to stay in
// force, because the other region may detach the policy at the same time. That detachment can win when the regions
// merge their states, because a policy's content and its attachment are merged separately (see
// docs/operations/rejoin.md).
func (r *simRegion) setDenied(u *simUser, keys ...*simKey) apitest.Reply {
	return r.setPolicy(effect{}, u.name+"-deny", r.policyOn(apitest.Deny, keys))
}

func (r *simRegion) attach(e effect, u *simUser, suffix string, isAttached bool) apitest.Reply {
	action := "DetachPolicyFromUser"
	if isAttached {
		action = "AttachPolicyToUser"
	}
	return r.writeWith(e, action, params{"UserName": u.name, "PolicyName": u.name + suffix, "PolicyType": "Custom"})
}

func (r *simRegion) attachAllow(u *simUser, isAttached bool) apitest.Reply {
	var e effect
	r.changePermission(&e, attachSubject(u), u, nil, isAttached)
	return r.attach(e, u, "-allow", isAttached)
}

func (r *simRegion) attachDeny(u *simUser, isAttached bool) apitest.Reply {
	return r.attach(effect{}, u, "-deny", isAttached)
}

func (r *simRegion) disableUser(u *simUser) apitest.Reply {
	e := revokes(u.name, func(c simCall) bool { return c.isBy(u) })
	return r.writeWith(e, protocol.ActionRestrictUser, params{"UserName": u.name, "Status": "Inactive"})
}

// enableUser enables a user. Afterwards, the simulation no longer expects earlier removals of the user's permissions to
// hold. When a lost region rejoins the pair, a user whose permissions conflict is disabled, and enabling that user
// counts as approving the merged permissions.
func (r *simRegion) enableUser(u *simUser) apitest.Reply {
	e := lifts(u.name, attachSubject(u))
	for _, k := range r.w.keys {
		e.lifts = append(e.lifts, allowSubject(u, k))
	}
	return r.writeWith(e, protocol.ActionRestrictUser, params{"UserName": u.name, "Status": "Active"})
}

// deleteUser deletes a user's access keys and detaches its policies, as the API requires. It then deletes the user and
// its Allow policy.
func (r *simRegion) deleteUser(u *simUser) apitest.Reply {
	for _, k := range r.w.accessKeys {
		if k.user == u {
			r.deleteAccessKey(k)
		}
	}
	r.attachAllow(u, false)
	r.attachDeny(u, false)
	e := revokes(u.name, func(c simCall) bool { return c.isBy(u) })
	reply := r.writeWith(e, "DeleteUser", params{"UserName": u.name})
	r.write("DeletePolicy", params{"PolicyName": u.name + "-allow"})
	return reply
}

func (k *simAccessKey) params(more ...string) params {
	return apitest.With(params{"UserName": k.user.name, "UserAccessKeyId": k.id}, more...)
}

func (k *simAccessKey) revocation() effect {
	return revokes(k.id, func(c simCall) bool { return c.caller == k })
}

func (r *simRegion) disableAccessKey(k *simAccessKey) apitest.Reply {
	return r.writeWith(k.revocation(), "UpdateAccessKey", k.params("Status", "Inactive"))
}

func (r *simRegion) enableAccessKey(k *simAccessKey) apitest.Reply {
	return r.writeWith(lifts(k.id), "UpdateAccessKey", k.params("Status", "Active"))
}

func (r *simRegion) deleteAccessKey(k *simAccessKey) apitest.Reply {
	return r.writeWith(k.revocation(), "DeleteAccessKey", k.params())
}
