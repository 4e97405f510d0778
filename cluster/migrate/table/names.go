package table

import (
	"errors"
	"fmt"
	"strings"
)

// parseTable parses a table name with an optional schema. Letter case is preserved. A part may be enclosed in the
// dialect's quotes, for example to include a dot; a quote inside it is doubled.
func parseTable(text string, quote byte) (schema, name string, err error) {
	first, rest, err := cutName(text, quote)
	if err != nil || rest == "" {
		return "", first, err
	}
	second, rest, err := cutName(rest[1:], quote)
	if err == nil && rest != "" {
		err = errors.New("a table name has at most two parts, the schema and the name")
	}
	return first, second, err
}

// cutName removes one name from the front of text. rest is empty or starts with a dot.
func cutName(text string, quote byte) (name, rest string, err error) {
	if text == "" || text[0] != quote {
		end := strings.IndexByte(text, '.')
		if end < 0 {
			end = len(text)
		}
		return text[:end], text[end:], checkName(text[:end])
	}
	var b strings.Builder
	for at := 1; at < len(text); at++ {
		if text[at] != quote {
			b.WriteByte(text[at])
			continue
		}
		at++
		if at < len(text) && text[at] == quote {
			b.WriteByte(quote)
			continue
		}
		if at < len(text) && text[at] != '.' {
			return "", "", fmt.Errorf("%s: only a dot may follow the closing quote", text)
		}
		return b.String(), text[at:], checkName(b.String())
	}
	return "", "", fmt.Errorf("%s: the closing quote is missing", text)
}

// checkName rejects names that no database accepts.
func checkName(name string) error {
	if name == "" {
		return errors.New("a name is empty")
	}
	if strings.IndexByte(name, 0) >= 0 {
		return errors.New("a name contains a zero byte")
	}
	return nil
}

// quoteName quotes an arbitrary name as an SQL identifier.
func quoteName(name string, quote byte) string {
	q := string(quote)
	return q + strings.ReplaceAll(name, q, q+q) + q
}

// spellName returns a part of a table's name as parseTable reads it, with quotes only if it needs them.
func spellName(name string, quote byte) string {
	if strings.ContainsAny(name, "."+string(quote)) {
		return quoteName(name, quote)
	}
	return name
}
