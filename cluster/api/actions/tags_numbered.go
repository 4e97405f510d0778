package actions

import (
	"context"
	"strings"
	"unicode/utf8"

	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store/storepb"
)

// maxTaggedKeys bounds the resources of one call (see Alibaba Cloud's page on TagResources).
const maxTaggedKeys = 50

// parseNumberedList returns the values of NAME.1, NAME.2 and so on, in order. It rejects a gap, an empty value, and any
// other parameter that starts with "NAME.". An absent list is empty.
func parseNumberedList(p wire.Params, name string, maxEntries int64) ([]string, error) {
	sent := p.Prefix(name + ".")
	if int64(len(sent)) > maxEntries {
		return nil, wire.Invalid(name, "it has more than "+decimal(maxEntries)+" entries")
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

// parseNumberedTags parses Tag.1.Key, Tag.1.Value and so on. It rejects gaps and other fields.
func (c *Call) parseNumberedTags() ([]*storepb.Tag, error) {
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
		if problem := tagProblem(key, value); problem != "" {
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
			return nil, wire.Invalid(name+"."+decimal(int64(i+1))+".Key", "it is given twice")
		}
		seen[tag.Key] = true
	}
	return tags, nil
}

// authorizeResourceKeys returns the keys that ResourceId.N names by ID or ARN, without duplicates, and checks the
// permission on each.
func (c *Call) authorizeResourceKeys(ctx context.Context) (ids []crypto.KeyID, err error) {
	if err := c.checkResourceType(); err != nil {
		return nil, err
	}
	texts, err := parseNumberedList(c.Params, "ResourceId", maxTaggedKeys)
	if err != nil {
		return nil, err
	}
	seen := make(map[crypto.KeyID]bool, len(texts))
	for i, text := range texts {
		name := parseKeyRef(text, c.service.cfg.RegionID, c.service.cfg.Account)
		param := "ResourceId." + decimal(int64(i+1))
		if problem := textProblem(text, maxKeyIDChars); problem != "" {
			return nil, wire.Invalid(param, problem)
		}
		if name.kind == refAlias {
			return nil, wire.Invalid(param, "it must be a key id or key ARN, not an alias")
		}
		if err := c.authorizeKeyRefWrite(ctx, name, param, c.Action.Permissions[0].Action); err != nil {
			return nil, err
		}
		if !seen[name.id] {
			seen[name.id] = true
			ids = append(ids, name.id)
		}
	}
	return ids, nil
}

// checkResourceType rejects any ResourceType other than "key".
func (c *Call) checkResourceType() error {
	if c.Params.Value("ResourceType") != "key" {
		return wire.Invalid("ResourceType", "secrets are not served here; key is")
	}
	return nil
}

// tagProblem returns why a tag is invalid, or "".
func tagProblem(key, value string) string {
	if problem := tagKeyProblem(key); problem != "" {
		return problem
	}
	switch {
	case utf8.RuneCountInString(value) > maxTagValueChars:
		return "the value must have at most " + decimal(maxTagValueChars) + " characters"
	case !isTagText(value):
		return reasonTagCharacters
	}
	return ""
}

// tagKeyProblem returns why a tag key is invalid, or "".
func tagKeyProblem(key string) string {
	n := utf8.RuneCountInString(key)
	switch {
	case n == 0 || n > maxTagKeyChars:
		return "the key must have 1 to " + decimal(maxTagKeyChars) + " characters"
	case !isTagText(key):
		return reasonTagCharacters
	}
	for _, reserved := range reservedTagPrefixes {
		if strings.HasPrefix(key, reserved) {
			return "the key must not start with " + strings.Join(reservedTagPrefixes, " or ")
		}
	}
	return ""
}

const reasonTagCharacters = `only letters, digits, blanks and / \ _ - . + = : @ are allowed`
