package report

import (
	"regexp"
	"strings"

	"meridian/cluster/migrate/journal"
)

// SharedError lists the failed rows that have the same error, in their original order. It is never empty.
type SharedError []journal.Failure

var (
	// occurrencePattern matches the parts of a reason that change with each attempt: a request id, and the path of a
	// temporary file.
	occurrencePattern = regexp.MustCompile(`(?i)(explain|request( ?id)?:?) [0-9a-f-]{36}|\S*\.meridian-\S+`)
	// wordPattern matches the parts of a reason that could be a row's id.
	wordPattern = regexp.MustCompile(`[^\s"'():,=]+`)
)

// GroupFailures groups failures by error, in the order of each error's first row. Reasons count as equal if they differ
// only in a request id, or in naming their own row.
func GroupFailures(list []journal.Failure) []SharedError {
	type errorKey struct{ code, reason string }
	var groups []SharedError
	indexes := map[errorKey]int{}
	for _, f := range list {
		// An id such as 1 can be part of the reason by chance, so the reason is looked up both with and without it.
		exact := errorKey{f.Code, occurrencePattern.ReplaceAllString(f.Reason, "")}
		general := errorKey{f.Code, withoutID(exact.reason, f.ID)}
		i, found := indexes[exact]
		if !found {
			i, found = indexes[general]
		}
		if !found {
			i = len(groups)
			groups = append(groups, nil)
			indexes[exact] = i
			indexes[general] = i
		}
		groups[i] = append(groups[i], f)
	}
	return groups
}

// withoutID removes a row's id from a reason, also where it names the row's context file.
func withoutID(reason, id string) string {
	return wordPattern.ReplaceAllStringFunc(reason, func(word string) string {
		if strings.TrimSuffix(word, ".") == id || word == id+".context" {
			return ""
		}
		return word
	})
}

// Count describes the number of rows. isPartial means that further rows have failed, whose errors are not known.
func (e SharedError) Count(isPartial bool) string {
	count := formatCount(int64(len(e))) + " rows"
	if isPartial {
		return "at least " + count
	}
	return count
}
