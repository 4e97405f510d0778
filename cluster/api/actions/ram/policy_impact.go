package ram

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/audit/usage"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// maxExamples bounds the example resources, and the recent uses, that one row of the result lists.
const maxExamples = 5

// policyImpact collects which users gain or lose which permissions through a change.
type policyImpact struct {
	call      *actions.Call
	users     []affectedUser
	userIndex map[string]int // maps a principal to an index of users
	rows      map[impactRowKey]*impactRow
	toEnforce []*boundKeyPolicy
	truncated bool
	recent    recentUses

	comparer policy.Comparer
	compared map[comparison][]policy.Difference // a cache, because most keys and many users are alike
	classes  map[classKey]*resourceClass
}

// classKey identifies resources on which each user's permissions change alike.
type classKey struct {
	form  protocol.Resource
	class policy.Class
}

// resourceClass counts such resources, so that only the first of them is compared for every user.
type resourceClass struct {
	rows []*impactRow
	size int // the resources that the rows do not count yet
}

// maxClasses bounds policyImpact.classes.
const maxClasses = 4096

// affectedUser is a user with its policies before and after the change.
type affectedUser struct {
	user          *storepb.User
	before, after []*policy.Policy

	statements *policy.Subject
	principal  string
	rows       map[comparison][]*impactRow // caches the rows to which a resource with these statements belongs
}

// maxCachedComparisons bounds affectedUser.rows.
const maxCachedComparisons = 64

// addUser registers the user's policies before and after the change with the comparer, and appends the user to
// im.users.
func (im *policyImpact) addUser(user affectedUser) {
	user.statements = im.comparer.AddSubject(comparedUser(im.call, user.user), user.before, user.after)
	user.principal = policy.UserARN(im.call.Config().Account, user.user.Name)
	user.rows = map[comparison][]*impactRow{}
	im.userIndex[user.principal] = len(im.users)
	im.users = append(im.users, user)
}

func comparedUser(c *actions.Call, u *storepb.User) policy.User {
	return policy.User{ID: u.Id, Name: u.Name, IsForeign: access.IsForeign(u, c.Config().RegionID)}
}

// checkedKey is a key with its policy before and after the change.
type checkedKey struct {
	id            crypto.KeyID
	tags          map[string]string
	isLocal       bool
	before, after *policy.Policy
	bound         *boundKeyPolicy
}

// comparison is a cache key: a resource form and a digest of the statements that apply before and after the change.
type comparison struct {
	form protocol.Resource
	sums policy.Sums
}

// impactRowKey identifies a row of the result: a user, some actions, and the conditions under which they are allowed
// before and after the change.
type impactRowKey struct{ user, actions, before, after string }

// impactRow collects the resources to which one difference applies.
type impactRow struct {
	resources  []string // the first few
	count      int
	keys, used int // how many resources are existing keys, and how many of those the user has used
	uses       []usage.KeyUsage
}

func newPolicyImpact(c *actions.Call) policyImpact {
	return policyImpact{
		call:      c,
		recent:    recentUses{Report: new(usage.Report)},
		userIndex: map[string]int{},
		classes:   map[classKey]*resourceClass{},
		rows:      map[impactRowKey]*impactRow{},
		compared:  map[comparison][]policy.Difference{},
	}
}

// compareKeys adds each user's changed permissions on the keys to the result, and adds the keys' bound policies to
// im.toEnforce. It stops once the result is truncated.
func (im *policyImpact) compareKeys(keys []checkedKey) {
	for _, k := range keys {
		im.truncated = im.truncated || len(im.toEnforce) == protocol.MaxPolicyDifferences
		if im.truncated {
			return
		}
		arn := im.call.ARN(actions.KeyPrefix, k.id.String())
		resource := policy.Resource{ARN: arn, Tags: k.tags, IsLocal: k.isLocal, Before: k.before, After: k.after}
		im.compareExisting(protocol.ResourceKey, resource)
		im.addUses(k.id)
		if k.bound != nil && !im.truncated { // a truncated result does not show all that the policy grants
			im.toEnforce = append(im.toEnforce, k.bound)
		}
	}
}

// namedResource is an alias, a user or a policy that exists.
type namedResource struct {
	form protocol.Resource
	arn  string
}

// compareNamed adds each user's changed permissions on the resources to the result.
func (im *policyImpact) compareNamed(resources []namedResource) {
	for _, r := range resources {
		im.compareExisting(r.form, policy.Resource{ARN: r.arn})
	}
}

// compareExisting selects a resource in the comparer and adds it to its class. Rows count it after countClasses.
func (im *policyImpact) compareExisting(form protocol.Resource, r policy.Resource) {
	im.comparer.SetResource(r)
	key := classKey{form, im.comparer.Class()}
	class := im.classes[key]
	if class == nil {
		if len(im.classes) == maxClasses {
			im.countClasses()
		}
		class = new(resourceClass)
		for i := range im.users {
			class.rows = append(class.rows, im.changedRows(&im.users[i], form)...)
		}
		im.classes[key] = class
	}
	class.size++
	if class.size <= maxExamples {
		for _, row := range class.rows {
			row.addExample(r.ARN)
		}
	}
}

// countClasses adds the size of each class to its rows, and forgets the classes.
func (im *policyImpact) countClasses() {
	for key, class := range im.classes {
		for _, row := range class.rows {
			row.count += class.size
			if key.form == protocol.ResourceKey {
				row.keys += class.size
			}
		}
	}
	clear(im.classes)
}

// compareFutureResources compares resources that need not exist: the containers, key/*, and each name or pattern for
// aliases, users and policies that a user's policies mention. A pattern with * stands for resources that are created
// later.
func (im *policyImpact) compareFutureResources(users []affectedUser) {
	c := im.call
	prefixes := map[protocol.Resource][]string{
		protocol.ResourceAlias: {c.ARN(actions.AliasPrefix, "")}, protocol.ResourceUser: {c.UserARN("")},
		protocol.ResourcePolicy: {
			strings.TrimSuffix(c.ResourceARN(protocol.ResourcePolicies), "*"), "acs:ram:*:system:policy/",
		},
	}
	for i := range users {
		user := &users[i]
		for _, form := range []protocol.Resource{
			protocol.ResourceKeys, protocol.ResourceAliases, protocol.ResourceUsers, protocol.ResourcePolicies,
			protocol.ResourceAll,
		} {
			im.compareFuture(user, form, c.ResourceARN(form))
		}
		im.compareFuture(user, protocol.ResourceKey, c.ARN(actions.KeyPrefix, "*"))
		for _, form := range slices.Sorted(maps.Keys(prefixes)) {
			for _, prefix := range prefixes[form] {
				for _, name := range user.names(prefix[strings.LastIndex(prefix, ":"):]) {
					im.compareFuture(user, form, prefix+name)
				}
			}
		}
	}
}

// names returns "*" and every name that follows kind, such as ":alias/", in the user's policies.
func (user *affectedUser) names(kind string) []string {
	names := []string{"*"}
	for _, p := range slices.Concat(user.before, user.after) {
		for _, resource := range p.Resources() {
			if _, name, found := strings.Cut(resource, kind); found {
				names = append(names, name)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// compareFuture compares a resource that need not exist.
func (im *policyImpact) compareFuture(user *affectedUser, form protocol.Resource, resource string) {
	im.comparer.SetResource(policy.Resource{ARN: resource})
	for _, row := range im.changedRows(user, form) {
		if !slices.Contains(row.resources, resource) { // otherwise it was already added as an existing resource
			row.count++
			row.addExample(resource)
		}
	}
}

// changedRows returns the rows for the changes of a user's permissions on the comparer's current resource. It adds the
// rows that are missing, and omits those for which the result has no room.
func (im *policyImpact) changedRows(user *affectedUser, form protocol.Resource) []*impactRow {
	sums, changed := im.comparer.Sums(user.statements)
	if !changed {
		return nil
	}
	key := comparison{form, sums}
	rows, known := user.rows[key]
	if known {
		return rows
	}
	for _, d := range im.differences(user, key) {
		if row := im.row(impactRowKey{user.user.Name, d.Actions[0], d.Before, d.After}); row != nil {
			rows = append(rows, row)
		}
	}
	if len(user.rows) == maxCachedComparisons {
		clear(user.rows)
	}
	user.rows[key] = rows
	return rows
}

// differences compares a user's statements before and after the change, with caching. In each result, Actions has one
// element: all actions joined by commas.
func (im *policyImpact) differences(user *affectedUser, key comparison) []policy.Difference {
	differences, known := im.compared[key]
	if known {
		return differences
	}
	before, after := im.comparer.Statements(user.statements)
	differences = policy.Compare(before, after, im.call.PermissionsOn(key.form))
	for i, d := range differences {
		joined := []string{strings.Join(d.Actions, ",")}
		differences[i] = policy.Difference{
			Actions: joined, Before: actions.Excerpt(d.Before), After: actions.Excerpt(d.After),
		}
	}
	if len(im.compared) == protocol.MaxPolicyDifferences {
		clear(im.compared)
	}
	im.compared[key] = differences
	return differences
}

// row finds or adds a row. If a new row does not fit, it marks the result as truncated and returns nil.
func (im *policyImpact) row(name impactRowKey) *impactRow {
	if im.rows[name] == nil {
		if len(im.rows) == protocol.MaxPolicyDifferences {
			im.truncated = true
			return nil
		}
		im.rows[name] = new(impactRow)
	}
	return im.rows[name]
}

// addExample keeps a resource if it is among the first maxExamples.
func (row *impactRow) addExample(resource string) {
	if len(row.resources) < maxExamples {
		row.resources = append(row.resources, actions.Excerpt(resource))
	}
}

// write writes the response of CheckPolicy, with its rows sorted by user and actions.
func (im *policyImpact) write(v *store.View) (err error) {
	im.countClasses()
	c := im.call
	names := slices.SortedFunc(maps.Keys(im.rows), func(a, b impactRowKey) int {
		return cmp.Or(
			cmp.Compare(a.user, b.user), cmp.Compare(a.actions, b.actions), cmp.Compare(a.before, b.before),
			cmp.Compare(a.after, b.after),
		)
	})
	actions.WriteList(c, "Differences", "Difference", names, func(name impactRowKey) {
		c.Response.Text(actions.ParamUserName, name.user)
		c.WriteStrings("Actions", "Action", strings.Split(name.actions, ","))
		c.Response.Text("Before", name.before)
		c.Response.Text("After", name.after)
		c.Response.Number("ResourceCount", int64(im.rows[name].count))
		actions.WriteList(c, "Resources", "Resource", im.rows[name].resources, func(resource string) {
			c.Response.Text("Arn", resource)
			err = cmp.Or(err, writeFirstAlias(c, v, resource))
		})
		err = cmp.Or(err, im.writeUses(v, im.rows[name]))
	})
	actions.WriteList(c, "KeysToJudge", "Key", im.toEnforce, func(j *boundKeyPolicy) {
		c.Response.Text(actions.ParamKeyID, j.key.String())
		c.Response.Text(paramDigest, j.digest)
		c.WriteStrings("UnknownUsers", actions.ParamUserName, j.unknown)
	})
	c.Response.Bool("IsTruncated", im.truncated)
	c.WriteUsageCoverage(im.recent.Report)
	return err
}

// writeFirstAlias writes the first alias of the key that resource names, or an empty string.
func writeFirstAlias(c *actions.Call, v *store.View, resource string) (err error) {
	aliases := []store.Alias{}
	if _, id, _, named := cutKeyID(resource); named {
		aliases, _, err = v.AliasesOf(id, 0, 1)
	}
	c.Response.Text("AliasName", append(aliases, store.Alias{})[0].Name)
	return err
}
