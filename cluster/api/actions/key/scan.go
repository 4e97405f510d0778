package key

import (
	"context"
	"errors"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

const (
	// maxScanRows bounds the keys of one ScanKeys response.
	maxScanRows = 100
	// maxScanAliases bounds the aliases that ScanKeys lists for one key. A response also ends once it has that many.
	maxScanAliases = 1000
	// permissionAllAliases reveals the aliases of all keys.
	permissionAllAliases = "kms:ListAliases"
	// permissionPolicy reveals whether a key has a custom policy.
	permissionPolicy = "kms:GetKeyPolicy"

	paramDetails        = "Details"
	paramOnlyHiddenTags = "OnlyHiddenTags"
)

var scanKeysAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionScanKeys,
	Summary: "Lists the keys that meet all given conditions, in the order of ListKeys, with their metadata and aliases. " +
		"A request examines at most " + actions.Decimal(maxScannedKeys) + " keys, so a response can have a Marker but no " +
		"keys. No key is skipped or repeated because others are created or deleted meanwhile.",
	Params: []actions.ParamSpec{
		{Name: "Filters", Type: actions.TypeJSON, Note: "same as in ListKeys"},
		{
			Name: "Tag", Type: actions.TypeStructList, Max: maxTags,
			Note: "Tag.N.Key and Tag.N.Value; without a value, any value matches; requires " + permissionTags + " on a key",
		},
		{Name: paramDetails, Type: actions.TypeBoolean, Default: "false", Note: "also return Tags and CustomPolicy"},
		{
			Name: paramOnlyHiddenTags, Type: actions.TypeBoolean, Default: "false",
			Note: "list only the keys on which the caller lacks " + permissionTags,
		},
		{Name: "Marker", Note: "from the previous response"},
	},
	ResponseFields: []actions.ResponseField{
		{Path: "Keys.Key[].KeyMetadata", Type: "object", Note: "as in DescribeKeys"},
		{
			Path: "Keys.Key[].Aliases.AliasName[]", Type: "string",
			Note: "at most " + actions.Decimal(maxScanAliases) + "; requires " + permissionAllAliases,
		},
		{Path: "Keys.Key[].AliasCount", Type: "integer", Note: "0 without that permission"},
		{Path: "Keys.Key[].Tags.Tag[].TagKey", Type: "string", Note: "Tags is absent without " + permissionTags},
		{Path: "Keys.Key[].Tags.Tag[].TagValue", Type: "string"},
		{
			Path: "Keys.Key[].CustomPolicy", Type: "boolean",
			Note: "whether the key's policy differs from the default; absent without " + permissionPolicy,
		},
		{Path: "Marker", Type: "string", Note: "empty after the last key"},
		actions.WithheldField,
	},
	Errors: []string{protocol.CodeInvalidParameter},
	Handle: handleScanKeys,
}

func errInvalidMarker() error { return wire.Invalid("Marker", "it must come from an earlier response") }

func handleScanKeys(ctx context.Context, c *actions.Call) error {
	query, err := parseKeyScan(c)
	if err != nil {
		return err
	}
	s := &keySearch{Call: c}
	return s.runStep(ctx, func(step *searchStep) error { return step.writeScan(query) })
}

func parseKeyScan(c *actions.Call) (q store.KeyScan, err error) {
	filters, err := parseFilters(c.Params.Value("Filters"))
	if err != nil {
		return q, err
	}
	q = store.KeyScan{Limit: maxScannedKeys, Filter: filters.storeFilter(c.Config().Now())}
	if marker := c.Param("Marker"); marker != "" && q.After.UnmarshalText([]byte(marker)) != nil {
		return q, errInvalidMarker()
	}
	q.Tags, err = parseTagMatches(c)
	return q, err
}

// writeScan writes the response of ScanKeys.
func (s *searchStep) writeScan(query store.KeyScan) error {
	var withheld actions.Withheld
	allAliases := s.ResourceARN(protocol.ResourceAliases)
	showsAliases := s.LoadedPoliciesAllow(permissionAllAliases, allAliases, store.KeyAttributes{})
	if !showsAliases {
		withheld.Add(permissionAllAliases)
	}
	permissions := []string{permissionMetadata}
	hasDetails := actions.IsTrue(s.Param(paramDetails))
	onlyHiddenTags := actions.IsTrue(s.Param(paramOnlyHiddenTags))
	if hasDetails || onlyHiddenTags {
		permissions = append(permissions, permissionTags, permissionPolicy)
	}
	if len(query.Tags) > 0 {
		permissions = append(permissions, permissionTags)
		// As in SearchKeys, a hidden match must not reveal itself through Withheld.
		if !s.LoadedPoliciesAllow(permissionTags, s.ARN(actions.KeyPrefix, "*"), store.KeyAttributes{}) {
			withheld.Add(permissionTags)
		}
	}
	var rows, aliases int
	s.Response.List("Keys", "Key")
	next, err := s.view.ScanKeys(query, func(k *store.Key) (more bool, err error) {
		row := searchRow{key: k}
		row.missing, err = s.missingPermissions(k.ID, permissions...)
		if err == nil && onlyHiddenTags && row.shows(permissionTags) {
			return !s.isFull(), nil
		}
		if err == nil && showsAliases {
			row.aliases, row.aliasCount, err = s.aliasNames(k.ID, maxScanAliases)
		}
		if err == nil && hasDetails {
			row.tags, row.policy, err = s.view.TagsAndPolicy(k)
		}
		if err == nil && (len(query.Tags) == 0 || row.shows(permissionTags)) {
			s.writeScanRow(row, hasDetails)
			rows++
			aliases += len(row.aliases)
		}
		return rows < maxScanRows && aliases < maxScanAliases && !s.isFull(), err
	})
	if errors.Is(err, store.ErrKeyNotFound) {
		return errInvalidMarker()
	}
	s.Response.EndList()
	marker := ""
	if next != (crypto.KeyID{}) {
		marker = next.String()
	}
	s.Response.Text("Marker", marker)
	s.WriteWithheld(withheld)
	return err
}

func (s *searchStep) writeScanRow(row searchRow, hasDetails bool) {
	s.Response.Item()
	if row.shows(permissionMetadata) {
		writeKeyMetadata(s.Call, row.key)
	} else {
		writeKeyIdentity(s.Call, row.key)
	}
	s.WriteStrings("Aliases", "AliasName", row.aliases)
	s.Response.Number("AliasCount", int64(row.aliasCount))
	if hasDetails && row.shows(permissionTags) {
		s.writeTags(row.tags)
	}
	if hasDetails && row.shows(permissionPolicy) {
		s.Response.Bool("CustomPolicy", isCustomPolicy(s.Call, row.policy))
	}
	s.Response.EndItem()
}
