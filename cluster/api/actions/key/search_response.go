package key

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/audit/usage"
	"meridian/store"
)

// maxShownAliases is the number of aliases that SearchKeys lists for one key.
const maxShownAliases = 5

var searchRowFields = []actions.ResponseField{
	{Path: "Keys.Key[].KeyMetadata", Type: "object", Note: "as in DescribeKeys"},
	{
		Path: "Keys.Key[].LastUsedDate",
		Type: "timestamp",
		Note: "empty if no use is known; requires " + permissionMetadata,
	},
	{Path: "Keys.Key[].NeverUsed", Type: "boolean", Note: "as in DescribeKeyUse"},
	{
		Path: "Keys.Key[].Aliases.AliasName[]",
		Type: "string",
		Note: "at most " + actions.Decimal(maxShownAliases) + ", those that match Text first; requires " +
			permissionAliases,
	},
	{Path: "Keys.Key[].AliasCount", Type: "integer", Note: "0 without that permission"},
	{Path: "Keys.Key[].Tags.Tag[].TagKey", Type: "string", Note: "requires " + permissionTags},
	{Path: "Keys.Key[].Tags.Tag[].TagValue", Type: "string"},
}

// searchWriter writes the response of SearchKeys from one view.
type searchWriter struct {
	*keySearch
	view      *store.View
	report    *usage.Report
	withheld  actions.Withheld
	showsUses bool // the caller may see the last use of at least one key
}

func (w *searchWriter) write() error {
	// A hidden match must not add to Withheld, which would reveal it. So the search is reported as incomplete if the
	// caller lacks a permission on keys in general, whatever the keys are.
	for _, permission := range w.permissionsToMatch(w.query.Text != "") {
		if !w.IsAllowedOn(permission, w.ARN(actions.KeyPrefix, "*"), store.KeyAttributes{}) {
			w.withheld.Add(permission)
		}
	}
	w.Response.List("Keys", "Key")
	for _, id := range w.ids {
		k, err := w.view.Key(id)
		if errors.Is(err, store.ErrKeyNotFound) { // it was deleted after the search found it
			continue
		}
		if err != nil {
			return err
		}
		if err := w.writeKey(k); err != nil {
			return err
		}
	}
	w.Response.EndList()
	writePage(w.Call, w.page, w.total)
	w.WriteWithheld(w.withheld)
	if w.showsUses {
		w.WriteUsageCoverage(w.report)
	} else {
		w.WriteUsageCoverage(new(usage.Report))
	}
	return nil
}

// writeKey writes one row, with the parts that the caller may see.
func (w *searchWriter) writeKey(k *store.Key) error {
	attributes, err := w.view.PeekKeyAttributes(k.ID)
	if err != nil {
		return err
	}
	isAllowed := func(permission string) bool {
		allowed := w.IsAllowedOn(permission, w.KeyARN(k.ID), attributes)
		if !allowed {
			w.withheld.Add(permission)
		}
		return allowed
	}
	w.Response.Item()
	if isAllowed(permissionMetadata) {
		w.showsUses = true
		writeKeyMetadata(w.Call, k)
		w.WriteLastUse(w.report, w.report.LastUseOfKey(k.ID), k.Created)
	} else {
		writeKeyIdentity(w.Call, k)
		w.Response.Time("LastUsedDate", time.Time{})
		w.Response.Bool("NeverUsed", false)
	}
	var aliases []string
	var aliasCount int
	var tags []store.Tag
	var errAliases, errTags error
	if isAllowed(permissionAliases) {
		aliases, aliasCount, errAliases = w.shownAliases(k)
	}
	if isAllowed(permissionTags) {
		tags, errTags = w.view.Tags(k.ID)
	}
	w.WriteStrings("Aliases", "AliasName", aliases)
	w.Response.Number("AliasCount", int64(aliasCount))
	actions.WriteList(w.Call, "Tags", "Tag", tags, func(tag store.Tag) {
		w.Response.Text("TagKey", tag.Key)
		w.Response.Text("TagValue", tag.Value)
	})
	w.Response.EndItem()
	return cmp.Or(errAliases, errTags)
}

// shownAliases returns up to maxShownAliases aliases of a key, those that match the query first, and the number of all
// its aliases.
func (w *searchWriter) shownAliases(k *store.Key) (names []string, total int, err error) {
	limit := maxShownAliases
	if w.query.Text != "" {
		limit = math.MaxInt
	}
	aliases, total, err := w.view.AliasesOf(k.ID, 0, limit)
	var matching, others []string
	for _, alias := range aliases {
		if w.query.MatchesAlias(alias.Name) {
			matching = append(matching, alias.Name)
		} else {
			others = append(others, alias.Name)
		}
	}
	names = slices.Concat(matching, others)
	return names[:min(len(names), maxShownAliases)], total, err
}
