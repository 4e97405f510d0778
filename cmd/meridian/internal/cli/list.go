package cli

import (
	"context"
	"maps"
	"strconv"

	"meridian/cluster/api/protocol"
)

// Alias is an alias in the form in which commands print it.
type Alias struct {
	Name  string `json:"alias"`
	ARN   string `json:"arn"`
	KeyID string `json:"key_id"`
}

// EachAlias calls f for each of the region's aliases, in order of name, until f returns false.
func (s *Session) EachAlias(ctx context.Context, f func(Alias) bool) error {
	return s.EachAliasFrom(ctx, protocol.ActionListAliases, nil, f)
}

// KeyAliases returns the names of a key's aliases, for display. If the caller may not list them, it prints a warning
// and returns none.
func (s *Session) KeyAliases(ctx context.Context, id string) ([]string, error) {
	names := []string{}
	params := map[string]string{"KeyId": id}
	err := s.Probe().EachAliasFrom(ctx, protocol.ActionListAliasesByKeyId, params, func(a Alias) bool {
		names = append(names, a.Name)
		return true
	})
	if IsPermissionDenied(err) {
		s.Warn("Aliases are not shown: you lack kms:ListAliasesByKeyId on the key.")
		return names, nil
	}
	return names, err
}

// EachAliasFrom is like EachAlias for any action that returns pages of aliases.
func (s *Session) EachAliasFrom(ctx context.Context, action string, params map[string]string, f func(Alias) bool) error {
	for page := 1; ; page++ {
		all := pageParams(page, maxPageSize)
		maps.Copy(all, params)
		var body struct {
			Aliases struct {
				Alias []struct{ AliasName, AliasArn, KeyId string }
			}
			TotalCount int
		}
		if _, err := s.Send(ctx, action, all, &body); err != nil {
			return err
		}
		for _, a := range body.Aliases.Alias {
			if !f(Alias{a.AliasName, a.AliasArn, a.KeyId}) {
				return nil
			}
		}
		if len(body.Aliases.Alias) == 0 || page*maxPageSize >= body.TotalCount {
			return nil
		}
	}
}

// KeyVersion is a key version in the form in which commands print it.
type KeyVersion struct {
	ID      string `json:"key_version_id"`
	Created string `json:"created"`
	Primary bool   `json:"primary,omitempty"` // the version of a symmetric key that encrypts new data
}

// Versions lists the versions of a key, newest first. It does not set Primary.
func (s *Session) Versions(ctx context.Context, key string) ([]KeyVersion, error) {
	found := []KeyVersion{}
	for page := 1; ; page++ {
		got, total, err := s.VersionPage(ctx, key, page, maxPageSize)
		if err != nil {
			return nil, err
		}
		found = append(found, got...)
		if len(got) == 0 || len(found) >= total {
			return found, nil
		}
	}
}

// VersionPage returns one page of a key's versions, newest first, and the total number of versions. Pages count from 1.
func (s *Session) VersionPage(ctx context.Context, key string, page, size int) ([]KeyVersion, int, error) {
	var body struct {
		KeyVersions struct {
			KeyVersion []struct{ KeyVersionId, CreationDate string }
		}
		TotalCount int
	}
	params := pageParams(page, size)
	params["KeyId"] = key
	_, err := s.Send(ctx, protocol.ActionListKeyVersions, params, &body)
	var found []KeyVersion
	for _, v := range body.KeyVersions.KeyVersion {
		found = append(found, KeyVersion{ID: v.KeyVersionId, Created: v.CreationDate})
	}
	return found, body.TotalCount, err
}

// EachKey calls f for each key, in the API's order, until f returns false.
func (s *Session) EachKey(ctx context.Context, f func(id, arn string) bool) error {
	for page := 1; ; page++ {
		var body struct {
			Keys struct {
				Key []struct{ KeyId, KeyArn string }
			}
			TotalCount int
		}
		_, err := s.Send(ctx, protocol.ActionListKeys, pageParams(page, maxPageSize), &body)
		if err != nil {
			return err
		}
		for _, k := range body.Keys.Key {
			if !f(k.KeyId, k.KeyArn) {
				return nil
			}
		}
		if len(body.Keys.Key) == 0 || page*maxPageSize >= body.TotalCount {
			return nil
		}
	}
}

// DescribeKeys returns the metadata of all keys, without aliases, in the API's order. It uses an action that only
// Meridian has, with one request per page.
func (s *Session) DescribeKeys(ctx context.Context) ([]Key, error) {
	keys := []Key{}
	for page := 1; ; page++ {
		var body struct {
			Keys struct {
				Key []struct{ KeyMetadata KeyMetadata }
			}
			TotalCount int
		}
		resp, err := s.CallMeridian(ctx, protocol.ActionDescribeKeys, pageParams(page, maxPageSize), &body)
		if err != nil {
			return nil, err
		}
		for _, k := range body.Keys.Key {
			keys = append(keys, k.KeyMetadata.View(resp))
		}
		if len(body.Keys.Key) == 0 || page*maxPageSize >= body.TotalCount {
			return keys, nil
		}
	}
}

func pageParams(page, size int) map[string]string {
	return map[string]string{"PageNumber": strconv.Itoa(page), "PageSize": strconv.Itoa(size)}
}
