package policy

import (
	"regexp"
	"slices"
	"strings"
)

// template is the set of resources that a request can have for one form of ARN, such as all key ARNs of a region.
type template struct {
	text   string // the ARN, with placeholders (variableWords) for the parts that vary
	tokens []token
}

// A token matches one character from chars or, if repeats is set, any number of them.
type token struct {
	chars   string
	repeats bool
}

const (
	digits       = "0123456789"
	lowerCase    = "abcdefghijklmnopqrstuvwxyz"
	alphanumeric = digits + lowerCase + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	hexDigits    = digits + "abcdef"
	userChars    = alphanumeric + "._-"
)

var variableWords = regexp.MustCompile(`REGION|ACCOUNT|KEYID|USERNAME|POLICYNAME|NAME`)

// variableChars are the characters that each placeholder other than KEYID can stand for.
var variableChars = map[string]string{
	"REGION":     lowerCase + digits + "-",
	"ACCOUNT":    digits,
	"USERNAME":   userChars,
	"POLICYNAME": alphanumeric + "-",
	"NAME":       alphanumeric + "_/-",
}

// newTemplate splits text into literal parts and variables.
func newTemplate(text string) *template {
	t := &template{text: text}
	done := 0
	for _, at := range variableWords.FindAllStringIndex(text, -1) {
		t.appendLiteral(text[done:at[0]])
		t.appendVariable(text[at[0]:at[1]])
		done = at[1]
	}
	t.appendLiteral(text[done:])
	return t
}

func (t *template) appendLiteral(text string) {
	for _, char := range text {
		t.tokens = append(t.tokens, token{chars: string(char)})
	}
}

// appendVariable appends the tokens of a placeholder: a UUID for KEYID, and otherwise one or more of its characters.
func (t *template) appendVariable(word string) {
	if word != "KEYID" {
		t.tokens = append(t.tokens, token{chars: variableChars[word]}, token{chars: variableChars[word], repeats: true})
		return
	}
	for i, length := range []int{8, 4, 4, 4, 12} {
		if i > 0 {
			t.appendLiteral("-")
		}
		t.tokens = append(t.tokens, slices.Repeat([]token{{chars: hexDigits}}, length)...)
	}
}

// intersects reports whether a pattern matches any resource of the template.
func (t *template) intersects(pattern string) bool {
	// reached[i] says that the pattern so far can match a text that ends before token i.
	reached := make([]bool, len(t.tokens)+1)
	next := make([]bool, len(reached))
	reached[0] = true
	for _, char := range pattern {
		clear(next)
		for i, token := range t.tokens {
			switch {
			case !reached[i]:
			case char == '*':
				next[i] = true
				reached[i+1] = true
			case token.repeats:
				next[i] = next[i] || token.accepts(char)
				reached[i+1] = true
			default:
				next[i+1] = token.accepts(char)
			}
		}
		if char == '*' {
			next[len(t.tokens)] = reached[len(t.tokens)]
		}
		reached, next = next, reached
	}
	last := len(t.tokens) - 1
	return reached[last+1] || reached[last] && t.tokens[last].repeats
}

func (t token) accepts(char rune) bool { return char == '?' || strings.ContainsRune(t.chars, char) }

// isCoveredBy reports whether a pattern is certain to match every resource of the template.
func (t *template) isCoveredBy(p pattern) bool {
	// Only a * can match the control character that replaces each variable part.
	return !strings.ContainsAny(p.String(), "?\x00") && p.match(variableWords.ReplaceAllString(t.text, "\x00"))
}

// canMatch reports whether a Resource or NotResource element can match a resource of the template.
func (ps *patternList) canMatch(t *template) bool {
	if ps.not {
		return !slices.ContainsFunc(ps.entries, t.isCoveredBy)
	}
	return slices.ContainsFunc(ps.entries, func(p pattern) bool { return t.intersects(p.String()) })
}
