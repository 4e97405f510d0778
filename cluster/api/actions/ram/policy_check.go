package ram

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"path"
	"slices"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

const (
	paramChange = "Change"
	paramDigest = "Digest"
)

// resourcesPerStep is how many resources CheckPolicy reads from one view and compares in one step.
const resourcesPerStep = 100

// The kinds of change that CheckPolicy analyzes.
const (
	changeDocument  = "PolicyVersion"
	changeAttach    = "Attach"
	changeDetach    = "Detach"
	changeKeyPolicy = "KeyPolicy"
	changeJudge     = "Judge" // start enforcing key policies that were stored before there were users
)

// requiredByChange lists the parameters that each kind of change requires.
var requiredByChange = map[string][]string{
	changeDocument:  {actions.ParamPolicyName, actions.ParamPolicyDocument},
	changeAttach:    {actions.ParamPolicyName, actions.ParamUserName},
	changeDetach:    {actions.ParamPolicyName, actions.ParamUserName},
	changeKeyPolicy: {actions.ParamKeyID, actions.ParamPolicy},
}

// policyCheck is the state of a CheckPolicy request. It reads the users and resources that a change affects, and passes
// them to its policyImpact.
type policyCheck struct {
	*actions.Call
	policyImpact
	change    string
	keyPolicy *policy.Policy // the proposed key policy

	// The resources that the last step read, and whether their list continues.
	keys  []checkedKey
	named []namedResource
	more  bool
}

var checkPolicyAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionCheckPolicy,
	Summary: "Shows which permissions each user would gain or lose through a change. The result covers all keys. " +
		"Naming a key requires kms:GetKeyPolicy on it.",
	Params: []actions.ParamSpec{
		{
			Name:     paramChange,
			Required: true,
			Enum:     []string{changeDocument, changeAttach, changeDetach, changeKeyPolicy, changeJudge},
		},
		{
			Name:        actions.ParamPolicyName,
			Max:         policyNameParam.Max,
			Punctuation: policyNameParam.Punctuation,
			Note:        "for the first three kinds of change",
		},
		policyTypeParam,
		{
			Name: actions.ParamPolicyDocument,
			Type: actions.TypeJSON,
			Max:  protocol.MaxPolicyBytes,
			Note: "for PolicyVersion",
		},
		{
			Name:        actions.ParamUserName,
			Max:         userParam.Max,
			Punctuation: userParam.Punctuation,
			Note:        "for Attach and Detach; with other changes, limits the result to this user",
		},
		{
			Name:  actions.ParamKeyID,
			Type:  actions.TypeKeyID,
			Alias: true,
			Note:  "for KeyPolicy and Judge; without it, Judge covers all keys",
		},
		{Name: actions.ParamPolicy, Type: actions.TypeJSON, Max: actions.KeyPolicyParam.Max, Note: "for KeyPolicy"},
		{
			Name:    paramWithUses,
			Type:    actions.TypeBoolean,
			Default: "false",
			Note:    "query all nodes for the keys that the users have used, like DescribeKeyUse",
		},
	},
	ResponseFields: slices.Concat(nestFields("Differences.Difference[]", []actions.ResponseField{
		{Path: "UserName", Type: "string"},
		{Path: "Actions.Action[]", Type: "string"},
		{Path: "Before", Type: "string", Note: "always, never, or a description of the conditions"},
		{Path: "After", Type: "string", Note: "same format as Before"},
		{Path: "ResourceCount", Type: "integer"},
		{
			Path: "Resources.Resource[].Arn",
			Type: "string",
			Note: "the first " + actions.Decimal(maxExamples) + "; an ARN with * stands for all matching resources, " +
				"including future ones",
		},
		{Path: "Resources.Resource[].AliasName", Type: "string", Note: "one of the key's aliases, or empty"},
		{Path: "KeyCount", Type: "integer", Note: "number of resources that are existing keys"},
		{Path: "UsedKeyCount", Type: "integer", Note: "number of those keys that the user has used; requires WithUses"},
		{
			Path: "Uses.Use[].KeyId",
			Type: "string",
			Note: "the " + actions.Decimal(maxExamples) + " keys that the user used most recently, for any action",
		},
		{Path: "Uses.Use[].AliasName", Type: "string"},
		{Path: "Uses.Use[].Calls", Type: "integer"},
		{Path: "Uses.Use[].LastUsedDate", Type: "timestamp"},
	}), []actions.ResponseField{
		{Path: "KeysToJudge.Key[].KeyId", Type: "string", Note: "a key whose policy names users but is not enforced yet"},
		{Path: "KeysToJudge.Key[].Digest", Type: "string", Note: "for JudgeKeyPolicy"},
		{Path: "KeysToJudge.Key[].UnknownUsers.UserName[]", Type: "string", Note: "named users that do not exist and " +
			"will gain no permissions"},
		{
			Path: "IsTruncated",
			Type: "boolean",
			Note: "true if there are more than " + actions.Decimal(protocol.MaxPolicyDifferences) + " differences or keys",
		},
	}, actions.UsageCoverageFields),
	Errors: []string{
		protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistPolicy, protocol.CodeMalformedPolicyDocument,
		protocol.CodeForbiddenKeyNotFound, protocol.CodeForbiddenAliasNotFound,
	},
	Handle: handleCheckPolicy,
}

// handleCheckPolicy processes resources in small steps, so that it holds neither a view nor a processor for long.
func handleCheckPolicy(ctx context.Context, c *actions.Call) error {
	pc := &policyCheck{Call: c, policyImpact: newPolicyImpact(c), change: c.Param(paramChange)}
	err := pc.readParams(ctx)
	if err == nil && actions.IsTrue(c.Param(paramWithUses)) {
		err = c.RunLargeRead(ctx, func() error { return pc.readStep(ctx, pc.readChange) })
		if err == nil {
			err = pc.gatherUses(ctx, pc.keys)
		}
	}
	if err == nil {
		err = pc.step(ctx, pc.readChange)
	}
	for _, list := range pc.lists() {
		pc.more = true
		for at := (listCursor{}); err == nil && pc.more && !pc.truncated; at = pc.nextCursor(at) {
			err = pc.step(ctx, func(v *store.View) error { return list(v, at) })
		}
	}
	for chunk := range slices.Chunk(pc.users, resourcesPerStep/10) {
		if err == nil && !pc.changesKeyPolicies() {
			err = c.RunLargeRead(ctx, func() error {
				pc.compareFutureResources(chunk)
				return nil
			})
		}
	}
	if err != nil {
		return err
	}
	return pc.step(ctx, pc.write)
}

// step calls read on a new view and compares the resources that it collected, in one slot of the asymmetric queue.
func (pc *policyCheck) step(ctx context.Context, read func(*store.View) error) error {
	return pc.RunLargeRead(ctx, func() error {
		err := pc.readStep(ctx, read)
		if err == nil {
			pc.compareKeys(pc.keys)
			pc.compareNamed(pc.named)
		}
		return err
	})
}

// readStep discards the previous step's resources and calls read on a new view.
func (pc *policyCheck) readStep(ctx context.Context, read func(*store.View) error) error {
	return pc.Read(ctx, func(v *store.View) error {
		pc.keys = nil
		pc.named = nil
		return read(v)
	})
}

// listCursor is a position in a list of resources. Keys and aliases use offset; users and policies use from, a name.
type listCursor struct {
	offset int
	from   string
}

// nextCursor returns the position after the page that the last step read.
func (pc *policyCheck) nextCursor(at listCursor) listCursor {
	next := listCursor{offset: at.offset + resourcesPerStep}
	if n := len(pc.named); n > 0 {
		next.from = path.Base(pc.named[n-1].arn) + "\x00"
	}
	return next
}

// lists returns a function for each list of resources that the change may affect. Each function adds one page to the
// current step and sets pc.more. There are none if the change is to one key's policy, or if no user is affected and the
// change is not Judge.
func (pc *policyCheck) lists() []func(*store.View, listCursor) error {
	switch {
	case pc.changesKeyPolicies() && pc.Param(actions.ParamKeyID) != "", len(pc.users) == 0 && pc.change != changeJudge:
		return nil
	case pc.changesKeyPolicies():
		return []func(*store.View, listCursor) error{pc.listKeys}
	}
	if ids, ok := pc.users[0].statements.ChangedKeys(); ok { // the same statements change for every user
		list := func(v *store.View, _ listCursor) error { return pc.listNamedKeys(v, ids) }
		return []func(*store.View, listCursor) error{list}
	}
	return []func(*store.View, listCursor) error{pc.listKeys, pc.listAliases, pc.listUsers, pc.listPolicies}
}

// changesKeyPolicies reports whether the change is to key policies and not to a user's policies.
func (pc *policyCheck) changesKeyPolicies() bool {
	return pc.change == changeKeyPolicy || pc.change == changeJudge
}

// readParams checks that the change has the parameters it needs, and parses the proposed key policy, if any.
func (pc *policyCheck) readParams(ctx context.Context) error {
	for _, name := range requiredByChange[pc.change] {
		if pc.Param(name) == "" {
			return wire.Missing(name)
		}
	}
	if pc.change != changeKeyPolicy {
		return nil
	}
	if err := pc.AdoptKeyPolicy(ctx, false); err != nil {
		return err
	}
	principals, err := pc.ReadKeyPolicy(ctx, protocol.CodeMalformedPolicyDocument)
	if err == nil {
		pc.keyPolicy, err = policycatalog.ParseKeyPolicy(pc.Param(actions.ParamPolicy))
	}
	if err == nil {
		pc.keyPolicy.Bind(pc.Config().Account, principals.IDs())
	}
	return err
}

// readChange reads the affected users and, if the change is to one key's policy, that key.
func (pc *policyCheck) readChange(v *store.View) error {
	if err := pc.readAffectedUsers(v); err != nil {
		return err
	}
	if pc.changesKeyPolicies() && pc.Param(actions.ParamKeyID) != "" {
		k, err := pc.FindKey(v, actions.ParamKeyID, protocol.Permission{
			Action: "kms:GetKeyPolicy", Resource: protocol.ResourceKey,
		})
		if err != nil {
			return err
		}
		return pc.readKey(v, k.ID)
	}
	return nil
}

// readAffectedUsers replaces pc.users with the users whose permissions may change, with their policies before and after
// the change. It also resets the comparer.
func (pc *policyCheck) readAffectedUsers(v *store.View) error {
	users, err := pc.readUsers(v)
	if err != nil {
		return err
	}
	var named *storepb.NamedPolicy
	var next *policy.Policy
	if !pc.changesKeyPolicies() {
		named, next, err = pc.readPolicy(v)
		if err != nil {
			return err
		}
	}
	pc.users = nil
	clear(pc.userIndex)
	pc.comparer = policy.Comparer{}
	for _, u := range users {
		at := slices.Index(u.Policies, u.Attachment(named.GetName(), isSystem(named)))
		if pc.change == changeDocument && at < 0 {
			continue
		}
		user := affectedUser{user: u}
		user.before, err = access.Policies(v, u)
		if err != nil {
			return err
		}
		user.after = slices.Clone(user.before)
		if at >= 0 {
			user.after = slices.Delete(user.after, at, at+1)
		}
		if next != nil {
			user.after = append(user.after, next)
		}
		pc.addUser(user)
	}
	return nil
}

// readUsers returns the user that the request names, or else all users.
func (pc *policyCheck) readUsers(v *store.View) ([]*storepb.User, error) {
	if pc.Param(actions.ParamUserName) == "" {
		return v.Users("", math.MaxInt)
	}
	u, err := findUser(pc.Call, v)
	return []*storepb.User{u}, err
}

// readPolicy returns the policy that changes and its new content, which is nil if the policy is detached.
func (pc *policyCheck) readPolicy(v *store.View) (*storepb.NamedPolicy, *policy.Policy, error) {
	named, err := findPolicy(pc.Call, v)
	if err != nil || pc.change == changeDetach {
		return named, nil, err
	}
	document := named.Default().Document
	if pc.change == changeDocument {
		if err := pc.AdoptPolicy(v, actions.ParamPolicyDocument, named.Pairing.GetLocal()); err != nil {
			return nil, nil, err
		}
		document = pc.Param(actions.ParamPolicyDocument)
	}
	next, err := policycatalog.ParsePolicy(named.Name, document)
	if err != nil {
		return nil, nil, wire.NewError(protocol.CodeMalformedPolicyDocument, err)
	}
	return named, next, nil
}

// listKeys passes one page of keys, starting at the cursor, to readKey. It sets pc.more if the page was full.
func (pc *policyCheck) listKeys(v *store.View, at listCursor) error {
	keys, _, err := v.Keys(at.offset, resourcesPerStep, nil)
	pc.more = len(keys) == resourcesPerStep
	for i := 0; err == nil && i < len(keys); i++ {
		err = pc.readKey(v, keys[i].ID)
	}
	return err
}

// listNamedKeys is like listKeys, in the same order, for only the keys with these ids. Two policy documents hold fewer
// than 300 ids, so one page suffices.
func (pc *policyCheck) listNamedKeys(v *store.View, ids []string) (err error) {
	var keys []*store.Key
	for _, text := range ids {
		id, _ := crypto.ParseKeyID(text) // no key has the zero id
		if k, err := v.Key(id); err == nil {
			keys = append(keys, k)
		} else if !errors.Is(err, store.ErrKeyNotFound) {
			return err
		}
	}
	slices.SortFunc(keys, func(a, b *store.Key) int {
		return cmp.Or(a.Created.Compare(b.Created), bytes.Compare(a.ID[:], b.ID[:]))
	})
	keys = slices.CompactFunc(keys, func(a, b *store.Key) bool { return a.ID == b.ID })
	pc.more = false
	for i := 0; err == nil && i < len(keys); i++ {
		err = pc.readKey(v, keys[i].ID)
	}
	return err
}

func (pc *policyCheck) listAliases(v *store.View, at listCursor) error {
	aliases, _, err := v.Aliases(at.offset, resourcesPerStep)
	addListed(pc, protocol.ResourceAlias, aliases, func(a store.Alias) string { return pc.ARN("", a.Name) })
	return err
}

func (pc *policyCheck) listUsers(v *store.View, at listCursor) error {
	users, err := v.Users(at.from, resourcesPerStep)
	addListed(pc, protocol.ResourceUser, users, func(u *storepb.User) string { return pc.UserARN(u.Name) })
	return err
}

// listPolicies adds the system policies after the last page of custom ones.
func (pc *policyCheck) listPolicies(v *store.View, at listCursor) error {
	policies, err := v.NamedPolicies(at.from, resourcesPerStep)
	arn := func(p *storepb.NamedPolicy) string { return pc.PolicyARN(p.Name, isSystem(p)) }
	addListed(pc, protocol.ResourcePolicy, policies, arn)
	if !pc.more {
		addListed(pc, protocol.ResourcePolicy, policycatalog.SystemPolicies, arn)
	}
	return err
}

// addListed adds one page of items to the resources of the current step, and sets pc.more to whether the page is full.
func addListed[T any](pc *policyCheck, form protocol.Resource, items []T, arn func(T) string) {
	for _, item := range items {
		pc.named = append(pc.named, namedResource{form, arn(item)})
	}
	pc.more = len(items) == resourcesPerStep
}

// readKey adds a key, with its policy before and after the change, to the current step. For Judge, it skips a key that
// has no policy to start enforcing.
func (pc *policyCheck) readKey(v *store.View, id crypto.KeyID) error {
	terms, err := v.KeyAttributes(id)
	if err != nil {
		return err
	}
	k := checkedKey{id: id, tags: terms.Tags, isLocal: terms.Local, before: terms.Policy, after: terms.Policy}
	switch pc.change {
	case changeKeyPolicy:
		k.after = pc.keyPolicy
	case changeJudge:
		k.bound, err = bindUnenforcedPolicy(pc.Call, v, id)
		if k.bound == nil {
			return err
		}
		k.after = k.bound.policy
	}
	pc.keys = append(pc.keys, k)
	return nil
}
