package migrate

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"meridian/crypto"
)

// ContextRules derive the encryption context of a row's new blob from the row's current context. Each rule sets or
// removes one name. All other names are copied.
type ContextRules []contextRule

type contextRule struct {
	name, value string
	remove      bool
}

// ParseContextRules parses rules of the form NAME=VALUE, which sets a name, or NAME, which removes it. A name may
// appear in only one rule.
func ParseContextRules(texts []string) (ContextRules, error) {
	var rules ContextRules
	for _, text := range texts {
		name, value, sets := strings.Cut(text, "=")
		switch {
		case name == "":
			return nil, fmt.Errorf("%q: use NAME=VALUE to set an entry, or NAME to remove it", text)
		case !utf8.ValidString(text):
			return nil, fmt.Errorf("%q is not UTF-8", text)
		case slices.ContainsFunc(rules, func(r contextRule) bool { return r.name == name }):
			return nil, fmt.Errorf("%q appears in two rules", name)
		}
		rules = append(rules, contextRule{name: name, value: value, remove: !sets})
	}
	return rules, nil
}

// Map returns the result of applying the rules to a context. Its errors are of type [*crypto.ContextError].
func (rules ContextRules) Map(from crypto.Context) (crypto.Context, error) {
	pairs := slices.DeleteFunc(from.Pairs(), func(p crypto.Pair) bool {
		return slices.ContainsFunc(rules, func(r contextRule) bool { return r.name == p.Name })
	})
	for _, r := range rules {
		if !r.remove {
			pairs = append(pairs, crypto.Pair{Name: r.name, Value: r.value})
		}
	}
	return crypto.NewContext(pairs)
}
