package key

import (
	"cmp"
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto"
	"meridian/store/policy"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// Parameters of the tag actions.
var (
	taggedKeyParam = actions.ParamSpec{
		Name: "KeyId",
		Type: actions.TypeKeyID,
		Note: "key id or key ARN; required, because secrets and certificates are not supported",
	}
	secretNameParam    = actions.ParamSpec{Name: "SecretName", InvalidReason: "secrets are not supported; send KeyId"}
	certificateIDParam = actions.ParamSpec{
		Name: "CertificateId", InvalidReason: "certificates are not supported; send KeyId",
	}
	regionParam       = actions.ParamSpec{Name: "RegionId", Note: "ignored unless it names the region's partner"}
	resourceTypeParam = actions.ParamSpec{
		Name: "ResourceType", Required: true, Enum: []string{"key", "secret"}, Note: "secrets are not supported",
	}
	resourceIDsParam = actions.ParamSpec{
		Name:     "ResourceId",
		Type:     actions.TypeList,
		Required: true,
		Max:      maxTaggedKeys,
		Note:     "ResourceId.N: key ids or key ARNs",
	}
	numberedTagsParam = actions.ParamSpec{
		Name: "Tag", Type: actions.TypeStructList, Required: true, Max: maxTags, Note: "Tag.N.Key and Tag.N.Value",
	}
)

// Limits of the tags of one key; characters, not bytes.
const (
	maxTags          = 20
	maxTagKeyChars   = policy.MaxTagKeyChars
	maxTagValueChars = 128
)

var defaultTagLimits = actions.TagLimits{PerKey: maxTags, ValueChars: maxTagValueChars}

// tagLimits returns the limits of the API through which a call came.
func tagLimits(c *actions.Call) actions.TagLimits {
	return cmp.Or(c.Conventions.Tags, defaultTagLimits)
}

// parseTags parses and validates a JSON list such as [{"TagKey":"k","TagValue":"v"}]. An empty text means no tags, and
// a repeated key is an error.
func parseTags(text string, limits actions.TagLimits) ([]*storepb.Tag, error) {
	const name = "Tags"
	if text == "" {
		return nil, nil
	}
	var rows []map[string]any
	if err := json.Unmarshal([]byte(text), &rows); err != nil || rows == nil {
		return nil, wire.Invalid(name, `it must be a JSON list of {"TagKey":...,"TagValue":...}`)
	}
	if len(rows) > limits.PerKey {
		return nil, wire.Invalid(name, "it has more than "+strconv.Itoa(limits.PerKey)+" tags")
	}
	tags := make([]*storepb.Tag, len(rows))
	seen := make(map[string]bool, len(rows))
	for i, row := range rows {
		tag, problem := parseTag(row, limits)
		if problem == "" && seen[tag.Key] {
			problem = "its TagKey is given twice"
		}
		if problem != "" {
			return nil, wire.Invalid(name, "tag "+actions.Decimal(int64(i+1))+": "+problem)
		}
		seen[tag.Key] = true
		tags[i] = tag
	}
	return tags, nil
}

// parseTag parses one tag. If the tag is invalid, it returns the reason.
func parseTag(row map[string]any, limits actions.TagLimits) (*storepb.Tag, string) {
	for field := range row {
		if field != "TagKey" && field != "TagValue" {
			return nil, "only the fields TagKey and TagValue are allowed"
		}
	}
	key, _ := row["TagKey"].(string)
	value, ok := row["TagValue"].(string)
	if !ok && row["TagValue"] != nil {
		return nil, "TagValue must be a string"
	}
	if problem := tagProblem(key, value, limits); problem != "" {
		return nil, problem
	}
	return &storepb.Tag{Key: key, Value: value}, ""
}

// isTagText reports whether text has only letters, marks, digits, spaces and the characters /\_-.+=:@. It skips
// newer characters, so that a stored tag with one can be found and removed. tagProblem rejects them in a new tag.
func isTagText(text string) bool {
	for _, r := range text {
		if workload.IsNewerCharacter(r) {
			continue
		}
		if !policy.IsTagCharacter(r) {
			return false
		}
	}
	return true
}

// maxTaggedKeys bounds the resources of one call (see Alibaba Cloud's page on TagResources).
const maxTaggedKeys = 50

// parseNumberedList returns the values of NAME.1, NAME.2 and so on, in order. It rejects a gap, an empty value, and any
// other parameter that starts with "NAME.". An absent list is empty.
func parseNumberedList(p wire.Params, name string, maxEntries int64) ([]string, error) {
	sent := p.Prefix(name + ".")
	if int64(len(sent)) > maxEntries {
		return nil, wire.Invalid(name, "it has more than "+actions.Decimal(maxEntries)+" entries")
	}
	values := make([]string, len(sent))
	for i := range values {
		entry := name + "." + actions.Decimal(int64(i+1))
		value, ok := p.Get(entry)
		if !ok {
			return nil, wire.Invalid(name, "its entries must be "+name+".1 to "+entry+", without a gap")
		}
		values[i] = value
		if value == "" {
			return nil, wire.Invalid(entry, "it is empty")
		}
	}
	return values, nil
}

// parseNumberedTags parses and validates Tag.1.Key, Tag.1.Value and so on. It rejects gaps, repeated keys and other
// fields. A missing value is empty.
func parseNumberedTags(c *actions.Call) ([]*storepb.Tag, error) {
	const name = "Tag"
	var tags []*storepb.Tag
	used := 0
	for i := int64(1); ; i++ {
		entry := name + "." + actions.Decimal(i)
		key, hasKey := c.Params.Get(entry + ".Key")
		value, hasValue := c.Params.Get(entry + ".Value")
		if !hasKey && !hasValue {
			break
		}
		if i > maxTags {
			return nil, wire.Invalid(name, "it has more than "+actions.Decimal(maxTags)+" tags")
		}
		if problem := tagProblem(key, value, defaultTagLimits); problem != "" {
			return nil, wire.Invalid(entry, problem)
		}
		tags = append(tags, &storepb.Tag{Key: key, Value: value})
		used++
		if hasKey && hasValue {
			used++
		}
	}
	if used != len(c.Params.Prefix(name+".")) {
		return nil, wire.Invalid(name, "its entries must be Tag.1.Key, Tag.1.Value and so on, without a gap")
	}
	seen := make(map[string]bool, len(tags))
	for i, tag := range tags {
		if seen[tag.Key] {
			return nil, wire.Invalid(name+"."+actions.Decimal(int64(i+1))+".Key", "it is given twice")
		}
		seen[tag.Key] = true
	}
	return tags, nil
}

// authorizeResourceKeys returns the keys that ResourceId.N names by ID or ARN, without duplicates, and checks the
// permission on each.
func authorizeResourceKeys(ctx context.Context, c *actions.Call) (ids []crypto.KeyID, err error) {
	if err := checkResourceType(c); err != nil {
		return nil, err
	}
	texts, err := parseNumberedList(c.Params, "ResourceId", maxTaggedKeys)
	if err != nil {
		return nil, err
	}
	seen := make(map[crypto.KeyID]bool, len(texts))
	for i, text := range texts {
		name := actions.ParseKeyRef(text, c.Config().RegionID, c.Config().Account)
		param := "ResourceId." + actions.Decimal(int64(i+1))
		if problem := actions.TextProblem(text, actions.MaxKeyIDChars); problem != "" {
			return nil, wire.Invalid(param, problem)
		}
		if name.Kind == actions.RefAlias {
			return nil, wire.Invalid(param, actions.ReasonIsAlias)
		}
		if err := c.AuthorizeKeyRefWrite(ctx, name, param, c.Action.Permissions[0].Action); err != nil {
			return nil, err
		}
		if !seen[name.ID] {
			seen[name.ID] = true
			ids = append(ids, name.ID)
		}
	}
	return ids, nil
}

// checkResourceType rejects any ResourceType other than "key".
func checkResourceType(c *actions.Call) error {
	if c.Params.Value("ResourceType") != "key" {
		return wire.Invalid("ResourceType", "it must be key, because secrets are not supported")
	}
	return nil
}

// tagProblem returns why a tag is invalid, or "".
func tagProblem(key, value string, limits actions.TagLimits) string {
	if problem := tagKeyProblem(key); problem != "" {
		return problem
	}
	switch {
	case utf8.RuneCountInString(value) > limits.ValueChars:
		return "the value must have at most " + strconv.Itoa(limits.ValueChars) + " characters"
	case !isTagText(value):
		return reasonTagCharacters
	case workload.HasNewerCharacter(key + value):
		return workload.ErrNewerCharacter.Error()
	}
	return ""
}

// tagKeyProblem returns why a tag key is invalid, or "".
func tagKeyProblem(key string) string {
	n := utf8.RuneCountInString(key)
	switch {
	case n == 0 || n > maxTagKeyChars:
		return "the key must have 1 to " + actions.Decimal(maxTagKeyChars) + " characters"
	case !isTagText(key):
		return reasonTagCharacters
	}
	for _, reserved := range policy.ReservedTagPrefixes {
		if strings.HasPrefix(key, reserved) {
			return "the key must not start with " + strings.Join(policy.ReservedTagPrefixes, " or ")
		}
	}
	return ""
}

const reasonTagCharacters = "only letters, digits, spaces and / \\ _ - . + = : @ are allowed"

var tagsParam = actions.ParamSpec{
	Name: "Tags", Type: actions.TypeJSON, Note: `list of {"TagKey":...,"TagValue":...}, at most 20`,
}
