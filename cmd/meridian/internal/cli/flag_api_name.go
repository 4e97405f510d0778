package cli

import (
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/store/typo"
)

// ParseAPIName returns the element of names that equals a flag's value, ignoring case. An empty value yields "" without
// an error.
func ParseAPIName(flag, text string, names []string) (string, error) {
	if text == "" {
		return "", nil
	}
	i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(text, name) })
	if i < 0 {
		return "", clierr.UsageError("%s %q: expected %s", flag, text, typo.OrList(names))
	}
	return names[i], nil
}
