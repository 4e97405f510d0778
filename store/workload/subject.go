package workload

import (
	"errors"
	"fmt"
	"strings"
)

// MaxSubjectBytes limits a subject. It fits the longest name of a Kubernetes service account.
const MaxSubjectBytes = 400

// Match reports whether a subject matches a pattern, in which * stands for any text.
func Match(pattern, subject string) bool {
	prefix, pattern, hasWildcard := strings.Cut(pattern, "*")
	rest, ok := strings.CutPrefix(subject, prefix)
	if !ok || !hasWildcard {
		return ok && rest == ""
	}
	for {
		var part string
		part, pattern, hasWildcard = strings.Cut(pattern, "*")
		if !hasWildcard {
			return strings.HasSuffix(rest, part)
		}
		if _, rest, ok = strings.Cut(rest, part); !ok {
			return false
		}
	}
}

// Overlap reports whether any subject matches both patterns.
func Overlap(a, b string) bool {
	startA, _, hasWildcardA := strings.Cut(a, "*")
	startB, _, hasWildcardB := strings.Cut(b, "*")
	if !hasWildcardA || !hasWildcardB {
		return Match(a, b) || Match(b, a)
	}
	endA := a[strings.LastIndexByte(a, '*')+1:]
	endB := b[strings.LastIndexByte(b, '*')+1:]
	return (strings.HasPrefix(startA, startB) || strings.HasPrefix(startB, startA)) &&
		(strings.HasSuffix(endA, endB) || strings.HasSuffix(endB, endA))
}

// CheckSubject returns an error unless text can be the subject of a token.
func CheckSubject(text string) error {
	switch {
	case text == "":
		return errors.New("it is empty")
	case len(text) > MaxSubjectBytes:
		return fmt.Errorf("it is longer than %d bytes", MaxSubjectBytes)
	case !isPrintable(text):
		return errors.New("it has a character that is not printable")
	}
	return nil
}

// CheckSyntax returns an error if a pattern is malformed, or has a likely typing mistake.
func CheckSyntax(pattern string) error {
	switch {
	case strings.TrimSpace(pattern) != pattern:
		return errors.New("it starts or ends with white space")
	case strings.Contains(pattern, "?"):
		return errors.New("the only wildcard is *")
	}
	return CheckSubject(pattern)
}
