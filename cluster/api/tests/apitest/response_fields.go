package apitest

import (
	"encoding/base64"
	"strings"
	"testing"
)

func CheckField(t *testing.T, path, kind string, v any, xml bool) {
	t.Helper()
	text, isText := v.(string)
	_, isNumber := v.(float64)
	_, isBool := v.(bool)
	switch {
	case kind == "boolean" && !xml:
		if !isBool {
			t.Errorf("%s is %T, want true or false", path, v)
		}
	case kind == "integer" && !xml:
		if !isNumber {
			t.Errorf("%s is %T, want a number", path, v)
		}
	case !isText:
		t.Errorf("%s is %T, want a string", path, v)
	case kind == "timestamp" && !strings.HasSuffix(text, "Z"):
		t.Errorf("%s is %q, want a timestamp", path, text)
	case kind == "base64":
		if _, err := base64.StdEncoding.Strict().DecodeString(text); err != nil || text == "" {
			t.Errorf("%s is empty or not Base64", path)
		}
	}
}

// FieldsAt finds the values at a path such as Keys.Key[].KeyId.
func FieldsAt(v any, path []string) (found []any) {
	if len(path) == 0 {
		return []any{v}
	}
	object, _ := v.(map[string]any)
	name, isList := strings.CutSuffix(path[0], "[]")
	field, ok := object[name]
	if !ok {
		return nil
	}
	if !isList {
		return FieldsAt(field, path[1:])
	}
	items, _ := field.([]any)
	for _, item := range items {
		found = append(found, FieldsAt(item, path[1:])...)
	}
	return found
}

// FieldsOf returns the paths of all fields in a response.
func FieldsOf(prefix string, v any) (paths []string) {
	switch v := v.(type) {
	case map[string]any:
		for name, field := range v {
			paths = append(paths, FieldsOf(strings.TrimPrefix(prefix+"."+name, "."), field)...)
		}
	case []any:
		for _, item := range v {
			paths = append(paths, FieldsOf(prefix+"[]", item)...)
		}
	default:
		paths = append(paths, prefix)
	}
	return paths
}
