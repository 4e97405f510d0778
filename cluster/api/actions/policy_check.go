package actions

import (
	"context"
	"math"
	"path"
	"slices"

	"meridian/cluster/access"
	"meridian/cluster/api/catalog"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// inOneTurn is how many resources are read from one view, and compared at once.
const inOneTurn = 100

// The changes that CheckPolicy looks at.
const (
	changeDocument, changeAttach, changeDetach = "PolicyVersion", "Attach", "Detach"
	changeKeyPolicy, changeJudge               = "KeyPolicy", "Judge"
)

// changeNeeds are the parameters that each can't do without.
var changeNeeds = map[string][]string{
	changeDocument:  {paramPolicyName, paramDocument},
	changeAttach:    {paramPolicyName, paramUser},
	changeDetach:    {paramPolicyName, paramUser},
	changeKeyPolicy: {paramKeyID, paramPolicy},
}

// policyCheck reads what a change touches, and gives it to an impact.
type policyCheck struct {
	*Call
	impact
	change    string
	keyPolicy *policy.Policy // that is to be put

	// What the last view had, and whether there is more of that list.
	keys  []checkedKey
	named []namedResource
	more  bool
}

// handleCheckPolicy takes resources a few at a time, so that it holds neither a view nor a processor for long.
func handleCheckPolicy(ctx context.Context, c *Call) error {
	pc := &policyCheck{Call: c, impact: newImpact(c), change: c.value(paramChange)}
	err := pc.readParams(ctx)
	if err == nil && isTrue(c.value(paramWithUses)) {
		if err = c.largeRead(ctx, func() error { return pc.readAnew(ctx, pc.readChange) }); err == nil {
			err = pc.gatherUses(ctx, pc.keys)
		}
	}
	if err == nil {
		err = pc.step(ctx, pc.readChange)
	}
	for _, list := range pc.lists() {
		pc.more = true
		for at := (place{}); err == nil && pc.more && !pc.truncated; at = pc.after(at) {
			err = pc.step(ctx, func(v *store.View) error { return list(v, at) })
		}
	}
	for some := range slices.Chunk(pc.holders, inOneTurn/10) {
		if err == nil && !pc.ofKeys() {
			err = c.largeRead(ctx, func() error { pc.compareWhatMayCome(some); return nil })
		}
	}
	if err != nil {
		return err
	}
	return pc.step(ctx, pc.answer)
}

func (pc *policyCheck) step(ctx context.Context, read func(*store.View) error) error {
	return pc.largeRead(ctx, func() error {
		err := pc.readAnew(ctx, read)
		if err == nil {
			pc.compareKeys(pc.keys)
			pc.compareNamed(pc.named)
		}
		return err
	})
}

func (pc *policyCheck) readAnew(ctx context.Context, read func(*store.View) error) error {
	return pc.read(ctx, func(v *store.View) error { pc.keys, pc.named = nil, nil; return read(v) })
}

// place is where a list goes on: by number, or by name.
type place struct {
	offset int
	from   string
}

func (pc *policyCheck) after(at place) place {
	next := place{offset: at.offset + inOneTurn}
	if n := len(pc.named); n > 0 {
		next.from = path.Base(pc.named[n-1].arn) + "\x00"
	}
	return next
}

// lists are those of the resources on which the change may bear.
func (pc *policyCheck) lists() []func(*store.View, place) error {
	switch {
	case pc.ofKeys() && pc.value(paramKeyID) != "", len(pc.holders) == 0 && pc.change != changeJudge:
		return nil
	case pc.ofKeys():
		return []func(*store.View, place) error{pc.listKeys}
	}
	return []func(*store.View, place) error{pc.listKeys, pc.listAliases, pc.listUsers, pc.listPolicies}
}

func (pc *policyCheck) ofKeys() bool { return pc.change == changeKeyPolicy || pc.change == changeJudge }

func (pc *policyCheck) readParams(ctx context.Context) error {
	for _, name := range changeNeeds[pc.change] {
		if pc.value(name) == "" {
			return wire.Missing(name)
		}
	}
	if pc.change != changeKeyPolicy {
		return nil
	}
	principals, err := pc.readKeyPolicy(ctx, protocol.CodeMalformedPolicyDocument)
	if err == nil {
		pc.keyPolicy, err = catalog.ParseKeyPolicy(pc.value(paramPolicy))
	}
	if err == nil {
		pc.keyPolicy.Bind(pc.service.cfg.Account, principals.IDs())
	}
	return err
}

func (pc *policyCheck) readChange(v *store.View) error {
	if err := pc.readHolders(v); err != nil {
		return err
	}
	if pc.ofKeys() && pc.value(paramKeyID) != "" {
		k, err := pc.findKey(v, paramKeyID, protocol.Permission{Action: "kms:GetKeyPolicy", Resource: protocol.ResourceKey})
		if err != nil {
			return err
		}
		return pc.readKey(v, k.ID)
	}
	return nil
}

// readHolders finds the users whose rights may change.
func (pc *policyCheck) readHolders(v *store.View) error {
	users, err := pc.readUsers(v)
	if err != nil {
		return err
	}
	var named *storepb.NamedPolicy
	var next *policy.Policy
	if !pc.ofKeys() {
		named, next, err = pc.readPolicy(v)
		if err != nil {
			return err
		}
	}
	pc.holders = nil
	pc.comparer = policy.Comparer{}
	for _, u := range users {
		at := slices.Index(u.Policies, u.Attachment(named.GetName(), isSystem(named)))
		if pc.change == changeDocument && at < 0 {
			continue
		}
		h := holder{user: u}
		h.before, err = access.Policies(v, u)
		if err != nil {
			return err
		}
		h.after = slices.Clone(h.before)
		if at >= 0 {
			h.after = slices.Delete(h.after, at, at+1)
		}
		if next != nil {
			h.after = append(h.after, next)
		}
		pc.addHolder(h)
	}
	return nil
}

func (pc *policyCheck) readUsers(v *store.View) ([]*storepb.User, error) {
	if pc.value(paramUser) == "" {
		return v.Users("", math.MaxInt)
	}
	u, err := pc.findUser(v)
	return []*storepb.User{u}, err
}

// readPolicy returns the policy that changes, and what stands in its place; nil if it is detached.
func (pc *policyCheck) readPolicy(v *store.View) (*storepb.NamedPolicy, *policy.Policy, error) {
	named, err := pc.findPolicy(v)
	if err != nil || pc.change == changeDetach {
		return named, nil, err
	}
	document := named.Default().Document
	if pc.change == changeDocument {
		document = pc.value(paramDocument)
	}
	next, err := catalog.ParsePolicy(named.Name, document)
	if err != nil {
		return nil, nil, wire.NewError(protocol.CodeMalformedPolicyDocument, err)
	}
	return named, next, nil
}

func (pc *policyCheck) listKeys(v *store.View, at place) error {
	keys, _, err := v.Keys(at.offset, inOneTurn, nil)
	pc.more = len(keys) == inOneTurn
	for i := 0; err == nil && i < len(keys); i++ {
		err = pc.readKey(v, keys[i].ID)
	}
	return err
}

func (pc *policyCheck) listAliases(v *store.View, at place) error {
	aliases, _, err := v.Aliases(at.offset, inOneTurn)
	listed(pc, protocol.ResourceAlias, aliases, func(a store.Alias) string { return pc.arn("", a.Name) })
	return err
}

func (pc *policyCheck) listUsers(v *store.View, at place) error {
	users, err := v.Users(at.from, inOneTurn)
	listed(pc, protocol.ResourceUser, users, func(u *storepb.User) string { return pc.userResource(u.Name) })
	return err
}

// listPolicies ends with those of the system.
func (pc *policyCheck) listPolicies(v *store.View, at place) error {
	policies, err := v.NamedPolicies(at.from, inOneTurn)
	arn := func(p *storepb.NamedPolicy) string { return pc.policyResource(p.Name, isSystem(p)) }
	listed(pc, protocol.ResourcePolicy, policies, arn)
	if !pc.more {
		listed(pc, protocol.ResourcePolicy, access.SystemPolicies, arn)
	}
	return err
}

func listed[T any](pc *policyCheck, form protocol.Resource, items []T, arn func(T) string) {
	for _, item := range items {
		pc.named = append(pc.named, namedResource{form, arn(item)})
	}
	pc.more = len(items) == inOneTurn
}

func (pc *policyCheck) readKey(v *store.View, id crypto.KeyID) error {
	terms, err := v.Terms(id)
	if err != nil {
		return err
	}
	k := checkedKey{id: id, tags: terms.Tags, before: terms.Policy, after: terms.Policy}
	switch pc.change {
	case changeKeyPolicy:
		k.after = pc.keyPolicy
	case changeJudge:
		k.judged, err = pc.asJudged(v, id)
		if k.judged == nil {
			return err
		}
		k.after = k.judged.policy
	}
	pc.keys = append(pc.keys, k)
	return nil
}
