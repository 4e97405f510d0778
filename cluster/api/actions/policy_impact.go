package actions

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cluster/audit/usage"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
)

const (
	namedResources = 5 // of a row
)

// impact gathers who gains and loses what.
type impact struct {
	call      *Call
	holders   []holder
	rows      map[rowName]*impactRow
	toJudge   []*judgedPolicy
	truncated bool
	recent    recentUses

	comparer policy.Comparer
	compared map[comparison][]policy.Difference // most keys are alike, and many users
}

// holder is a user with its policies before and after the change.
type holder struct {
	user          *storepb.User
	before, after []*policy.Policy

	statements *policy.Holder
	principal  string
	rows       map[comparison][]*impactRow // those that a resource with these statements adds to
}

// maxCachedComparisons bounds holder.rows.
const maxCachedComparisons = 64

func (im *impact) addHolder(h holder) {
	h.statements = im.comparer.AddHolder(h.user.Id, h.user.Name, h.before, h.after)
	h.principal = policy.UserARN(im.call.service.cfg.Account, h.user.Name)
	h.rows = map[comparison][]*impactRow{}
	im.holders = append(im.holders, h)
}

// checkedKey is a key with its policy before and after the change.
type checkedKey struct {
	id            crypto.KeyID
	tags          map[string]string
	before, after *policy.Policy
	judged        *judgedPolicy
}

type comparison struct {
	form protocol.Resource
	sums policy.Sums
}

type rowName struct{ user, actions, before, after string }

type impactRow struct {
	resources  []string
	count      int
	keys, used int // of those
	uses       []usage.Use
}

func newImpact(c *Call) impact {
	return impact{call: c, recent: recentUses{Report: new(usage.Report)}, rows: map[rowName]*impactRow{}, compared: map[comparison][]policy.Difference{}}
}

// permissionsByForm returns the actions of all tables by the form of their resource.
func permissionsByForm() map[protocol.Resource][]string {
	all := map[protocol.Resource][]string{}
	for _, a := range All() {
		for _, p := range a.Permissions {
			all[p.Resource] = append(all[p.Resource], p.Action)
		}
	}
	delete(all, protocol.ResourceRegion)
	for form, actions := range all {
		all[form] = slices.Compact(slices.Sorted(slices.Values(actions)))
	}
	return all
}

func (im *impact) compareKeys(keys []checkedKey) {
	for _, k := range keys {
		im.truncated = im.truncated || len(im.toJudge) == protocol.MaxDifferences
		if im.truncated {
			return
		}
		arn := im.call.arn(keyPrefix, k.id.String())
		im.comparer.SetResource(arn, k.tags, k.before, k.after)
		uses := im.recent.byKey[k.id]
		for i := range im.holders {
			h := &im.holders[i]
			for _, row := range im.changedRows(h, protocol.ResourceKey) {
				row.addResource(arn)
				row.keys++
				if use, used := uses[h.principal]; used {
					row.addUse(use)
				}
			}
		}
		if k.judged != nil && !im.truncated { // else not all that it gives is shown
			im.toJudge = append(im.toJudge, k.judged)
		}
	}
}

// namedResource is an alias, a user or a policy that exists.
type namedResource struct {
	form protocol.Resource
	arn  string
}

func (im *impact) compareNamed(resources []namedResource) {
	for _, r := range resources {
		im.comparer.SetResource(r.arn, nil, nil, nil)
		for i := range im.holders {
			for _, row := range im.changedRows(&im.holders[i], r.form) {
				row.addResource(r.arn)
			}
		}
	}
}

// compareWhatMayCome tries the containers, and each name that a user's policies have for aliases, users and policies. With a * it
// stands for those that are still to be made, as key/* does.
func (im *impact) compareWhatMayCome(holders []holder) {
	c := im.call
	prefixes := map[protocol.Resource][]string{
		protocol.ResourceAlias: {c.arn(aliasPrefix, "")}, protocol.ResourceUser: {c.userResource("")},
		protocol.ResourcePolicy: {strings.TrimSuffix(c.resource(protocol.ResourcePolicies), "*"), "acs:ram:*:system:policy/"},
	}
	for i := range holders {
		h := &holders[i]
		for _, form := range []protocol.Resource{protocol.ResourceKeys, protocol.ResourceAliases, protocol.ResourceUsers, protocol.ResourcePolicies, protocol.ResourceAll} {
			im.compareFuture(h, form, c.resource(form))
		}
		im.compareFuture(h, protocol.ResourceKey, c.arn(keyPrefix, "*"))
		for _, form := range slices.Sorted(maps.Keys(prefixes)) {
			for _, prefix := range prefixes[form] {
				for _, name := range h.names(prefix[strings.LastIndex(prefix, ":"):]) {
					im.compareFuture(h, form, prefix+name)
				}
			}
		}
	}
}

// names returns * and what follows kind, such as :alias/, in the user's policies.
func (h *holder) names(kind string) []string {
	names := []string{"*"}
	for _, p := range slices.Concat(h.before, h.after) {
		for _, resource := range p.Resources() {
			if _, name, found := strings.Cut(resource, kind); found {
				names = append(names, name)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// compareFuture compares a resource that need not exist.
func (im *impact) compareFuture(h *holder, form protocol.Resource, resource string) {
	im.comparer.SetResource(resource, nil, nil, nil)
	for _, row := range im.changedRows(h, form) {
		if !slices.Contains(row.resources, resource) { // else it exists, and a policy names it
			row.addResource(resource)
		}
	}
}

// changedRows returns the rows for the changes of a user's permissions on the comparer's current resource.
func (im *impact) changedRows(h *holder, form protocol.Resource) []*impactRow {
	sums, changed := im.comparer.Sums(h.statements)
	if !changed {
		return nil
	}
	what := comparison{form, sums}
	rows, known := h.rows[what]
	if known {
		return rows
	}
	for _, d := range im.differences(h, what) {
		if row := im.row(rowName{h.user.Name, d.Actions[0], d.Before, d.After}); row != nil {
			rows = append(rows, row)
		}
	}
	if len(h.rows) == maxCachedComparisons {
		clear(h.rows)
	}
	h.rows[what] = rows
	return rows
}

// differences returns them with all actions joined into the first.
func (im *impact) differences(h *holder, what comparison) []policy.Difference {
	differences, known := im.compared[what]
	if known {
		return differences
	}
	before, after := im.comparer.Statements(h.statements)
	differences = policy.Compare(before, after, im.call.service.permissions[what.form])
	for i, d := range differences {
		actions := []string{strings.Join(d.Actions, ",")}
		differences[i] = policy.Difference{Actions: actions, Before: excerpt(d.Before), After: excerpt(d.After)}
	}
	if len(im.compared) == protocol.MaxDifferences {
		clear(im.compared)
	}
	im.compared[what] = differences
	return differences
}

// row finds or adds a row. It returns nil if the result is full.
func (im *impact) row(name rowName) *impactRow {
	if im.rows[name] == nil {
		if len(im.rows) == protocol.MaxDifferences {
			im.truncated = true
			return nil
		}
		im.rows[name] = new(impactRow)
	}
	return im.rows[name]
}

func (row *impactRow) addResource(resource string) {
	row.count++
	if len(row.resources) < namedResources {
		row.resources = append(row.resources, excerpt(resource))
	}
}

func (im *impact) answer(v *store.View) (err error) {
	c := im.call
	names := slices.SortedFunc(maps.Keys(im.rows), func(a, b rowName) int {
		return cmp.Or(cmp.Compare(a.user, b.user), cmp.Compare(a.actions, b.actions), cmp.Compare(a.before, b.before), cmp.Compare(a.after, b.after))
	})
	answerList(c, "Differences", "Difference", names, func(name rowName) {
		c.Answer.Text(paramUser, name.user)
		c.answerTexts("Actions", "Action", strings.Split(name.actions, ","))
		c.Answer.Text("Before", name.before)
		c.Answer.Text("After", name.after)
		c.Answer.Number("ResourceCount", int64(im.rows[name].count))
		answerList(c, "Resources", "Resource", im.rows[name].resources, func(resource string) {
			c.Answer.Text("Arn", resource)
			err = cmp.Or(err, c.answerFirstAlias(v, resource))
		})
		err = cmp.Or(err, im.answerUses(v, im.rows[name]))
	})
	answerList(c, "KeysToJudge", "Key", im.toJudge, func(j *judgedPolicy) {
		c.Answer.Text(paramKeyID, j.key.String())
		c.Answer.Text(paramDigest, j.digest)
		c.answerTexts("UnknownUsers", paramUser, j.unknown)
	})
	c.Answer.Bool("IsTruncated", im.truncated)
	c.answerCounted(im.recent.Report)
	return err
}

func (c *Call) answerFirstAlias(v *store.View, resource string) (err error) {
	aliases := []store.Alias{}
	if _, id, _, named := cutKeyID(resource); named {
		aliases, _, err = v.AliasesOf(id, 0, 1)
	}
	c.Answer.Text("AliasName", append(aliases, store.Alias{})[0].Name)
	return err
}
