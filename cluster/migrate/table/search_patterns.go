package table

import (
	"errors"
	"fmt"
	"path"
	"strings"
)

// ErrPattern means that a pattern for [OpenSearch] is malformed or matches nothing.
var ErrPattern = errors.New("cannot exclude")

// matchPatterns returns the names of the tables and columns that match any of the patterns. A name has the form
// SCHEMA.TABLE or SCHEMA.TABLE.COLUMN. A pattern that matches no such name is tried on the names without their schema.
func matchPatterns(patterns []string, tables []catalogTable) map[string]bool {
	matched := map[string]bool{}
	for _, pattern := range patterns {
		if !addMatches(matched, pattern, tables, true) {
			addMatches(matched, pattern, tables, false)
		}
	}
	return matched
}

// checkPatterns returns [ErrPattern] if a pattern is malformed or matches nothing.
func checkPatterns(patterns []string, tables []catalogTable) error {
	for _, pattern := range patterns {
		if _, err := path.Match(pattern, ""); err != nil {
			return fmt.Errorf("%w %q: %w", ErrPattern, pattern, err)
		}
		if pattern != "*" && len(matchPatterns([]string{pattern}, tables)) == 0 {
			return fmt.Errorf("%w %q: it matches no table and no column. Names have the form SCHEMA.TABLE or "+
				"SCHEMA.TABLE.COLUMN, and are case-sensitive. A partition counts as a part of its table", ErrPattern, pattern)
		}
	}
	return nil
}

// addMatches adds the full names of the places that match a pattern, and reports whether there are any.
func addMatches(matched map[string]bool, pattern string, tables []catalogTable, withSchema bool) (found bool) {
	withoutSlash := strings.NewReplacer("/", "\x00") // path.Match would end a * there
	pattern = withoutSlash.Replace(pattern)
	try := func(schema, name string) {
		full := schema + "." + name
		if withSchema {
			name = full
		}
		if matches, err := path.Match(pattern, withoutSlash.Replace(name)); err == nil && matches {
			matched[full] = true
			found = true
		}
	}
	for _, t := range tables {
		try(t.schema, t.name)
		for _, c := range t.columns {
			try(t.schema, t.name+"."+c.name)
		}
	}
	return found
}

// literalPattern returns the pattern that matches only the given name.
func literalPattern(name string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(name)
}
