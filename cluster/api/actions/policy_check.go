package actions

import (
	"context"
	"math"
	"slices"

	"meridian/cluster/access"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// keysInTurn are read from one view, and compared in one turn.
const keysInTurn = 100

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
	keys      []checkedKey   // of the last view
	allKeys   int            // that are still to be looked at
}

// handleCheckPolicy takes the keys a few at a time, so that it holds neither a view nor a processor for long.
func handleCheckPolicy(ctx context.Context, c *Call) error {
	pc := &policyCheck{Call: c, impact: newImpact(c), change: c.value(paramChange)}
	if err := pc.readParams(ctx); err != nil {
		return err
	}
	step := func(read func(*store.View) error) error {
		return c.largeRead(ctx, func() error {
			err := c.read(ctx, func(v *store.View) error { pc.keys = nil; return read(v) })
			if err == nil {
				pc.compareKeys(pc.keys)
			}
			return err
		})
	}
	err := step(pc.readChange)
	for offset := 0; err == nil && offset < pc.allKeys && !pc.truncated; offset += keysInTurn {
		err = step(func(v *store.View) error { return pc.readKeys(v, offset) })
	}
	for some := range slices.Chunk(pc.holders, keysInTurn/10) {
		if err == nil && !pc.ofKeys() {
			err = c.largeRead(ctx, func() error { pc.compareOtherResources(some); return nil })
		}
	}
	if err != nil {
		return err
	}
	return step(pc.answer)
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
	principals, err := pc.readKeyPolicy(ctx, wire.CodeMalformedPolicyDocument)
	if err == nil {
		pc.keyPolicy, err = policy.ParseKey(pc.value(paramPolicy))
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
		k, err := pc.findKey(v, paramKeyID, onKey("GetKeyPolicy"))
		if err != nil {
			return err
		}
		return pc.readKey(v, k.ID)
	}
	if len(pc.holders) > 0 || pc.change == changeJudge {
		pc.allKeys = int(v.Totals().Keys)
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
		if named, next, err = pc.readPolicy(v); err != nil {
			return err
		}
	}
	pc.holders = nil
	for _, u := range users {
		at := slices.Index(u.Policies, u.Attachment(named.GetName(), isSystem(named)))
		if pc.change == changeDocument && at < 0 {
			continue
		}
		h := holder{user: u}
		if h.before, err = access.Policies(v, u); err != nil {
			return err
		}
		if h.after = slices.Clone(h.before); at >= 0 {
			h.after = slices.Delete(h.after, at, at+1)
		}
		if next != nil {
			h.after = append(h.after, next)
		}
		pc.holders = append(pc.holders, h)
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
	next, err := policy.Parse(named.Name, document)
	if err != nil {
		return nil, nil, wire.NewError(wire.CodeMalformedPolicyDocument, err)
	}
	return named, next, nil
}

func (pc *policyCheck) readKeys(v *store.View, offset int) error {
	keys, _, err := v.Keys(offset, keysInTurn, nil)
	for i := 0; err == nil && i < len(keys); i++ {
		err = pc.readKey(v, keys[i].ID)
	}
	return err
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
		if k.judged, err = pc.asJudged(v, id); k.judged == nil {
			return err
		}
		k.after = k.judged.policy
	}
	pc.keys = append(pc.keys, k)
	return nil
}
