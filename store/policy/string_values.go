package policy

import (
	"encoding/json"
	"strings"
)

// position says where a value is in a policy document.
type position struct {
	field    string // the statement's field, such as Resource
	operator string // within the field Condition, the operator
}

// child returns the position of the value under a key of the object at p.
func (p position) child(key string) position {
	switch {
	case p.field == "" || p.field == "Statement":
		p.field = key
	case p.field == "Condition" && p.operator == "":
		p.operator = key
	}
	return p
}

// mapStrings replaces the text between the quotes of each string value in a policy document by the result of f. f gets
// the value's position, the value, and that text.
func mapStrings(document string, f func(at position, value, escaped string) string) (string, error) {
	d := json.NewDecoder(strings.NewReader(document))
	d.UseNumber()
	var out strings.Builder
	copied := 0
	var walk func(at position) error
	walk = func(at position) error {
		before := int(d.InputOffset())
		token, err := d.Token()
		if value, ok := token.(string); ok {
			start := before + strings.IndexByte(document[before:], '"') + 1
			end := int(d.InputOffset()) - 1
			out.WriteString(document[copied:start])
			out.WriteString(f(at, value, document[start:end]))
			copied = end
		}
		open, isNested := token.(json.Delim)
		if !isNested {
			return err
		}
		for d.More() {
			inner := at
			if open == '{' {
				name, err := d.Token()
				if err != nil {
					return err
				}
				key, _ := name.(string) // the decoder returns nothing else here
				inner = at.child(key)
			}
			if err := walk(inner); err != nil {
				return err
			}
		}
		_, err = d.Token() // the closing delimiter
		return err
	}
	if err := walk(position{}); err != nil {
		return "", err
	}
	return out.String() + document[copied:], nil
}

// escapeLike returns the content of a JSON string for value. It prefers escaped, which has the user's escapes.
func escapeLike(escaped, value string) string {
	var unescaped string
	if json.Unmarshal([]byte(`"`+escaped+`"`), &unescaped) == nil && unescaped == value {
		return escaped
	}
	quoted := strings.TrimSpace(string(marshal(value)))
	return quoted[1 : len(quoted)-1]
}
