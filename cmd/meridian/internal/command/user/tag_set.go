package user

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
	"meridian/store/policy"
)

const tagHelp = `--tag NAME=VALUE, in place of --key, names every key that has all the given tags,
now or later. So whoever may tag a key can add it to the set. A tag grants only
actions that symmetric keys have, so not sign or mac. If other keys have the action
too, as with describe or kms:ScheduleKeyDeletion, it covers tagged keys of any spec.`

// allKeys is the resource of a statement that selects keys by their tags.
const allKeys = "acs:kms:*:*:key/*"

// tagSet stands for the keys that have all of these tags.
type tagSet map[string]string

// parseTagSet parses the values of --tag. It rejects characters that no tag can have, such as a wildcard.
func parseTagSet(pairs []string) (tagSet, error) {
	tags, err := cli.ParseTagFilter(pairs, false)
	set := tagSet{}
	for _, tag := range tags {
		pair := tag.Name + "=" + tag.Value
		if strings.ContainsFunc(pair, func(r rune) bool { return !policy.IsTagCharacter(r) }) {
			return nil, clierr.UsageError(
				`--tag %q: a tag has only letters, digits, spaces and /\_-.+=:@; repeat --tag for a second tag`, pair)
		}
		set[tag.Name] = tag.Value
	}
	return set, err
}

// id identifies the set as an id does a key. It is empty if there are no tags.
func (t tagSet) id() string {
	if len(t) == 0 {
		return ""
	}
	text, _ := json.Marshal(t) // cannot fail for strings
	return string(text)
}

// foldTags returns the tags in the id of a tagSet, in lower case and sorted. No tag contains a comma.
func foldTags(id string) []string {
	return slices.Sorted(strings.SplitSeq(strings.ToLower(strings.Trim(id, "{}")), ","))
}

// asKey returns a symmetric key that stands for the whole set.
func (t tagSet) asKey() kms.Key { return kms.Key{ID: t.id(), ARN: allKeys, Spec: "Aliyun_AES_256"} }

// restrict adds the tags to the conditions of a statement.
func (t tagSet) restrict(s *allowStatement) {
	for name, value := range t {
		if s.Condition == nil {
			s.Condition = map[string]map[string]string{}
		}
		if s.Condition["StringEquals"] == nil {
			s.Condition["StringEquals"] = map[string]string{}
		}
		s.Condition["StringEquals"][policy.KeyTag+name] = value
	}
}

// cutTags is the reverse of restrict. It does not change its argument.
func cutTags(condition map[string]map[string]string) (tags tagSet, rest map[string]map[string]string) {
	tags = tagSet{}
	equal := maps.Clone(condition["StringEquals"])
	for key, value := range equal {
		if name, isTag := strings.CutPrefix(key, policy.KeyTag); isTag {
			tags[name] = value
			delete(equal, key)
		}
	}
	rest = maps.Clone(condition)
	delete(rest, "StringEquals")
	switch {
	case len(equal) > 0:
		rest["StringEquals"] = equal
	case len(rest) == 0:
		rest = nil
	}
	return tags, rest
}

var namedKey = regexp.MustCompile(`:key/[^*]`)

// selectsKeys reports whether a condition picks a statement's keys by a tag, rather than restricts keys that it names.
func selectsKeys(s policy.Statement, c policy.Condition) bool {
	return strings.HasPrefix(c.Key, policy.KeyTag) && !namedKey.MatchString(s.Text)
}

// reaches reports whether a statement allows one of the actions on k, or on a key of the set that k stands for, under
// any condition on the request. If it cannot read the tags, it warns and assumes that it does.
func (a *accessChange) reaches(
	ctx context.Context, s *cli.Session, statement policy.Statement, actions []string, k kms.Key,
) bool {
	covers := func(arn string) bool {
		return !statement.Deny && slices.ContainsFunc(actions, func(action string) bool {
			return statement.Covers(a.request(action, arn))
		})
	}
	selectors := slices.DeleteFunc(slices.Clone(statement.Conditions), func(c policy.Condition) bool {
		return !selectsKeys(statement, c)
	})
	var isReached bool
	var err error
	switch {
	case k.ARN == allKeys:
		isReached, err = a.reachesSet(ctx, s.Probe(), selectors, covers)
	case covers(a.adopter.KeyARN(k)):
		isReached, err = hasTags(ctx, s.Probe(), k.ID, selectors)
	}
	if err != nil {
		s.WarnAlways("the keys' tags could not be checked, so they are assumed to match: %s", err)
	}
	return isReached || err != nil
}

// hasTags reports whether a key meets the conditions on its tags.
func hasTags(ctx context.Context, s *cli.Session, id string, selectors []policy.Condition) (bool, error) {
	if len(selectors) == 0 {
		return true, nil
	}
	tags, err := s.ListTags(ctx, id)
	if kms.HasErrorCode(err, protocol.CodeForbiddenKeyNotFound) {
		return false, nil
	}
	request := policy.Request{Tags: tagSet{}}
	for _, tag := range tags {
		request.Tags[tag.Name] = tag.Value
	}
	return !slices.ContainsFunc(selectors, func(c policy.Condition) bool { return !c.Holds(&request) }), err
}

// reachesSet reports whether a key of --tag is covered, and meets the conditions on its tags.
func (a *accessChange) reachesSet(
	ctx context.Context, s *cli.Session, selectors []policy.Condition, covers func(arn string) bool,
) (bool, error) {
	tags := maps.Clone(a.grant.set)
	for _, c := range selectors {
		name := strings.TrimPrefix(c.Key, policy.KeyTag)
		switch {
		case a.grant.set[name] != "" && !c.Holds(&policy.Request{Tags: a.grant.set}):
			return false, nil
		case c.Operator == "StringEquals" && len(c.Values) == 1:
			tags[name] = c.Values[0]
		}
	}
	if len(tags) == len(a.grant.set) && covers(allKeys) {
		return true, nil
	}
	var withheld error
	scan := kms.KeyScan{OnWithheld: func(permission string) {
		if permission != "kms:ListAliases" {
			withheld = fmt.Errorf("you lack %s", permission)
		}
	}}
	for name, value := range tags {
		scan.Tags = append(scan.Tags, kms.Tag{Name: name, Value: value})
	}
	for k, err := range s.ScanKeys(ctx, scan) {
		if err != nil || covers(a.adopter.KeyARN(k)) {
			return true, err
		}
	}
	return false, withheld
}
