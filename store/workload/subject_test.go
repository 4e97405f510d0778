package workload

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestCheckSyntax(t *testing.T) {
	for _, pattern := range []string{"*", "repo:acme/*", "a subject with spaces", strings.Repeat("s", MaxSubjectBytes)} {
		if err := CheckSyntax(pattern); err != nil {
			t.Errorf("%q: %v", pattern, err)
		}
	}
	for _, pattern := range []string{
		"", "repo:acm?/app", "repo:acme/app\n", " repo:acme/app", "repo:acme/\u202eapp", "\xff",
		strings.Repeat("s", MaxSubjectBytes+1),
	} {
		if CheckSyntax(pattern) == nil {
			t.Errorf("%q is accepted", pattern)
		}
	}
}

// FuzzMatch compares Match with a regular expression in which each * of the pattern matches any text.
func FuzzMatch(f *testing.F) {
	f.Add("repo:acme/*:ref:*", "repo:acme/app:ref:main")
	f.Add("a*ab", "aab")
	f.Add("ab*ba", "aba")
	f.Add("a*b*b", "ab")
	f.Add("a", "ab")
	f.Add("a.c", "abc")
	f.Fuzz(func(t *testing.T, pattern, subject string) {
		if !utf8.ValidString(pattern) || !utf8.ValidString(subject) || len(pattern) > MaxSubjectBytes {
			return
		}
		reference := regexp.MustCompile(`(?s)^` + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + `$`)
		if got := Match(pattern, subject); got != reference.MatchString(subject) {
			t.Errorf("Match(%q, %q) = %t", pattern, subject, got)
		}
	})
}

// Two patterns overlap if some subject matches both.
func TestOverlap(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		want bool
	}{
		{"a", "a", true},
		{"a", "b", false},
		{"a*", "ab", true},
		{"a*c", "ab", false},
		{"a*", "ab*", true},
		{"ab*", "ac*", false},
		{"repo:acme/app:*", "repo:acme/*:ref:main", true},
		{"a*b", "a*c", false},
		{"a*x*c", "a*y*bc", true},
	} {
		if Overlap(tt.a, tt.b) != tt.want || Overlap(tt.b, tt.a) != tt.want {
			t.Errorf("Overlap(%q, %q) is not %t", tt.a, tt.b, tt.want)
		}
	}
}

func TestMatchNeedsEveryPartBetweenWildcards(t *testing.T) {
	const pattern = "repo:*:ref:*:env:*"
	for subject, want := range map[string]bool{
		"repo:app:ref:main:env:prod": true,
		"repo:app:env:prod":          false,
		"repo:app:ref:main":          false,
		"repo:app:env:prod:ref:main": false,
	} {
		if got := Match(pattern, subject); got != want {
			t.Errorf("Match(%q, %q) = %t, want %t", pattern, subject, got, want)
		}
	}
}
