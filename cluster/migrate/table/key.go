package table

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// keyColumn is one column of a table's key.
type keyColumn struct {
	name  string
	place int // in [Spec.Key]
	kind  columnKind
	// order describes everything that the column's order depends on: the type, and the collation for text.
	order string

	ordered string // SQL: the column as it is compared and sorted
	text    string // SQL: the column as text that the database can parse again
	cast    string // PostgreSQL: format of the SQL that parses such a text
}

// keyColumns are the columns of a unique index, in the order of that index.
//
// Journals and undo logs store a row's key as one string. That is the text of a single column: an integer in decimal,
// bytes in hex, and so on. For several columns it is a JSON array of these texts, in the order of [Spec.Key].
type keyColumns []keyColumn

// join returns the key that consists of the columns' texts. A text that is not UTF-8 is an error.
func (k keyColumns) join(texts []string) (string, error) {
	for _, text := range texts {
		if !utf8.ValidString(text) {
			return "", fmt.Errorf("the key %q is not UTF-8 and cannot be stored in the journal", text)
		}
	}
	if len(k) == 1 {
		return texts[0], nil
	}
	given := make([]string, len(k))
	for i, c := range k {
		given[c.place] = texts[i]
	}
	if !slices.ContainsFunc(given, mayNeedEscapes) { // a run joins each key four times
		return `["` + strings.Join(given, `","`) + `"]`, nil
	}
	key, err := json.Marshal(given)
	return string(key), err
}

func mayNeedEscapes(text string) bool {
	return strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' || strings.ContainsRune(`"\<>&`, c) })
}

// split reverses join.
func (k keyColumns) split(key string) ([]string, error) {
	if len(k) == 1 {
		return []string{key}, nil
	}
	inner, hasStart := strings.CutPrefix(key, `["`)
	inner, hasEnd := strings.CutSuffix(inner, `"]`)
	given := strings.Split(inner, `","`)
	var err error
	if !hasStart || !hasEnd || slices.ContainsFunc(given, mayNeedEscapes) {
		given = nil
		err = json.Unmarshal([]byte(key), &given)
	}
	if err != nil || len(given) != len(k) {
		return nil, fmt.Errorf("%q is not a key of %d columns", key, len(k))
	}
	texts := make([]string, len(k))
	for i, c := range k {
		texts[i] = given[c.place]
	}
	return texts, nil
}

// list joins one string per column with commas.
func (k keyColumns) list(of func(keyColumn) string) string {
	parts := make([]string, len(k))
	for i, c := range k {
		parts[i] = of(c)
	}
	return strings.Join(parts, ", ")
}

// ordered returns the SQL list by which rows are compared and sorted.
func (k keyColumns) ordered() string { return k.list(func(c keyColumn) string { return c.ordered }) }

// texts returns the SQL list that selects the key.
func (k keyColumns) texts() string { return k.list(func(c keyColumn) string { return c.text }) }

// order describes the order of the keys.
func (k keyColumns) order() string {
	if len(k) == 1 {
		return k[0].order
	}
	return k.list(func(c keyColumn) string { return c.name + " (" + c.order + ")" })
}
