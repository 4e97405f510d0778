package key

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/audit/usage"
	"meridian/crypto"
	"meridian/store"
)

const (
	// maxSearchChars bounds the parameter Text. It is the length of the longest alias.
	maxSearchChars = 261
	// keysPerSearchStep is the number of keys that a search examines on one view, and in one slot of the queue.
	keysPerSearchStep = 1000
)

// The permissions on a key that reveal the parts of a row of SearchKeys.
const (
	permissionMetadata = "kms:DescribeKey"
	permissionAliases  = "kms:ListAliasesByKeyId"
	permissionTags     = "kms:ListResourceTags"
)

var searchKeysAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionSearchKeys,
	Summary: "Lists the keys that meet all given conditions, in the order of ListKeys, with their metadata, aliases, " +
		"tags and last use. An alias or a tag matches only if the caller may list it.",
	Params: []actions.ParamSpec{
		{
			Name: "Text", Max: maxSearchChars,
			Note: "the start of a key id, or a part of an alias, in any case; only a text with a slash can match in " +
				"the prefix alias/",
		},
		{Name: "TagKey", Max: maxTagKeyChars},
		{Name: "TagValue", Max: maxTagValueChars, Note: "needs TagKey; if empty, any value matches"},
		{Name: "KeyState", Enum: []string{
			store.Enabled.String(), store.Disabled.String(),
			store.PendingDeletion.String(), store.PendingImport.String(),
		}},
		pageNumberParam, pageSizeParam,
	},
	ResponseFields: slices.Concat(
		searchRowFields, pageFields, []actions.ResponseField{actions.WithheldField}, actions.UsageCoverageFields,
	),
	Handle: handleSearchKeys,
}

// keySearch is the state of one call of SearchKeys.
type keySearch struct {
	*actions.Call
	query store.KeySearch
	page  listPage
	ids   []crypto.KeyID // the keys of the page
	total int
}

func handleSearchKeys(ctx context.Context, c *actions.Call) error {
	query, err := parseKeySearch(c)
	if err != nil {
		return err
	}
	s := &keySearch{Call: c, query: query, page: requestedPage(c)}
	if query.Text == "" && query.Tag == nil {
		err = s.list(ctx)
	} else {
		err = s.scan(ctx)
	}
	if err != nil {
		return err
	}
	report := new(usage.Report)
	if len(s.ids) > 0 {
		report, err = usage.Gather(ctx, c.Config().Backend, usage.Query{Keys: s.ids})
		if err != nil {
			return err
		}
	}
	return c.RunLargeRead(ctx, func() error {
		return c.Read(ctx, func(v *store.View) error {
			return (&searchWriter{keySearch: s, view: v, report: report}).write()
		})
	})
}

func parseKeySearch(c *actions.Call) (store.KeySearch, error) {
	q := store.KeySearch{Text: c.Param("Text"), State: c.Param("KeyState"), Now: c.Config().Now()}
	tag := store.Tag{Key: c.Param("TagKey"), Value: c.Param("TagValue")}
	switch {
	case tag.Key != "":
		q.Tag = &store.TagMatch{Tag: tag, AnyValue: tag.Value == ""}
	case tag.Value != "":
		return q, wire.Missing("TagKey")
	}
	return q, nil
}

// list finds the page as ListKeys does, for a query without text and tag. ListKeys can filter by state, so the state
// needs no permission on the keys.
func (s *keySearch) list(ctx context.Context) error {
	var filter *store.KeyFilter
	if s.query.State != "" {
		filter = &store.KeyFilter{States: []string{s.query.State}, Now: s.query.Now}
	}
	return s.RunLargeRead(ctx, func() error {
		return s.Read(ctx, func(v *store.View) error {
			keys, total, err := v.Keys(s.page.offset(), int(s.page.size), filter)
			s.total = total
			s.ids = nil
			for _, k := range keys {
				s.ids = append(s.ids, k.ID)
			}
			return err
		})
	})
}

// scan examines all keys to find the page and count the matches. It works in small steps, so that it holds neither a
// view nor a processor for long.
func (s *keySearch) scan(ctx context.Context) error {
	var from store.SearchPosition
	for {
		var found []crypto.KeyID
		var next store.SearchPosition
		err := s.RunLargeRead(ctx, func() error {
			return s.Read(ctx, func(v *store.View) (err error) {
				found, next, err = s.scanStep(v, from)
				return err
			})
		})
		if err != nil {
			return err
		}
		for _, id := range found {
			if s.total >= s.page.offset() && len(s.ids) < int(s.page.size) {
				s.ids = append(s.ids, id)
			}
			s.total++
		}
		if next == nil {
			return nil
		}
		from = next
	}
}

// scanStep examines keysPerSearchStep keys, and returns the matches that the caller may see.
func (s *keySearch) scanStep(
	v *store.View, from store.SearchPosition,
) (found []crypto.KeyID, next store.SearchPosition, _ error) {
	matches, next, err := v.SearchKeys(s.query, from, keysPerSearchStep)
	if err != nil {
		return nil, nil, err
	}
	for _, m := range matches {
		visible, err := s.maySeeMatch(v, m)
		if err != nil {
			return nil, nil, err
		}
		if visible {
			found = append(found, m.ID)
		}
	}
	return found, next, nil
}

// maySeeMatch reports whether the caller may list the alias and the tag by which a key matched.
func (s *keySearch) maySeeMatch(v *store.View, m store.KeyMatch) (bool, error) {
	needed := s.permissionsToMatch(m.ByAlias)
	if s.Identity.Root || len(needed) == 0 {
		return true, nil
	}
	attributes, err := v.PeekKeyAttributes(m.ID)
	if err != nil {
		return false, err
	}
	lacks := func(permission string) bool { return !s.IsAllowedOn(permission, s.KeyARN(m.ID), attributes) }
	return !slices.ContainsFunc(needed, lacks), nil
}

// permissionsToMatch returns the permissions that the caller needs on a key to find it with the query.
func (s *keySearch) permissionsToMatch(byAlias bool) (needed []string) {
	if byAlias {
		needed = append(needed, permissionAliases)
	}
	if s.query.Tag != nil {
		needed = append(needed, permissionTags)
	}
	return needed
}
