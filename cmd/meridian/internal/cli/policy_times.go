package cli

import "regexp"

var (
	// dateCondition matches an operator for dates with its values. It cannot match within a string, whose quotes are
	// escaped.
	dateCondition = regexp.MustCompile(`"(\w+:)?Date\w+"\s*:\s*\{[^{}]*\}`)
	spacedTime    = regexp.MustCompile(`("\d{4}-\d\d-\d\d) (\d\d:)`)
)

// NormalizePolicyTimes replaces the space between a date and a time with the T that a region requires. It changes only
// the values of a policy's date conditions.
func NormalizePolicyTimes(document []byte) []byte {
	return dateCondition.ReplaceAllFunc(document, func(condition []byte) []byte {
		return spacedTime.ReplaceAll(condition, []byte("${1}T${2}"))
	})
}
