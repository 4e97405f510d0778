package policy

import (
	"strings"
	"unicode/utf8"
)

// pattern is a text in which * stands for any characters and ? for one.
type pattern struct {
	head, rest, tail string // rest is from the first of them to the last; the ARNs of keys differ in the tail
	anyCase          bool   // of ASCII letters
}

func newPattern(text string, anyCase bool) pattern {
	from := strings.IndexAny(text+"*", "*?")
	to := max(from, strings.LastIndexAny(text, "*?")+1)
	return pattern{text[:from], text[from:to], text[to:], anyCase}
}

// String returns the pattern as it was written.
func (p pattern) String() string { return p.head + p.rest + p.tail }

func (p *pattern) match(text string) bool {
	from := len(p.head)
	to := len(text) - len(p.tail)
	if to < from || p.rest == "" && to > from {
		return false
	}
	return p.same(text[:from], p.head) && p.same(text[to:], p.tail) && p.matchRest(text[from:to])
}

func (p *pattern) same(a, b string) bool { return a == b || p.anyCase && strings.EqualFold(a, b) }

// matchRest goes back to the last * only, which is enough: it takes no longer than the product of both lengths.
func (p *pattern) matchRest(text string) bool {
	rest := p.rest
	afterStar := ""
	atStar := ""
	for text != "" {
		switch {
		case rest == "*":
			return true
		case rest != "" && rest[0] == '*':
			rest, afterStar, atStar = rest[1:], rest[1:], text
		case rest != "" && rest[0] == '?':
			rest, text = rest[1:], skipRune(text)
		case rest != "" && (rest[0] == text[0] || p.anyCase && lower(rest[0]) == lower(text[0])):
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

// patterns are an Action or a Resource, or their Not forms.
type patterns struct {
	any []pattern
	not bool
}

func (ps *patterns) match(text string) bool {
	for i := range ps.any {
		if ps.any[i].match(text) {
			return !ps.not
		}
	}
	return ps.not
}
