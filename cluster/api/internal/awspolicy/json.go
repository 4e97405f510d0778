package awspolicy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

type object map[string]json.RawMessage

// parseObject parses a JSON object. If any names are given, it may have no other fields. Unlike json.Unmarshal, it
// rejects a field that is given twice, because a reader of the policy might believe the other one.
func parseObject(raw []byte, names ...string) (object, error) {
	d := json.NewDecoder(bytes.NewReader(raw))
	if open, err := d.Token(); err != nil || open != json.Delim('{') || !json.Valid(raw) {
		return nil, errors.New("it is not a JSON object")
	}
	o := object{}
	for d.More() {
		token, errName := d.Token()
		name, _ := token.(string) // valid JSON has nothing else here
		var value json.RawMessage
		if err := errors.Join(errName, d.Decode(&value)); err != nil {
			return nil, err
		}
		if o[name] != nil {
			return nil, fmt.Errorf("the field %.64q is given twice", name)
		}
		if names != nil && !slices.Contains(names, name) {
			return nil, fmt.Errorf("the field %.64q is not supported, only %s", name, strings.Join(names, ", "))
		}
		o[name] = value
	}
	return o, nil
}

// text returns the value of a field, or "" unless it is a string.
func (o object) text(name string) (value string) {
	if json.Unmarshal(o[name], &value) != nil {
		return ""
	}
	return value
}

// oneOrMany returns the items of a JSON array, or else the value itself, if there is one.
func oneOrMany(raw json.RawMessage) (items []json.RawMessage) {
	if raw != nil && json.Unmarshal(raw, &items) != nil {
		return []json.RawMessage{raw}
	}
	return items
}

// parseStrings parses a field that must be a string or a list of at least one string.
func parseStrings(field string, raw json.RawMessage) ([]string, error) {
	items := oneOrMany(raw)
	all := make([]string, len(items))
	isValid := len(items) > 0
	for i, item := range items {
		isValid = isValid && json.Unmarshal(item, &all[i]) == nil && all[i] != ""
	}
	if !isValid {
		return nil, fmt.Errorf("its %s must be a string or a list of strings", field)
	}
	return all, nil
}
