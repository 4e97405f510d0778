package cli

import (
	"context"
	"maps"
	"strconv"

	"meridian/cluster/api/protocol"
)

// Alias is an alias as the command line shows it.
type Alias struct {
	Name  string `json:"alias"`
	ARN   string `json:"arn"`
	KeyID string `json:"key_id"`
}

// EachAlias lists the region's aliases by name until f returns false.
func (s *Session) EachAlias(ctx context.Context, f func(Alias) bool) error {
	return s.EachAliasOf(ctx, protocol.ActionListAliases, nil, f)
}

// AliasesOf is the names of a key, to be shown: a caller who may not list them is told so, and gets none.
func (s *Session) AliasesOf(ctx context.Context, id string) ([]string, error) {
	names := []string{}
	err := s.EachAliasOf(ctx, protocol.ActionListAliasesByKeyId, map[string]string{"KeyId": id}, func(a Alias) bool {
		names = append(names, a.Name)
		return true
	})
	if Forbidden(err) {
		s.Warn("Aliases are not shown: you lack kms:ListAliasesByKeyId on the key.")
		return names, nil
	}
	return names, err
}

// EachAliasOf is EachAlias for another action that lists aliases.
func (s *Session) EachAliasOf(ctx context.Context, action string, params map[string]string, f func(Alias) bool) error {
	for page := 1; ; page++ {
		all := pageParams(page, listPage)
		maps.Copy(all, params)
		var answer struct {
			Aliases struct {
				Alias []struct{ AliasName, AliasArn, KeyId string }
			}
			TotalCount int
		}
		if _, err := s.Send(ctx, action, all, &answer); err != nil {
			return err
		}
		for _, a := range answer.Aliases.Alias {
			if !f(Alias{a.AliasName, a.AliasArn, a.KeyId}) {
				return nil
			}
		}
		if len(answer.Aliases.Alias) == 0 || page*listPage >= answer.TotalCount {
			return nil
		}
	}
}

// KeyVersion is a key version as the command line shows it.
type KeyVersion struct {
	ID      string `json:"key_version_id"`
	Created string `json:"created"`
	Primary bool   `json:"primary,omitempty"` // seals what is encrypted now; of symmetric keys
}

// Versions lists the versions of a key, newest first.
func (s *Session) Versions(ctx context.Context, key string) ([]KeyVersion, error) {
	found := []KeyVersion{}
	for page := 1; ; page++ {
		got, total, err := s.VersionPage(ctx, key, page, listPage)
		if err != nil {
			return nil, err
		}
		found = append(found, got...)
		if len(got) == 0 || len(found) >= total {
			return found, nil
		}
	}
}

// VersionPage is one page of Versions, and how many there are in all.
func (s *Session) VersionPage(ctx context.Context, key string, page, size int) ([]KeyVersion, int, error) {
	var answer struct {
		KeyVersions struct {
			KeyVersion []struct{ KeyVersionId, CreationDate string }
		}
		TotalCount int
	}
	params := pageParams(page, size)
	params["KeyId"] = key
	_, err := s.Send(ctx, protocol.ActionListKeyVersions, params, &answer)
	var found []KeyVersion
	for _, v := range answer.KeyVersions.KeyVersion {
		found = append(found, KeyVersion{ID: v.KeyVersionId, Created: v.CreationDate})
	}
	return found, answer.TotalCount, err
}

// EachKey lists all keys in the order of the API until f returns false.
func (s *Session) EachKey(ctx context.Context, f func(id, arn string) bool) error {
	for page := 1; ; page++ {
		var answer struct {
			Keys struct {
				Key []struct{ KeyId, KeyArn string }
			}
			TotalCount int
		}
		_, err := s.Send(ctx, protocol.ActionListKeys, pageParams(page, listPage), &answer)
		if err != nil {
			return err
		}
		for _, k := range answer.Keys.Key {
			if !f(k.KeyId, k.KeyArn) {
				return nil
			}
		}
		if len(answer.Keys.Key) == 0 || page*listPage >= answer.TotalCount {
			return nil
		}
	}
}

// DescribeKeys describes all keys, in that order, by one call for each page.
func (s *Session) DescribeKeys(ctx context.Context) ([]Key, error) {
	keys := []Key{}
	for page := 1; ; page++ {
		var answer struct {
			Keys struct {
				Key []struct{ KeyMetadata KeyMetadata }
			}
			TotalCount int
		}
		resp, err := s.CallOwn(ctx, protocol.ActionDescribeKeys, pageParams(page, listPage), &answer)
		if err != nil {
			return nil, err
		}
		for _, k := range answer.Keys.Key {
			keys = append(keys, k.KeyMetadata.View(resp))
		}
		if len(answer.Keys.Key) == 0 || page*listPage >= answer.TotalCount {
			return keys, nil
		}
	}
}

func pageParams(page, size int) map[string]string {
	return map[string]string{"PageNumber": strconv.Itoa(page), "PageSize": strconv.Itoa(size)}
}
