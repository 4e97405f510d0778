package policy

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// Matches reports whether a text fits a part of a Resource.
func Matches(written, text string) bool {
	p := newPattern(written, false)
	return p.match(text)
}

// Rewrite returns a policy for users in which each Resource and NotResource is what f makes of it. Restricts tells f that the user
// is allowed less by that resource. Where nothing changes, the document is returned as it is.
func Rewrite(document string, f func(resource string, restricts bool) string) (string, error) {
	p, err := Parse("", document)
	if err != nil {
		return "", err
	}
	statements := make([]object, len(p.Statements))
	changed := false
	for i, s := range p.Statements {
		if err := json.Unmarshal([]byte(s.Text), &statements[i]); err != nil {
			return "", err
		}
		member := "Resource"
		if s.resources.not {
			member = "NotResource"
		}
		before := texts(statements[i][member])
		after := slices.Clone(before)
		for j, resource := range before {
			after[j] = f(resource, s.Deny != s.resources.not)
		}
		if !slices.Equal(before, after) {
			statements[i][member], changed = marshal(after), true
		}
	}
	if !changed {
		return document, nil
	}
	return `{"Version":"1","Statement":` + strings.TrimSpace(string(marshal(statements))) + "}", nil
}

// marshal is for what came from JSON, which can't fail. It leaves <, > and & as short as they are.
func marshal(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(v)
	return b.Bytes()
}
