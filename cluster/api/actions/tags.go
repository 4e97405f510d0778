package actions

import (
	"encoding/json"
	"strings"
	"unicode"

	"meridian/cluster/api/wire"
	"meridian/store/storepb"
)

// Limits of the tags of one key; characters, not bytes.
const (
	maxTags          = 20
	maxTagKeyChars   = 128
	maxTagValueChars = 128
)

// reservedTagPrefixes lists the tag key prefixes that Alibaba Cloud reserves.
var reservedTagPrefixes = []string{"aliyun", "acs:"}

// parseTags parses a JSON list such as [{"TagKey":"k","TagValue":"v"}].
func parseTags(text string) ([]*storepb.Tag, error) {
	const name = "Tags"
	if text == "" {
		return nil, nil
	}
	var rows []map[string]any
	if err := json.Unmarshal([]byte(text), &rows); err != nil || rows == nil {
		return nil, wire.Invalid(name, `it must be a JSON list of {"TagKey":...,"TagValue":...}`)
	}
	if len(rows) > maxTags {
		return nil, wire.Invalid(name, "it has more than "+decimal(maxTags)+" tags")
	}
	tags := make([]*storepb.Tag, len(rows))
	seen := make(map[string]bool, len(rows))
	for i, row := range rows {
		tag, problem := parseTag(row)
		if problem == "" && seen[tag.Key] {
			problem = "its TagKey is given twice"
		}
		if problem != "" {
			return nil, wire.Invalid(name, "tag "+decimal(int64(i+1))+": "+problem)
		}
		seen[tag.Key] = true
		tags[i] = tag
	}
	return tags, nil
}

// parseTag parses one tag. If the tag is invalid, it returns the reason.
func parseTag(row map[string]any) (*storepb.Tag, string) {
	for field := range row {
		if field != "TagKey" && field != "TagValue" {
			return nil, "only TagKey and TagValue belong in it"
		}
	}
	key, _ := row["TagKey"].(string)
	value, ok := row["TagValue"].(string)
	if !ok && row["TagValue"] != nil {
		return nil, "TagValue must be a text"
	}
	if problem := tagProblem(key, value); problem != "" {
		return nil, problem
	}
	return &storepb.Tag{Key: key, Value: value}, ""
}

func isTagText(text string) bool {
	for _, r := range text {
		if !unicode.In(r, unicode.Letter, unicode.Mark, unicode.Digit) && !strings.ContainsRune(` /\_-.+=:@`, r) {
			return false
		}
	}
	return true
}
