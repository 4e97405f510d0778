package table

import (
	"errors"
	"fmt"
	"strings"
)

// Spec says where in a database the data keys are stored. Names are always quoted, so their letter case is preserved.
type Spec struct {
	Table   string // optionally with a schema; a quoted part may contain dots
	Key     string // the unique, non-null column that identifies a row
	Blob    string // the ciphertext column: Base64 text or binary
	Context string // optional column with the encryption context as a JSON object
	To      string // optional column that names the target key
	// Where is an SQL condition supplied by the operator. If it is empty, all rows are selected.
	Where string
	// Page is the number of rows read at a time. The default is 1000.
	Page int
}

const defaultPage = 1000

// Check reports missing or invalid names of the table, the key and the ciphertext column, a column that is given twice,
// and a blank condition. It needs no database. The syntax of Table is checked only by [Open].
func (s Spec) Check() error {
	var errs []error
	required := []struct{ what, name string }{
		{"table", s.Table}, {"key column", s.Key}, {"ciphertext column", s.Blob},
	}
	for _, n := range required {
		if err := checkName(n.name); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", n.what, err))
		}
	}
	seen := map[string]bool{}
	for _, name := range []string{s.Key, s.Blob, s.Context, s.To} {
		if name != "" && seen[name] {
			errs = append(errs, fmt.Errorf("column %q is given for two purposes", name))
		}
		seen[name] = true
	}
	if s.Where != "" && strings.TrimSpace(s.Where) == "" {
		errs = append(errs, errors.New("the condition is empty"))
	}
	return errors.Join(errs...)
}

// selectList returns the select list for scanRecord without its last two columns, and the condition. asText is the
// dialect's suffix for a cast to text.
func (s Spec) selectList(key string, quote byte, asText string) (list, where string) {
	bounded := func(column string) string {
		return fmt.Sprintf(
			"COALESCE(OCTET_LENGTH(%s), -1), CASE WHEN OCTET_LENGTH(%s) <= %d THEN %s END, ", column, column,
			maxColumnBytes, column,
		)
	}
	list = key + ", " + bounded("t."+quoteName(s.Blob, quote))
	for _, name := range []string{s.Context, s.To} {
		if name == "" {
			list += "-1, NULL, "
			continue
		}
		list += bounded("t." + quoteName(name, quote) + asText)
	}
	if s.Where == "" {
		return list, "TRUE"
	}
	return list, "(\n" + s.Where + "\n)" // on its own lines, because it may end in a comment
}
