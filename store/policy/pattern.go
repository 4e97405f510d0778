package policy

import (
	"strings"
	"unicode/utf8"
)

// A pattern is a string in which * matches any sequence of characters and ? matches one character. It is split so that
// the literal ends, where key ARNs differ, can be compared first.
type pattern struct {
	prefix, middle, suffix string // middle extends from the first wildcard to the last
	ignoreCase             bool   // for ASCII letters
}

func newPattern(text string, ignoreCase bool) pattern {
	from := strings.IndexAny(text+"*", "*?")
	to := max(from, strings.LastIndexAny(text, "*?")+1)
	return pattern{text[:from], text[from:to], text[to:], ignoreCase}
}

// String returns the pattern as it was written.
func (p pattern) String() string { return p.prefix + p.middle + p.suffix }

func (p *pattern) match(text string) bool {
	from := len(p.prefix)
	to := len(text) - len(p.suffix)
	if to < from || p.middle == "" && to > from {
		return false
	}
	return p.equal(text[:from], p.prefix) && p.equal(text[to:], p.suffix) && p.matchMiddle(text[from:to])
}

func (p *pattern) equal(a, b string) bool { return a == b || p.ignoreCase && strings.EqualFold(a, b) }

// matchMiddle matches text against the wildcard part of the pattern. It backtracks only to the most recent *, which is
// sufficient, so its time is bounded by the product of the two lengths.
func (p *pattern) matchMiddle(text string) bool {
	rest := p.middle
	afterStar := "" // the pattern after the most recent *
	atStar := ""    // the text at which matching afterStar was last tried
	for text != "" {
		switch {
		case rest == "*":
			return true
		case rest != "" && rest[0] == '*':
			rest = rest[1:]
			afterStar = rest
			atStar = text
		case rest != "" && rest[0] == '?':
			rest = rest[1:]
			text = skipRune(text)
		case rest != "" && (rest[0] == text[0] || p.ignoreCase && lower(rest[0]) == lower(text[0])):
			rest = rest[1:]
			text = text[1:]
		case afterStar == "":
			return false
		default:
			atStar = skipRune(atStar)
			rest = afterStar
			text = atStar
		}
	}
	return strings.TrimLeft(rest, "*") == ""
}

func skipRune(text string) string {
	_, size := utf8.DecodeRuneInString(text)
	return text[size:]
}

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}

// A patternList is an Action or Resource element, which matches if any entry does. With not set, it is a NotAction or
// NotResource element, which matches if no entry does.
type patternList struct {
	entries []pattern
	not     bool
}

func (ps *patternList) match(text string) bool {
	for i := range ps.entries {
		if ps.entries[i].match(text) {
			return !ps.not
		}
	}
	return ps.not
}

// namesKey reports whether an entry of a Resource element matches a key's ARN and ends with the key's id.
func (ps *patternList) namesKey(arn string) bool {
	id := arn[strings.LastIndexByte(arn, '/')+1:]
	for i := range ps.entries {
		if e := &ps.entries[i]; !ps.not && e.match(arn) && strings.HasSuffix(e.String(), id) {
			return true
		}
	}
	return false
}
