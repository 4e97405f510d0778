package key

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/audit/usage"
	"meridian/crypto"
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

// searchRow is a key of the page, with the parts that the caller may see. It stays valid after its view is closed.
type searchRow struct {
	key        *store.Key // nil if the key was deleted after the search found it
	missing    []string   // the permissions that the caller lacks on the key
	aliases    []string
	aliasCount int
	tags       []store.Tag
	policy     string // read only by ScanKeys
}

func (r searchRow) shows(permission string) bool {
	return r.key != nil && !slices.Contains(r.missing, permission)
}

// readRows reads a row for each of s.ids, in steps. Each row is authorized on the view that it is read from.
func (s *keySearch) readRows(ctx context.Context) error {
	for len(s.rows) < len(s.ids) {
		done := len(s.rows)
		err := s.runStep(ctx, func(step *searchStep) error {
			s.rows = s.rows[:done]
			for len(s.rows) < len(s.ids) && !step.isFull() {
				row, err := step.readRow(s.ids[len(s.rows)])
				if err != nil {
					return err
				}
				s.rows = append(s.rows, row)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *searchStep) readRow(id crypto.KeyID) (searchRow, error) {
	k, err := s.view.Key(id)
	if errors.Is(err, store.ErrKeyNotFound) {
		return searchRow{}, nil
	}
	if err != nil {
		return searchRow{}, err
	}
	row := searchRow{key: k}
	row.missing, err = s.missingPermissions(id, permissionMetadata, permissionAliases, permissionTags)
	if err == nil && row.shows(permissionAliases) {
		row.aliases, row.aliasCount, err = s.shownAliases(k)
	}
	if err == nil && row.shows(permissionTags) {
		row.tags, err = s.view.Tags(id)
	}
	return row, err
}

// gatherLastUses asks each node once for the last use of all keys for which the caller may see it.
func (s *keySearch) gatherLastUses(ctx context.Context) (*usage.Report, error) {
	var q usage.Query
	for _, row := range s.rows {
		if row.shows(permissionMetadata) {
			q.Keys = append(q.Keys, row.key.ID)
		}
	}
	if len(q.Keys) == 0 {
		return new(usage.Report), nil
	}
	return usage.Gather(ctx, s.Config().Backend, q)
}

// write writes the response of SearchKeys.
func (s *keySearch) write(report *usage.Report) {
	// A hidden match must not add to Withheld, which would reveal it. So the search is reported as incomplete if the
	// caller lacks a permission on keys in general, whatever the keys are.
	var withheld actions.Withheld
	for _, permission := range s.permissionsToMatch(s.query.Text != "") {
		if !s.LoadedPoliciesAllow(permission, s.ARN(actions.KeyPrefix, "*"), store.KeyAttributes{}) {
			withheld.Add(permission)
		}
	}
	s.Response.List("Keys", "Key")
	for _, row := range s.rows {
		if row.key == nil {
			continue
		}
		for _, permission := range row.missing {
			withheld.Add(permission)
		}
		s.writeRow(row, report)
	}
	s.Response.EndList()
	writePage(s.Call, s.page, s.total)
	s.WriteWithheld(withheld)
	s.WriteUsageCoverage(report)
	s.Response.Text("Description", s.query.Description)
}

func (s *keySearch) writeRow(row searchRow, report *usage.Report) {
	s.Response.Item()
	if row.shows(permissionMetadata) {
		writeKeyMetadata(s.Call, row.key)
		s.WriteLastUse(report, report.LastUseOfKey(row.key.ID), row.key.Created)
	} else {
		writeKeyIdentity(s.Call, row.key)
		s.Response.Time("LastUsedDate", time.Time{})
		s.Response.Bool("NeverUsed", false)
	}
	s.WriteStrings("Aliases", "AliasName", row.aliases)
	s.Response.Number("AliasCount", int64(row.aliasCount))
	s.writeTags(row.tags)
	s.Response.EndItem()
}

func (s *keySearch) writeTags(tags []store.Tag) {
	actions.WriteList(s.Call, "Tags", "Tag", tags, func(tag store.Tag) {
		s.Response.Text("TagKey", tag.Key)
		s.Response.Text("TagValue", tag.Value)
	})
}

// shownAliases returns up to maxShownAliases aliases of a key, those that match the query first, and the number of all
// its aliases.
func (s *searchStep) shownAliases(k *store.Key) (names []string, total int, err error) {
	limit := maxShownAliases
	if s.query.Text != "" {
		limit = math.MaxInt
	}
	aliases, total, err := s.aliasNames(k.ID, limit)
	var matching, others []string
	for _, name := range aliases {
		if s.query.MatchesAlias(name) {
			matching = append(matching, name)
		} else {
			others = append(others, name)
		}
	}
	names = slices.Concat(matching, others)
	return names[:min(len(names), maxShownAliases)], total, err
}

// aliasNames returns the first aliases of a key, and the number of all its aliases.
func (s *searchStep) aliasNames(id crypto.KeyID, limit int) (names []string, total int, err error) {
	aliases, total, err := s.view.AliasesOf(id, 0, limit)
	for _, alias := range aliases {
		names = append(names, alias.Name)
	}
	return names, total, err
}
