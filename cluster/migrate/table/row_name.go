package table

import (
	"fmt"
	"strings"
)

// RowName names a row that a [Search] has read. A primary key can be a secret, such as a session token, so text output
// shows only Short.
type RowName struct {
	Whole string
	Short string // with only the first eight characters of each part of the key that is not a number
}

// rowName names the row that was read last, given the values of its key.
func (t *SearchedTable) rowName(key [][]byte) RowName {
	if len(key) == 0 {
		name := fmt.Sprint("row ", t.Rows)
		return RowName{Whole: name, Short: name}
	}
	const shownCharacters = 8
	whole := make([]string, len(key))
	short := make([]string, len(key))
	for i, value := range key {
		whole[i] = string(value)
		short[i] = whole[i]
		if start := fmt.Sprintf("%.*s", shownCharacters, value); !t.key[i].isNumber && start != whole[i] {
			short[i] = start + "…"
		}
	}
	return RowName{Whole: strings.Join(whole, ","), Short: strings.Join(short, ",")}
}
