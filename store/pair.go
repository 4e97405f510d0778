package store

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// This file has the commands that change the state of a pair. Package pair has their rules.

// pairContext is what an applier knows about the region's pair.
type pairContext struct {
	record   *storepb.Pair
	isLoaded bool

	// The remaining fields belong to the current command.
	isQuiet   bool // the changes are the partner's, or a conversion, so they do not enter the outbox by themselves
	mayRevoke bool // the command counts as a revocation of each object that it changes
	keepsKey  bool // the command cancels or prevents the deletion of a key
	// isTakeover is set if the command makes this region the home of its partner's objects. A user's write that was
	// authorized before must then be checked again, because it may be a replay.
	isTakeover bool
	changed    []*storepb.PairItem
	revokes    bool
}

// Pair returns the region's record of its pair, or nil if the region has never been paired. The result is shared between
// readers and must not be modified.
func (v *View) Pair() (*storepb.Pair, error) {
	return readCached(v, v.caches.pair, struct{}{}, func() (*storepb.Pair, error) {
		return loadRegionRecord[storepb.Pair](v, record.Pair)
	})
}

// pair is like [View.Pair].
func (a *applier) pair() *storepb.Pair {
	if !a.pairing.isLoaded {
		a.pairing.isLoaded = true
		if p := new(storepb.Pair); a.load(record.Region, record.Pair, p) {
			a.pairing.record = p
		}
	}
	return a.pairing.record
}

func (a *applier) putPair(p *storepb.Pair) {
	defer a.logListScope(a.listScope())
	old := a.pair()
	isConverted := old.GetConvertFrom() != nil && p.ConvertFrom == nil
	// These decide which users and writes are served, and what the revocation list says.
	if old.GetState() != p.State || old.CatchingUp != p.CatchingUp || old.TakenMs != p.TakenMs || isConverted {
		a.state.AccessIndex = a.index
	}
	a.pairing.record = p
	a.caches.pair.invalidate(struct{}{}, a.index)
	a.put(record.Region, record.Pair, p)
}

func okResult() *storepb.Result { return &storepb.Result{Code: storepb.Code_OK} }

// maxGenerationLeadMs is how far a generation may be ahead of the time: about a century.
// The bound moves with the time, so a higher generation always becomes possible.
const maxGenerationLeadMs = 100 * 365 * 24 * 60 * 60 * 1000

// changePair moves the region to another state of its pair.
func (a *applier) changePair(c *storepb.ChangePair) (*storepb.Result, error) {
	startsGeneration := c.State == storepb.Pair_ACTIVE || c.State == storepb.Pair_MERGING ||
		c.State == storepb.Pair_RETURNING
	if c.Partner == a.regionID() || c.Generation > a.timestamp+maxGenerationLeadMs ||
		startsGeneration && c.PartnerAccount == "" || len(c.LeaveOut) > maxKeysPerBatch ||
		len(c.DefaultKey) != 0 && len(c.DefaultKey) != record.IDBytes {
		return nil, rejectInvalid("a malformed change of the pair")
	}
	if startsGeneration {
		if err := a.requireLink(c.Partner); err != nil {
			return nil, err
		}
	}
	next, isAllowed := pair.Change(a.pair(), c, a.timestamp, a.position(nil))
	if !isAllowed {
		return nil, rejectByRule(storepb.Rejection_PAIR_STATE)
	}
	for _, item := range c.LeaveOut {
		if pairing, _ := a.findForLeaveOut(item); pairing == nil || (*pairing).IsPaired() {
			return nil, rejectByRule(storepb.Rejection_ALREADY_PAIRED)
		}
	}
	for _, item := range c.LeaveOut {
		a.leaveOut(item)
	}
	if next != a.pair() && a.featureLevel() >= OneNameLevel {
		pair.CarryNames(a.pair(), next, c)
	}
	if next.State == storepb.Pair_ENDED && a.pair().HasTakenOver() {
		next.EndedAsSurvivor = a.featureLevel() >= fenceLevel
	}
	a.putPair(next)
	return okResult(), nil
}

// leaveOut makes an object local, if it exists and is not paired.
func (a *applier) leaveOut(item *storepb.PairItem) {
	if pairing, put := a.findForLeaveOut(item); pairing != nil && !(*pairing).IsPaired() {
		*pairing = &storepb.Pairing{Local: true, Origin: (*pairing).GetOrigin(), Unusable: (*pairing).GetUnusable()}
		put()
	}
}

// findForLeaveOut returns the field Pairing of a key, user or policy, and a function that writes the object. It returns
// nil if the object does not exist. A user is named by its name.
func (a *applier) findForLeaveOut(item *storepb.PairItem) (pairing **storepb.Pairing, put func()) {
	name := string(item.Name)
	switch item.Kind {
	case storepb.PairItem_KEY:
		if old := a.findKeyRecord(record.Keys, item.Name); old != nil {
			k := proto.CloneOf(old)
			return &k.Pairing, func() { a.putKey(crypto.KeyID(item.Name), old, k) }
		}
	case storepb.PairItem_USER:
		if old := a.findUser(name); old != nil {
			u := proto.CloneOf(old)
			return &u.Pairing, func() { a.putUser(old, u) }
		}
	case storepb.PairItem_POLICY:
		if p := a.findNamedPolicy(name); p != nil {
			return &p.Pairing, func() { a.putNamedPolicy(name, p) }
		}
	}
	return nil, nil
}

// conversionStep converts the objects of one kind.
type conversionStep struct {
	kind    storepb.PairItem_Kind
	bucket  record.Bucket
	prefix  []byte
	batch   int
	convert func(a *applier, name []byte)
}

// conversionSteps are the steps of a conversion, in the order of their kinds. The first removes the records of the
// earlier state. Policies precede the users that need them. Soft-deleted keys precede the live ones, so that a key
// which is undeleted meanwhile is not missed.
var conversionSteps = []conversionStep{
	{storepb.PairItem_UNSPECIFIED, record.Region, record.PairProblemKey(nil), maxKeysPerBatch, (*applier).dropProblem},
	{storepb.PairItem_POLICY, record.Region, record.NamedPolicyKey(""), 128, (*applier).convertPolicy},
	{storepb.PairItem_USER, record.Region, record.UserKey(""), 256, (*applier).convertUser},
	{storepb.PairItem_ACCESS_KEY, record.Region, record.OutboxItemKey(nil), maxKeysPerBatch, (*applier).convertOutbox},
	{
		storepb.PairItem_DELETED_KEY, record.Region, record.SoftDeletedKey(record.Keys, nil), maxKeysPerBatch,
		(*applier).convertDeletedKey,
	},
	{storepb.PairItem_KEY, record.Keys, nil, maxKeysPerBatch, (*applier).convertKey},
	{storepb.PairItem_ISSUER, record.Region, record.IssuerKey(""), maxKeysPerBatch, (*applier).offerIssuer},
	{storepb.PairItem_LOCK_OUT, record.Region, record.LockOutKey(""), maxKeysPerBatch, (*applier).convertLockOut},
}

// convertPair applies the pair's state to the next batch of objects, and records where the next command continues.
func (a *applier) convertPair() (*storepb.Result, error) {
	if a.pair().GetConvertFrom() == nil {
		return okResult(), nil
	}
	// Writing an object normally puts it into the outbox. A conversion is no change for the partner, so it turns that
	// off, and the steps call offer for the objects that the partner needs.
	a.pairing.isQuiet = true
	p := proto.CloneOf(a.pair())
	a.pairing.isTakeover = p.State == storepb.Pair_SURVIVOR && a.featureLevel() >= OneNameLevel
	convert := func(step conversionStep, name []byte) bool {
		step.convert(a, name)
		return true
	}
	p.ConvertFrom = a.visitBatch(conversionSteps, p.ConvertFrom, p.State == storepb.Pair_RETURNING, convert)
	if p.ConvertFrom == nil {
		// CatchingUp marks an incomplete transfer from the partner. convertUser needs it to find the users whose
		// permissions have arrived only in part (see isHeld), so it is cleared only after the last batch.
		p.CatchingUp = false
	}
	a.putPair(p)
	return okResult(), nil
}

// visitBatch visits objects, starting at from. It continues with the next step until a batch is full, or until an object
// is not done. It returns the next object to visit, or nil if none is left. givesUpHomes lets the last copy of a state
// pass over unreadable objects.
func (a *applier) visitBatch(
	steps []conversionStep, from *storepb.PairItem, givesUpHomes bool,
	visit func(step conversionStep, name []byte) (isDone bool),
) *storepb.PairItem {
	skipsDamage := givesUpHomes && a.isLastCopy
	for _, step := range steps {
		if step.kind < from.Kind {
			continue
		}
		start := step.prefix
		if step.kind == from.Kind {
			start = append(bytes.Clone(start), from.Name...)
		}
		t := a.tables[step.bucket]
		names, err := step.names(t, a.tables[record.Created], start, step.batch+1, skipsDamage)
		a.fail(err)
		for i, name := range names {
			if i < step.batch && skipsDamage && step.isUnreadable(t, name) {
				continue
			}
			if i == step.batch || !visit(step, name) {
				return &storepb.PairItem{Kind: step.kind, Name: name}
			}
		}
	}
	return nil
}

func (a *applier) dropProblem(item []byte) { a.remove(record.Region, record.PairProblemKey(item)) }

// convertOutbox empties the outbox of a pair that has ended.
// It keeps the deletions of users and access keys, so that no rejoin brings those back.
func (a *applier) convertOutbox(name []byte) {
	item := parseItem(name)
	if a.pair().Exists() || item.Kind == storepb.PairItem_ACCESS_KEY {
		return
	}
	entry := a.findOutboxEntry(item)
	isDeletedUser := entry.UserName != "" && a.findUser(entry.UserName).OriginalID() != string(item.Name)
	if !isDeletedUser {
		a.dequeue(item)
	}
}

// offer puts a converted object into the outbox, if the region is about to send its whole state.
func (a *applier) offer(item *storepb.PairItem, pairing *storepb.Pairing) {
	if state := a.pair().State; pairing.IsPaired() && (state == storepb.Pair_ACTIVE || state == storepb.Pair_RETURNING) {
		a.enqueue(item, outboxChange{})
	}
}

func (a *applier) convertPolicy(name []byte) {
	p := a.findNamedPolicy(string(name))
	pair.ConvertPolicy(p, a.pair(), a.replicaEnv())
	a.putNamedPolicy(p.Name, p)
	a.offer(policyItem(p.Name), p.Pairing)
}

func (a *applier) convertUser(name []byte) {
	old := a.findUser(string(name))
	u := proto.CloneOf(old)
	pair.ConvertUser(u, isHeld(u, a.pair(), a.findNamedPolicy), a.pair(), a.replicaEnv())
	a.putUser(old, u)
	a.offer(userItem(u), u.Pairing)
}

func (a *applier) convertDeletedKey(rawID []byte) {
	id := crypto.KeyID(rawID)
	k := a.findDeletedKey(id)
	pair.ConvertKey(k, a.pair(), a.replicaEnv())
	a.put(record.Region, record.SoftDeletedKey(record.Keys, rawID), k)
	a.offer(KeyItem(id), k.Pairing)
}

func (a *applier) convertKey(rawID []byte) {
	id := crypto.KeyID(rawID)
	old := a.findLiveKey(id)
	if old.Pairing.GetLocal() {
		return
	}
	k := proto.CloneOf(old)
	pair.ConvertKey(k, a.pair(), a.replicaEnv())
	isOwnDeletion := k.Pairing.IsPaired() && isDeletedHere(k) && replica.IsPrimary(k.Replication, a.regionID())
	if isOwnDeletion && a.featureLevel() >= safeRejoinLevel { // for example, a copy was promoted while pending deletion
		k.Replication.StateBeforeOrder = storepb.KeyState_ENABLED
		a.trackRevocation(k, true)
	}
	isPromoted := !replica.IsPrimary(old.Replication, a.regionID()) && replica.IsPrimary(k.Replication, a.regionID())
	if isPromoted || !bytes.Equal(old.NextVersion, k.NextVersion) {
		a.discountAbandonedVersion(id, k)
	}
	a.putKey(id, old, k)
	a.offer(KeyItem(id), k.Pairing)
}

// recordPairContact stores whether the partner responds and has all keys, and removes a batch of the outbox's
// acknowledged entries.
func (a *applier) recordPairContact(c *storepb.RecordPairContact) (*storepb.Result, error) {
	if !a.pair().Exists() || a.pair().Generation != c.Generation {
		return okResult(), nil
	}
	p := proto.CloneOf(a.pair())
	switch {
	case !c.Away:
		p.AwaySinceMs = 0
	case p.AwaySinceMs == 0:
		p.AwaySinceMs = a.timestamp
	}
	p.PartnerLacksKeys = c.PartnerLacksKeys
	// After a takeover the outbox remembers deletions until the rejoin.
	if c.Acknowledged != nil && p.State == storepb.Pair_ACTIVE {
		p.Acknowledged = pair.Later(p.Acknowledged, c.Acknowledged)
		a.pruneOutbox(p.Acknowledged)
	}
	a.putPair(p)
	return okResult(), nil
}

// recordPartner stores facts about the partner, and updates its endpoints.
func (a *applier) recordPartner(c *storepb.RecordPartner) (*storepb.Result, error) {
	if !a.pair().Exists() || a.pair().Generation != c.Generation {
		return okResult(), nil
	}
	p := proto.CloneOf(a.pair())
	trusted := new(storepb.TrustRecord)
	a.load(record.Region, record.Trust, trusted)
	if partner := FindTrustedRegion(trusted.Regions, p.Partner); partner != nil {
		before := p.PartnerFacts.GetEndpoints()
		partner.Endpoints = pair.UpdateEndpoints(partner.Endpoints, before, c.Facts.GetEndpoints())
		a.putTrustedRegions(trusted.Regions)
	}
	p.PartnerFacts = c.Facts
	a.putPair(p)
	return okResult(), nil
}

// isHeld reports whether a user's permissions have changed in a transfer that is still incomplete. findPolicy may return
// nil.
func isHeld(u *storepb.User, p *storepb.Pair, findPolicy func(name string) *storepb.NamedPolicy) bool {
	if !p.GetCatchingUp() || u.Pairing.GetHome() != p.Partner {
		return false
	}
	return u.Pairing.CatchUp == p.CatchUp || slices.ContainsFunc(u.Policies, func(attached *storepb.Attachment) bool {
		return !attached.System && findPolicy(attached.Name).GetPairing().GetCatchUp() == p.CatchUp
	})
}

// IsHeld reports whether a user must not be served until a transfer from the partner is complete.
func (v *View) IsHeld(u *storepb.User) (bool, error) {
	p, err := v.Pair()
	held := isHeld(u, p, func(name string) *storepb.NamedPolicy {
		named, errPolicy := v.NamedPolicy(name)
		if errPolicy != nil {
			err = errPolicy
		}
		return named
	})
	return held, err
}

// HeldUsers returns the names of the users for which IsHeld is true.
func (v *View) HeldUsers() (names []string, _ error) {
	if p, err := v.Pair(); !p.GetCatchingUp() {
		return nil, err
	}
	all, err := v.Users("", math.MaxInt)
	for _, u := range all {
		isHeld, errHeld := v.IsHeld(u)
		err = cmp.Or(err, errHeld)
		if isHeld {
			names = append(names, u.Name)
		}
	}
	return names, err
}

// PairedUser returns the paired user that has an id in this region or in the one that created it, or nil.
func (v *View) PairedUser(id string) (*storepb.User, error) {
	index, err := loadRegionRecord[storepb.AccessKeyOwner](v, record.PairedUserKey(id))
	if index == nil {
		return nil, err
	}
	return v.User(index.User)
}

// findPairedUser is like [View.PairedUser].
func (a *applier) findPairedUser(id string) *storepb.User {
	if index := new(storepb.AccessKeyOwner); a.load(record.Region, record.PairedUserKey(id), index) {
		return a.findUser(index.User)
	}
	return nil
}
