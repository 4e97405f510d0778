package policy

import (
	"strings"
	"unicode/utf8"
)

// pattern is a text in which * stands for any characters and ? for one.
type pattern struct {
	head, rest string // rest begins with the first of them
	anyCase    bool   // of ASCII letters
}

func newPattern(text string, anyCase bool) pattern {
	at := strings.IndexAny(text+"*", "*?")
	return pattern{text[:at], text[at:], anyCase}
}

func (p *pattern) match(text string) bool {
	n := len(p.head)
	if len(text) < n || p.rest == "" && len(text) > n {
		return false
	}
	return (text[:n] == p.head || p.anyCase && strings.EqualFold(text[:n], p.head)) && p.matchRest(text[n:])
}

// matchRest goes back to the last * only, which is enough: it takes no longer than the product of both lengths.
func (p *pattern) matchRest(text string) bool {
	rest, afterStar, atStar := p.rest, "", ""
	for text != "" {
		switch {
		case rest == "*":
			return true
		case rest != "" && rest[0] == '*':
			rest, afterStar, atStar = rest[1:], rest[1:], text
		case rest != "" && rest[0] == '?':
			rest, text = rest[1:], skipRune(text)
		case rest != "" && (rest[0] == text[0] || p.anyCase && lower(rest[0]) == lower(text[0])):
			rest, text = rest[1:], text[1:]
		case afterStar == "":
			return false
		default:
			atStar = skipRune(atStar)
			rest, text = afterStar, atStar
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
