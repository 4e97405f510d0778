package census

import (
	"fmt"
	"math"
	"regexp"

	"meridian/cluster/migrate/table"
)

// Limits of the names in a Listing. Each archive can be a backup, so far more of those are named.
const (
	maxNamedRows     = 10
	maxNamedArchives = 1000
)

// Listing counts rows or files, and names the first of them.
type Listing struct {
	Count   int64    `json:"count"`
	Names   []string `json:"names"`
	Omitted int64    `json:"omitted,omitempty"` // the rows that Names does not cover
	// Shown has the same names for text output, in which a search of a whole database shortens the keys of rows.
	Shown []string `json:"-"`
}

// add counts a file, or a row whose name is never shortened.
func (l *Listing) add(name string, limit int) {
	l.addRow(table.RowName{Whole: name, Short: name}, limit)
}

// addRow counts a row. Consecutive rows with the same name share one entry.
func (l *Listing) addRow(name table.RowName, limit int) {
	l.Count++
	switch last := len(l.Names) - 1; {
	case last >= 0 && l.Names[last] == name.Whole:
	case len(l.Names) < limit:
		l.Names = append(l.Names, name.Whole)
		l.Shown = append(l.Shown, name.Short)
	default:
		l.Omitted++
	}
}

// UnknownRows divides the rows that may need any key.
type UnknownRows struct {
	// Archives has archives, databases, git repositories, compressed files that were not searched to their end, and
	// binary values that show some ciphertexts and may hide others.
	Archives   Listing `json:"archives,omitzero"`
	Unreadable Listing `json:"unreadable,omitzero"`    // files that cannot be opened, and malformed rows
	Other      Listing `json:"other,omitzero"`         // binary files and values without a match
	Text       Listing `json:"searched_text,omitzero"` // text without a match
}

// fullName returns both forms of the name of the row that is being counted.
func (c *Census) fullName() table.RowName {
	if c.rowName == nil {
		name := c.name()
		return table.RowName{Whole: name, Short: name}
	}
	row := c.rowName()
	if c.ListsAll {
		row.Short = row.Whole
	}
	return table.RowName{Whole: c.column + ": " + row.Whole, Short: c.column + ": " + row.Short}
}

// name returns the name of the row that is being counted, as text output shows it.
func (c *Census) name() string {
	if c.rowName != nil {
		return c.fullName().Short
	}
	if c.row.ID == "" {
		return fmt.Sprint(c.Prefix, "row ", c.row.Number)
	}
	return c.Prefix + c.row.ID
}

func (c *Census) limit(usual int) int {
	if c.ListsAll {
		return math.MaxInt
	}
	return usual
}

// gitPath matches a path inside .git, or that of an object of a bare repository.
var gitPath = regexp.MustCompile(`^(.*?/\.git/|\.git/)|^(.*objects/)(?:[0-9a-f]{2}/|pack/pack-)[0-9a-f]{38}`)

// gitDirectory returns the directory of git's that contains a path, or "".
func gitDirectory(path string) string {
	if match := gitPath.FindStringSubmatch(path); match != nil {
		return match[1] + match[2]
	}
	return ""
}
