package api

import (
	"encoding/base64"
	"strings"
	"testing"
)

// Every KMS action is called with each HTTP method, signature version and response format. The response's fields must
// match Alibaba's documentation, as recorded in testdata/actions.json.
func TestKMSResponsesHaveTheDocumentedFields(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, doc := range readDocuments(t).Actions {
		for _, w := range requestStyles {
			t.Run(doc.Name+" "+w.String(), func(t *testing.T) {
				r := h.callWithStyle(t, w, doc.Name, fixtures[doc.Name](t, h))
				if r.code != alwaysRejected[doc.Name] {
					t.Fatalf("got %s, want the code %q", r.raw, alwaysRejected[doc.Name])
				}
				if r.code != "" {
					return
				}
				checkShape(t, doc, r, w.xml)
			})
		}
	}
}

// checkShape requires that a response has every documented field that is not optional, and no undocumented one.
func checkShape(t *testing.T, doc documentedAction, r reply, xml bool) {
	t.Helper()
	documented := map[string]string{}
	for _, field := range doc.Response {
		documented[field.Path] = field.Type
		values := fieldsAt(r.body, strings.Split(field.Path, "."))
		for _, v := range values {
			checkField(t, field.Path, field.Type, v, xml)
		}
		isOptional := strings.HasPrefix(field.Note, "only") || strings.Contains(field.Note, "; only with") ||
			strings.HasPrefix(field.Note, "never") || strings.HasPrefix(field.Note, "absent")
		if !isOptional && len(values) < requiredCount(r.body, field.Path) {
			t.Errorf("the field %s is missing from %s", field.Path, r.raw)
		}
	}
	for _, path := range fieldsOf("", r.body) {
		if documented[path] == "" {
			t.Errorf("undocumented field %s in %s", path, r.raw)
		}
	}
}

// requiredCount returns how often a response must have a required field: once in each item of the innermost list in its
// path, or just once if the path has no list. An absent list counts as an empty one.
func requiredCount(body any, path string) int {
	end := strings.LastIndex(path, "[]")
	if end < 0 {
		return 1
	}
	return len(fieldsAt(body, strings.Split(path[:end]+"[]", ".")))
}

func checkField(t *testing.T, path, kind string, v any, xml bool) {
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

// fieldsAt finds the values at a path such as Keys.Key[].KeyId.
func fieldsAt(v any, path []string) (found []any) {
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
		return fieldsAt(field, path[1:])
	}
	items, _ := field.([]any)
	for _, item := range items {
		found = append(found, fieldsAt(item, path[1:])...)
	}
	return found
}

// fieldsOf returns the paths of all fields in a response.
func fieldsOf(prefix string, v any) (paths []string) {
	switch v := v.(type) {
	case map[string]any:
		for name, field := range v {
			paths = append(paths, fieldsOf(strings.TrimPrefix(prefix+"."+name, "."), field)...)
		}
	case []any:
		for _, item := range v {
			paths = append(paths, fieldsOf(prefix+"[]", item)...)
		}
	default:
		paths = append(paths, prefix)
	}
	return paths
}
