package table

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"meridian/crypto"
	"meridian/store/textfile"
)

// Spec says where in a database the data keys are stored. The table's name must be exact. The name of a column may
// differ in case, blanks, "-" and "_", unless several columns then match.
type Spec struct {
	Table string // optionally with a schema; a quoted part may contain dots
	Key   string // the non-null columns of a unique index, separated by commas
	Blob  string // the ciphertext column: text or binary
	To    string // optional column that names the target key
	// Extract is an optional SQL expression, supplied by the operator, for the text of the ciphertext inside Blob.
	Extract string
	// SourceKey is an optional column that names the key of a ciphertext of Vault or AWS.
	SourceKey string

	// A row's encryption context is the union of these three optional parts.
	Context   string         // column or SQL expression with a JSON object
	Entries   []ContextEntry // entries whose values are columns or SQL expressions
	Constants crypto.Context // entries that all rows share

	// Where is an SQL condition supplied by the operator. If it is empty, all rows are selected.
	Where string
	// ForCensus also selects the old versions of the rows of a system-versioned table and the rows of the tables that
	// inherit from this one, and accepts a JSON column. None of these can be written. It skips NULL and empty values.
	ForCensus bool
	// ForPlan accepts a JSON column without Extract, so that a plan can suggest one. All its rows are invalid.
	ForPlan bool
	// SkipsEmpty skips the rows that have no ciphertext, instead of failing them. A census must follow, because that hides
	// a wrong Blob or Extract.
	SkipsEmpty bool
	// Page is the most rows that are read at a time. The default is 16,000.
	Page int
}

// ContextEntry is an entry of the encryption context whose value is a column of the row.
type ContextEntry struct {
	Name, Column string
	// Base64 makes the value the Base64 of the column's bytes, and leaves the entry out if the column is NULL or empty.
	// Column may then be binary.
	Base64 bool
}

const defaultPage = 16_000

// Check reports missing or invalid names of the table and its columns, a column or a context entry that is given twice,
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
	for _, name := range append(s.keyNames(), s.Blob, s.Context, s.To) {
		if name != "" && seen[name] {
			errs = append(errs, fmt.Errorf("column %q is given for two purposes", name))
		}
		seen[name] = true
	}
	pairs := s.Constants.Pairs()
	for _, e := range s.Entries {
		if e.Column == s.Blob {
			errs = append(errs, fmt.Errorf("column %q is given for two purposes", e.Column))
		}
		pairs = append(pairs, crypto.Pair{Name: e.Name})
	}
	if _, err := crypto.NewContext(pairs); err != nil {
		errs = append(errs, err)
	}
	if s.Where != "" && strings.TrimSpace(s.Where) == "" {
		errs = append(errs, errors.New("the condition is empty"))
	}
	return errors.Join(errs...)
}

// spelledAs returns the spec with the names of its columns as the table spells them.
func (s Spec) spelledAs(columns map[string]column) Spec {
	if _, ok := columns[s.Key]; !ok { // a name may itself contain a comma
		names := s.keyNames()
		for i := range names {
			names[i] = matchColumn(names[i], columns)
		}
		s.Key = strings.Join(names, ",")
	}
	for _, name := range []*string{&s.Blob, &s.To, &s.SourceKey, &s.Context} {
		*name = matchColumn(*name, columns)
	}
	s.Entries = slices.Clone(s.Entries)
	for i, e := range s.Entries {
		if !e.Base64 { // otherwise it may be an expression, such as a-b
			s.Entries[i].Column = matchColumn(e.Column, columns)
		}
	}
	return s
}

// matchColumn returns the only column that matches a name, or else the name itself. So an exact name wins.
func matchColumn(name string, columns map[string]column) string {
	var matches []string
	for other := range columns {
		if textfile.FoldName(other) == textfile.FoldName(name) {
			matches = append(matches, other)
		}
	}
	if name == "" || len(matches) != 1 {
		return name
	}
	return matches[0]
}

// keyNames returns the names in Key.
func (s Spec) keyNames() []string {
	names := strings.Split(s.Key, ",")
	for i := range names {
		names[i] = strings.TrimSpace(names[i])
	}
	return names
}

// condition returns Where as an operand of AND.
func (s Spec) condition() string {
	if s.Where == "" {
		return "TRUE"
	}
	return "(\n" + s.Where + "\n)" // on its own lines, because it may end in a comment
}
