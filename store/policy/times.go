package policy

import "strings"

// NormalizeTimes replaces the space between a date and a time with the T that the parser requires. It changes only the
// values of date conditions, and keeps the rest of the text. A document that is not JSON is returned as it is, for the
// parser to reject.
//
// The parser itself cannot accept the space, because the nodes of older builds must read every stored policy alike.
func NormalizeTimes(document string) string {
	normalized, err := mapStrings(document, func(at position, value, escaped string) string {
		withT := strings.Replace(value, " ", "T", 1)
		_, isTime := kindDate.parse(withT)
		if !isTime || !comparesDates(at.operator) {
			return escaped
		}
		return escapeLike(escaped, withT)
	})
	if err != nil {
		return document
	}
	return normalized
}

// comparesDates reports whether an operator, with or without a quantifier, is one for dates.
func comparesDates(operator string) bool {
	name := operator[strings.IndexByte(operator, ':')+1:]
	return strings.HasPrefix(name, "Date")
}
