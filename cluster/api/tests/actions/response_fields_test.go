package actions_test

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
)

// For a key with a replica, DescribeKey and the changes with Scope=all return additional fields. Those must match
// testdata/actions.json too. The general test of response fields uses no replicas, so it never sees them.
func TestShapeOfMultiRegionFields(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	for _, doc := range apitest.ReadDocuments(t).Actions {
		if doc.Name == "DescribeKey" || slices.Contains(apitest.OrderActions, doc.Name) {
			checkShape(t, doc, a.OK(t, doc.Name, apitest.Everywhere(key)), false)
		}
	}
}

// Every KMS action is called with each HTTP method, signature version and response format. The response's fields must
// match Alibaba's documentation, as recorded in testdata/actions.json.
func TestKMSResponsesHaveTheDocumentedFields(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, doc := range apitest.ReadDocuments(t).Actions {
		for _, w := range apitest.RequestStyles {
			t.Run(doc.Name+" "+w.String(), func(t *testing.T) {
				r := h.CallWithStyle(t, w, doc.Name, apitest.Fixtures[doc.Name](t, h))
				if r.Code != apitest.AlwaysRejected[doc.Name] {
					t.Fatalf("got %s, want the code %q", r.Raw, apitest.AlwaysRejected[doc.Name])
				}
				if r.Code != "" {
					return
				}
				checkShape(t, doc, r, w.XML)
			})
		}
	}
}

// checkShape requires that a response has every documented field that is not optional, and no undocumented one.
func checkShape(t *testing.T, doc apitest.DocumentedAction, r apitest.Reply, xml bool) {
	t.Helper()
	documented := map[string]string{}
	for _, field := range doc.Response {
		documented[field.Path] = field.Type
		values := apitest.FieldsAt(r.Body, strings.Split(field.Path, "."))
		for _, v := range values {
			apitest.CheckField(t, field.Path, field.Type, v, xml)
		}
		isOptional := strings.HasPrefix(field.Note, "only") || strings.Contains(field.Note, "; only with") ||
			strings.HasPrefix(field.Note, "never") || strings.HasPrefix(field.Note, "absent")
		if !isOptional && len(values) < requiredCount(r.Body, field.Path) {
			t.Errorf("the field %s is missing from %s", field.Path, r.Raw)
		}
	}
	for _, path := range apitest.FieldsOf("", r.Body) {
		if documented[path] == "" {
			t.Errorf("undocumented field %s in %s", path, r.Raw)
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
	return len(apitest.FieldsAt(body, strings.Split(path[:end]+"[]", ".")))
}
