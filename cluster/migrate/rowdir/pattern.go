package rowdir

import (
	"path"
	"regexp"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

// IsExtended reports whether a pattern means more than it does to [path.Match]: it has a ** in a path, or a shell's "[!".
func IsExtended(glob string) bool {
	return strings.Contains(glob, "**") && strings.Contains(glob, "/") || strings.Contains(glob, "[!")
}

// matcher returns a function that reports whether a relative path matches the pattern, which must be valid.
func (c Config) matcher() func(at string) bool {
	if IsExtended(c.Glob) && !c.LegacyGlob {
		glob := toDoublestar(c.Glob)
		return func(at string) bool { return doublestar.MatchUnvalidated(glob, at) }
	}
	return func(at string) bool {
		if !strings.Contains(c.Glob, "/") {
			at = path.Base(at)
		}
		matches, _ := path.Match(c.Glob, at)
		return matches
	}
}

// specialSyntax matches an escaped character, a character class, several stars or a brace.
var specialSyntax = regexp.MustCompile(`\\.|\[(\\.|[^\]])*\]|\*\*+|[{}]`)

// toDoublestar translates a pattern for the library. Braces stay literal, as in other patterns. A ** within
// a name also matches any depth, where the library would take it for a single star.
func toDoublestar(glob string) string {
	translate := func(special string) string {
		switch {
		case strings.HasPrefix(special, "**"):
			return "{*,*/**/*}"
		case special == "{", special == "}":
			return `\` + special
		}
		return special
	}
	names := strings.Split(glob, "/")
	if len(names) == 1 {
		names = []string{"**", glob}
	}
	for i, name := range names {
		if name != "**" {
			names[i] = specialSyntax.ReplaceAllStringFunc(name, translate)
		}
	}
	return strings.Join(names, "/")
}
