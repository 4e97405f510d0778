package key

import (
	"context"
	"errors"
	"slices"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// maxSearchChars bounds the parameters Text and Description. It is the length of the longest alias.
const maxSearchChars = 261

const paramPreferExact = "PreferExact"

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
		"tags and last use. An alias, a tag or a description matches only if the caller may read it.",
	Params: []actions.ParamSpec{
		{
			Name: "Text", Max: maxSearchChars,
			Note: "the start of a key id, or a part of an alias, in any case; only a text with a slash can match in " +
				"the prefix alias/",
		},
		{
			Name: paramPreferExact, Type: actions.TypeBoolean, Default: "false",
			Note: "if Text is the only condition, and a key's whole id or alias, find only that key, without reading the others",
		},
		{Name: "Description", Max: maxSearchChars, Note: "a part of the description, in any case"},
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
		[]actions.ResponseField{{
			Path: "Description", Type: "string", Note: "as requested; absent if the node ignores that parameter",
		}},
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
	rows  []searchRow
}

func handleSearchKeys(ctx context.Context, c *actions.Call) error {
	query, err := parseKeySearch(c)
	if err != nil {
		return err
	}
	s := &keySearch{Call: c, query: query, page: requestedPage(c)}
	if query.Text == "" && query.Description == "" && query.Tag == nil {
		err = s.list(ctx)
	} else {
		err = s.scan(ctx)
	}
	if err != nil {
		return err
	}
	if err := s.readRows(ctx); err != nil {
		return err
	}
	report, err := s.gatherLastUses(ctx)
	if err != nil {
		return err
	}
	return c.RunLargeRead(ctx, func() error {
		s.write(report)
		return nil
	})
}

func parseKeySearch(c *actions.Call) (store.KeySearch, error) {
	q := store.KeySearch{
		Text:        c.Param("Text"),
		Description: c.Param("Description"),
		State:       c.Param("KeyState"),
		Now:         c.Config().Now(),
	}
	tag := store.Tag{Key: c.Param("TagKey"), Value: c.Param("TagValue")}
	switch {
	case tag.Key != "":
		q.Tag = &store.TagMatch{Tag: tag, AnyValue: tag.Value == ""}
	case tag.Value != "":
		return q, wire.Missing("TagKey")
	}
	return q, nil
}

// list finds the page as ListKeys does, for a query with at most a state. ListKeys can filter by state, so the state
// needs no permission on the keys.
func (s *keySearch) list(ctx context.Context) error {
	var filter *store.KeyFilter
	if s.query.State != "" {
		filter = &store.KeyFilter{States: []string{s.query.State}, Now: s.query.Now}
	}
	return s.runStep(ctx, func(step *searchStep) error {
		keys, total, err := step.view.Keys(s.page.offset(), int(s.page.size), filter)
		s.total = total
		s.ids = nil
		for _, k := range keys {
			s.ids = append(s.ids, k.ID)
		}
		return err
	})
}

// scan examines all keys to find the page and count the matches. It works in small steps, so that it holds neither a
// view nor a processor for long.
func (s *keySearch) scan(ctx context.Context) error {
	var from store.SearchPosition
	for {
		var found []crypto.KeyID
		var next store.SearchPosition
		err := s.runStep(ctx, func(step *searchStep) (err error) {
			found, next, err = step.findMatches(from)
			return err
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

// findMatches examines keys until the step is full, and returns those that match in parts which the caller may read.
func (s *searchStep) findMatches(
	from store.SearchPosition,
) (found []crypto.KeyID, next store.SearchPosition, err error) {
	hasOnlyText := s.query.Description == "" && s.query.Tag == nil && s.query.State == ""
	if from == nil && hasOnlyText && actions.IsTrue(s.Param(paramPreferExact)) {
		found, err = s.findNamed()
		if err != nil || found != nil {
			return found, nil, err
		}
	}
	next, err = s.view.SearchKeys(s.query, from, keysPerSearchStep, func(m store.KeyMatch) (bool, error) {
		missing, err := s.missingPermissions(m.ID, s.permissionsToMatch(m.ByAlias)...)
		if err != nil {
			return false, err
		}
		if len(missing) == 0 {
			found = append(found, m.ID)
		}
		return !s.isFull(), nil
	})
	return found, next, err
}

// findNamed returns the key whose whole id or alias is the query's text, or nil. It treats an alias that the caller may
// not read as missing.
func (s *searchStep) findNamed() ([]crypto.KeyID, error) {
	if id, isID := crypto.ParseKeyID(s.query.Text); isID {
		if _, err := s.view.Key(id); !errors.Is(err, store.ErrKeyNotFound) {
			return []crypto.KeyID{id}, err
		}
	}
	id, err := s.view.Alias("alias/" + strings.TrimPrefix(s.query.Text, "alias/"))
	if errors.Is(err, store.ErrAliasNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if missing, err := s.missingPermissions(id, permissionAliases); err != nil || len(missing) > 0 {
		return nil, err
	}
	return []crypto.KeyID{id}, nil
}

// permissionsToMatch returns the permissions that the caller needs on a key to find it with the query.
func (s *keySearch) permissionsToMatch(byAlias bool) (needed []string) {
	if byAlias {
		needed = append(needed, permissionAliases)
	}
	if s.query.Description != "" {
		needed = append(needed, permissionMetadata)
	}
	if s.query.Tag != nil {
		needed = append(needed, permissionTags)
	}
	return needed
}
