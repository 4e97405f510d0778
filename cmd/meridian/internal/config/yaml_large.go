package config

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"meridian/store/textfile"
)

// largeFileBytes is the size from which a file is checked for the right kind before it is parsed. The parser can take
// seconds for a file near the size limit. A smaller file is always parsed, which gives better errors.
const largeFileBytes = 256 << 10

// escapedLetter matches the ways in which a quoted YAML string can hide a letter.
var escapedLetter = regexp.MustCompile(`\\((x|u00|U000000)[4-7]|\n)`)

// IsLargeWithoutField reports whether a YAML text is large, and cannot contain the field name in any spelling that
// [ParseYAMLFields] takes.
func IsLargeWithoutField(text []byte, name string) bool {
	if len(text) < largeFileBytes || escapedLetter.Match(text) {
		return false
	}
	return !strings.Contains(textfile.FoldName(string(text)), textfile.FoldName(name))
}

// firstEntry matches the start of a YAML document that is a list or a mapping. It captures the mapping's first key.
var firstEntry = regexp.MustCompile(`^(?:\s|#.*\n|---\s)*(?:\[|-\s|\{?\s*"?(\w[\w.-]*)"?:(?:\s|["\[{\d]))`)

// checkLargeConfig returns an error if a text is large, and its start shows that it is not a configuration.
func checkLargeConfig(text []byte) *YAMLError {
	if len(text) < largeFileBytes {
		return nil
	}
	const startBytes = 4096
	m := firstEntry.FindSubmatch(text[:startBytes])
	if m == nil || fieldNamed(schema(), string(m[1])) != nil {
		return nil
	}
	start := "a list"
	if len(m[1]) > 0 {
		start = fmt.Sprintf("the unknown key %q", m[1])
	}
	line := 1 + bytes.Count(bytes.TrimRight(m[0], "\n"), []byte("\n"))
	return &YAMLError{line, "this large file is not a configuration: it starts with " + start}
}
