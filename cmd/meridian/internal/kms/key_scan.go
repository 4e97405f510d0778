package kms

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"meridian/cluster/protocol"
)

// KeyScan selects keys. A key must have one of the states, if there are any, and all the tags.
type KeyScan struct {
	States []string
	Tags   []Tag // an empty value matches any
	// Details also fetches each key's Tags and CustomPolicy.
	Details bool
	// OnlyHiddenTags omits the keys whose tags the caller may read. A node of 0.11.0 ignores it.
	OnlyHiddenTags bool
	// OnWithheld, if set, is told of each permission that the caller lacks, in each response that it makes incomplete.
	OnWithheld func(permission string)
}

func (q KeyScan) params() params {
	p := params{}
	if q.Details {
		p["Details"] = "true"
	}
	if q.OnlyHiddenTags {
		p["OnlyHiddenTags"] = "true"
	}
	if len(q.States) > 0 {
		p["Filters"] = `[{"Key":"KeyState","Values":` + jsonParam(q.States) + `}]`
	}
	for i, tag := range q.Tags {
		p.set(fmt.Sprintf("Tag.%d.Key", i+1), tag.Name).with(fmt.Sprintf("Tag.%d.Value", i+1), tag.Value)
	}
	return p
}

// ScanKeys lists the matching keys with their aliases. If the caller may not describe a key, its State is empty.
func (c *Client) ScanKeys(ctx context.Context, q KeyScan) iter.Seq2[Key, error] {
	type page struct {
		Keys []struct {
			Key          `api:"KeyMetadata"`
			FirstAliases []string `api:"Aliases,always"`
			AliasCount   int
			Tags         []Tag
			CustomPolicy *bool
		}
		Marker   string
		Withheld []string
	}
	p := q.params()
	return pages("", func(marker string) (keys []Key, next string, err error) {
		body, err := get[page](ctx, c, protocol.ActionScanKeys, maps.Clone(p).with("Marker", marker))
		for _, permission := range body.Withheld {
			if q.OnWithheld != nil {
				q.OnWithheld(permission)
			}
		}
		for _, row := range body.Keys {
			row.Aliases = row.FirstAliases
			row.AliasesUnknown = slices.Contains(body.Withheld, "kms:ListAliases")
			row.Key.Tags = row.Tags
			row.Key.CustomPolicy = row.CustomPolicy
			if err == nil && row.AliasCount > len(row.Aliases) {
				row.Aliases, err = c.findAliases(ctx, row.ID)
			}
			keys = append(keys, row.Key)
		}
		return keys, body.Marker, err
	})
}

// findAliases finds a key's aliases among all aliases, which needs the same permission as ScanKeys.
func (c *Client) findAliases(ctx context.Context, id string) (names []string, _ error) {
	for alias, err := range c.ListAliases(ctx) {
		if err != nil {
			return nil, err
		}
		if alias.KeyID == id {
			names = append(names, alias.Name)
		}
	}
	return names, nil
}
