package report

import (
	"fmt"
	"math"
	"regexp"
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
}

// add counts a row. Consecutive rows with the same name share one entry.
func (l *Listing) add(name string, limit int) {
	l.Count++
	switch last := len(l.Names) - 1; {
	case last >= 0 && l.Names[last] == name:
	case len(l.Names) < limit:
		l.Names = append(l.Names, name)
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

// name returns the name of the row that is being counted.
func (c *Census) name() string {
	if c.rowName != nil {
		return c.column + ": " + c.rowName()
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
