package policy

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// Matches reports whether text matches the wildcard pattern written, which is a part of a Resource. The match is
// case-sensitive.
func Matches(written, text string) bool {
	p := newPattern(written, false)
	return p.match(text)
}

// Rewrite returns a policy for users with each Resource and NotResource entry replaced by the result of f. restricts is
// true if the entry reduces the user's permissions, as a Resource of a Deny or a NotResource of an Allow does. If no
// entry changes, Rewrite returns the document unchanged.
func Rewrite(document string, f func(resource string, restricts bool) string) (string, error) {
	p, err := Parse("", document)
	if err != nil {
		return "", err
	}
	statements := make([]jsonObject, len(p.Statements))
	changed := false
	for i, s := range p.Statements {
		if err := json.Unmarshal([]byte(s.Text), &statements[i]); err != nil {
			return "", err
		}
		field := "Resource"
		if s.resources.not {
			field = "NotResource"
		}
		before := parseStrings(statements[i][field])
		after := slices.Clone(before)
		for j, resource := range before {
			after[j] = f(resource, s.Deny != s.resources.not)
		}
		if !slices.Equal(before, after) {
			statements[i][field] = marshal(after)
			changed = true
		}
	}
	if !changed {
		return document, nil
	}
	return `{"Version":"1","Statement":` + strings.TrimSpace(string(marshal(statements))) + "}", nil
}

// marshal encodes a value that was decoded from JSON, which cannot fail, and appends a newline. It does not escape <, >
// and &, which would lengthen the document.
func marshal(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v)
	return b.Bytes()
}
