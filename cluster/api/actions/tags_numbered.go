package actions

import (
	"context"
	"strings"
	"unicode/utf8"

	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store/storepb"
)

// maxTaggedKeys is how many resources one call may name (API page TagResources).
const maxTaggedKeys = 50

// numbered reads NAME.1, NAME.2 and so on, in order: a gap, an empty value and anything else that starts with NAME. are
// refused. A list that is not there is empty.
func numbered(p wire.Params, name string, most int64) ([]string, error) {
	sent := p.Prefix(name + ".")
	if int64(len(sent)) > most {
		return nil, wire.Invalid(name, "it has more than "+decimal(most)+" entries")
	}
	values := make([]string, len(sent))
	for i := range values {
		entry := name + "." + decimal(int64(i+1))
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

// numberedTags reads Tag.1.Key, Tag.1.Value and so on. Fields other than these, and gaps, are refused.
func (c *Call) numberedTags() ([]*storepb.Tag, error) {
	const name = "Tag"
	var tags []*storepb.Tag
	used := 0
	for i := int64(1); ; i++ {
		entry := name + "." + decimal(i)
		key, hasKey := c.Params.Get(entry + ".Key")
		value, hasValue := c.Params.Get(entry + ".Value")
		if !hasKey && !hasValue {
			break
		}
		if i > maxTags {
			return nil, wire.Invalid(name, "it has more than "+decimal(maxTags)+" tags")
		}
		if fault := tagFault(key, value); fault != "" {
			return nil, wire.Invalid(entry, fault)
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
			return nil, wire.Invalid(name+"."+decimal(int64(i+1))+".Key", "it is given twice")
		}
		seen[tag.Key] = true
	}
	return tags, nil
}

// resourceKeys reads ResourceId.N, which name keys by id or ARN, and judges the permission on each. A key that is named
// twice counts once.
func (c *Call) resourceKeys(ctx context.Context) (ids []crypto.KeyID, err error) {
	if err := c.onlyKeys(); err != nil {
		return nil, err
	}
	texts, err := numbered(c.Params, "ResourceId", maxTaggedKeys)
	if err != nil {
		return nil, err
	}
	seen := make(map[crypto.KeyID]bool, len(texts))
	for i, text := range texts {
		name := parseKeyName(text, c.service.cfg.RegionID, c.service.cfg.Account)
		param := "ResourceId." + decimal(int64(i+1))
		if fault := textFault(text, maxKeyIDChars); fault != "" {
			return nil, wire.Invalid(param, fault)
		}
		if name.kind == nameAlias {
			return nil, wire.Invalid(param, "it must be a key id or key ARN, not an alias")
		}
		if err := c.authorizeWritten(ctx, name, param, c.Action.Permissions[0].Action); err != nil {
			return nil, err
		}
		if !seen[name.id] {
			seen[name.id] = true
			ids = append(ids, name.id)
		}
	}
	return ids, nil
}

// onlyKeys refuses resources of other types.
func (c *Call) onlyKeys() error {
	if c.Params.Value("ResourceType") != "key" {
		return wire.Invalid("ResourceType", "secrets are not served here; key is")
	}
	return nil
}

// tagFault says what is wrong with a tag, empty if nothing is.
func tagFault(key, value string) string {
	if fault := tagKeyFault(key); fault != "" {
		return fault
	}
	switch {
	case utf8.RuneCountInString(value) > maxTagValueChars:
		return "the value must have at most " + decimal(maxTagValueChars) + " characters"
	case !isTagText(value):
		return tagCharacters
	}
	return ""
}

// tagKeyFault says what is wrong with a tag key, empty if nothing is.
func tagKeyFault(key string) string {
	switch n := utf8.RuneCountInString(key); {
	case n == 0 || n > maxTagKeyChars:
		return "the key must have 1 to " + decimal(maxTagKeyChars) + " characters"
	case !isTagText(key):
		return tagCharacters
	}
	for _, reserved := range reservedTagPrefixes {
		if strings.HasPrefix(key, reserved) {
			return "the key must not start with " + strings.Join(reservedTagPrefixes, " or ")
		}
	}
	return ""
}

const tagCharacters = `only letters, digits, blanks and / \ _ - . + = : @ are allowed`
