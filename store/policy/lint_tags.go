package policy

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The longest key and value that a tag can get through any API.
const (
	MaxTagKeyChars   = 128
	MaxTagValueChars = 256
)

// ReservedTagPrefixes lists the prefixes that Alibaba Cloud reserves, and that no tag's key can have.
var ReservedTagPrefixes = []string{"aliyun", "acs:"}

// IsTagCharacter reports whether the key and the value of a tag can contain r.
func IsTagCharacter(r rune) bool {
	return unicode.In(r, unicode.Letter, unicode.Mark, unicode.Digit) || strings.ContainsRune(` /\_-.+=:@`, r)
}

// checkTagCondition reports a key, and each value, that no tag can have. Its comparison has the same result for every
// tag, also under a Not operator. entry is the condition's name in a finding.
func (l *linter) checkTagCondition(c *Condition, entry string) {
	needsMatch := !c.Holds(&Request{})
	if correction := tagKeyCorrection(c.name); correction != "" {
		l.report("Condition", entry, "names a key that no tag can have", correction)
		l.isVoid = l.isVoid || needsMatch
	}
	if c.kind != kindString {
		return
	}
	impossible := 0
	for _, value := range c.Values {
		if correction := tagValueCorrection(value, strings.HasSuffix(c.Operator, "Like")); correction != "" {
			finding := l.report("Condition", entry, "compares a tag with a value that no tag can have", correction)
			finding.Weakens = l.statement.Deny && !c.not
			impossible++
		}
	}
	l.isVoid = l.isVoid || needsMatch && !c.not && impossible == len(c.Values)
}

// tagKeyCorrection says how to fix a key that no tag can have. It returns "" for any other key.
func tagKeyCorrection(key string) string {
	for _, prefix := range ReservedTagPrefixes {
		if strings.HasPrefix(key, prefix) {
			return "the prefix " + prefix + " is reserved, so use another key"
		}
	}
	return tagTextCorrection(key, MaxTagKeyChars, "")
}

// tagValueCorrection is like tagKeyCorrection for a value, or for a pattern of values.
func tagValueCorrection(value string, isPattern bool) string {
	if isPattern {
		return tagTextCorrection(value, MaxTagValueChars, "*?")
	}
	correction := tagTextCorrection(value, MaxTagValueChars, "")
	if strings.ContainsAny(value, "*?") {
		correction += "; * and ? are wildcards only under StringLike and StringNotLike"
	}
	return correction
}

// tagTextCorrection names the first character of text that is neither a wildcard nor allowed in tags, or else a length
// above maxChars. It skips characters that this build's Unicode lacks, because a newer build may have stored them.
func tagTextCorrection(text string, maxChars int, wildcards string) string {
	for _, r := range text {
		switch {
		case IsTagCharacter(r), strings.ContainsRune(wildcards, r), unicode.Is(unicode.Cn, r):
		case strings.ContainsRune("$<{%", r):
			return fmt.Sprintf("replace the placeholder, because %.64q has the character %#U", text, r)
		default:
			return fmt.Sprintf("replace the character %#U in %.64q", r, text)
		}
	}
	if utf8.RuneCountInString(text)-strings.Count(text, "*") > maxChars {
		return fmt.Sprintf("shorten it to %d characters", maxChars)
	}
	return ""
}
