package keyinfo

import (
	"context"
	"maps"
	"strconv"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
)

// Query selects one page of keys. A key must match every field that is set.
type Query struct {
	Text     string // a part of an alias, or the start of a key id
	TagName  string
	TagValue string // needs TagName
	State    string
	Page     int // the first is 1
	PageSize int
}

// Found is one page of the keys that match a Query.
type Found struct {
	Keys     []FoundKey
	Total    int      // on all pages
	Withheld []string // missing permissions that hid some data
	cli.UsageCoverage
}

// FoundKey is a key with its first few aliases, its tags and its last use. If the caller may not describe the key, its
// State is empty.
type FoundKey struct {
	cli.Key
	AliasCount int
	Tags       []Tag
}

// Search fetches one page of keys with one request.
func Search(ctx context.Context, s *cli.Session, q Query) (Found, error) {
	var body struct {
		Keys struct {
			Key []struct {
				KeyMetadata  cli.KeyMetadata
				Aliases      struct{ AliasName []string }
				AliasCount   int
				Tags         tagsResponse
				LastUsedDate string
				NeverUsed    bool
			}
		}
		TotalCount int
		Withheld   struct{ Permission []string }
		cli.UsageCoverageResponse
	}
	params := map[string]string{
		"Text":       q.Text,
		"TagKey":     q.TagName,
		"TagValue":   q.TagValue,
		"KeyState":   q.State,
		"PageNumber": strconv.Itoa(q.Page),
		"PageSize":   strconv.Itoa(q.PageSize),
	}
	maps.DeleteFunc(params, func(_, value string) bool { return value == "" })
	resp, err := s.CallMeridian(ctx, protocol.ActionSearchKeys, params, &body)
	if err != nil {
		return Found{}, err
	}
	found := Found{Total: body.TotalCount, Withheld: body.Withheld.Permission, UsageCoverage: body.View("")}
	for _, item := range body.Keys.Key {
		k := item.KeyMetadata.View(resp)
		k.Aliases = item.Aliases.AliasName
		last := cli.LastUse{LastUsed: item.LastUsedDate, Never: item.NeverUsed}
		k.Use = cli.NewKeyUsage(k, last, body.UsageCoverageResponse)
		found.Keys = append(found.Keys, FoundKey{Key: k, AliasCount: item.AliasCount, Tags: item.Tags.view()})
	}
	return found, nil
}
