package actions_test

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/errorkind"
)

// documents is the reference description of the API in testdata, which the action table must match.
type documents struct {
	Actions []documentedAction
	States  []map[string]any `json:"state_matrix"`
	Limits  map[string]any
	// Extensions lists the actions that Alibaba Cloud does not have.
	Extensions []struct {
		Name    string
		BatchOf string `json:"batch_of"`
	}
}

type documentedAction struct {
	Name     string
	Version  string
	Kind     string
	Later    bool
	Params   []documentedParam
	Response []struct{ Path, Type, Note string }
	Errors   []struct {
		Code string
		HTTP int
	}
	RAM struct{ Action, Resource any }
}

type documentedParam struct {
	Name        string
	Type        string
	Required    bool
	Default     any
	Constraints struct {
		Enum         []string
		Pattern      string
		Min, Max     any
		MinBytes     int64 `json:"min_bytes"`
		MaxBytes     int64 `json:"max_bytes"`
		SettingLimit int64 `json:"max_bytes_setting_limit"`
		MaxTextBytes int64 `json:"max_text_bytes"`
		MaxChars     int64 `json:"max_chars"`
		MaxItems     int64 `json:"max_items"`
		Bytes        int64
		AllowEmpty   bool `json:"allow_empty"`
		Forms        []string
	}
}

func readDocuments(tb testing.TB) documents {
	tb.Helper()
	d := readDocumentsOf(tb, "actions.json")
	d.Actions = slices.DeleteFunc(d.Actions, func(a documentedAction) bool { return a.Later })
	return d
}

func readDocumentsOf(tb testing.TB, name string) documents {
	tb.Helper()
	data, err := os.ReadFile("../../testdata/" + name)
	if err != nil {
		tb.Fatal(err)
	}
	var d documents
	if err := json.Unmarshal(data, &d); err != nil {
		tb.Fatal(err)
	}
	return d
}

// The server's table of KMS actions must agree with testdata/actions.json, the reference description of the API, in
// each action's parameters, response fields, errors and permissions.
func TestKMSActionTableMatchesTheReference(t *testing.T) {
	d := readDocuments(t)
	if documented := len(d.Actions) + len(d.Extensions); documented != len(kmsActions) {
		t.Errorf("the table has %d actions, the documents %d", len(kmsActions), documented)
	}
	for _, doc := range d.Extensions {
		if a := findKMSAction(doc.Name); a == nil || a.Single != findKMSAction(doc.BatchOf) {
			t.Errorf("%s is not the batch form of %s", doc.Name, doc.BatchOf)
		}
	}
	for _, doc := range d.Actions {
		t.Run(doc.Name, func(t *testing.T) {
			a, rejection := api.Actions().Lookup(protocol.KMSVersion, doc.Name)
			if rejection != nil {
				t.Fatalf("Lookup returned %+v; want nil", rejection)
			}
			if string(a.Kind) != doc.Kind {
				t.Errorf("kind %s, documented %s", a.Kind, doc.Kind)
			}
			compareParams(t, a, doc)
			compareResponseFields(t, a, doc)
			compareErrors(t, a, doc)
			comparePermissions(t, a, doc)
		})
	}
}

func compareParams(t *testing.T, a *actions.Action, doc documentedAction) {
	t.Helper()
	if len(a.Params) != len(doc.Params) {
		t.Fatalf("%d parameters, documented %d", len(a.Params), len(doc.Params))
	}
	for i, p := range doc.Params {
		spec := a.Params[i]
		if spec.Name != p.Name || typeName(spec.Type) != p.Type {
			t.Errorf("parameter %d is %s %s, documented %s %s", i, spec.Name, typeName(spec.Type), p.Name, p.Type)
			continue
		}
		if spec.Required && spec.OnlyIf == "" != p.Required {
			t.Errorf("%s: required is %v, documented %v", p.Name, spec.Required, p.Required)
		}
		c := p.Constraints
		low, high := documentedLimits(t, p)
		if spec.Min != low || spec.Max != high {
			t.Errorf("%s: limits %d to %d, documented %d to %d", p.Name, spec.Min, spec.Max, low, high)
		}
		// GetKeyPolicy accepts any policy name, and reports an unknown one as not found.
		otherName := doc.Name == "GetKeyPolicy" && spec.Name == actions.ParamPolicyName
		if !slices.Equal(spec.Enum, c.Enum) && !otherName {
			t.Errorf("%s: values %v, documented %v", p.Name, spec.Enum, c.Enum)
		}
		if spec.AllowEmpty != c.AllowEmpty {
			t.Errorf("%s: empty allowed is %v, documented %v", p.Name, spec.AllowEmpty, c.AllowEmpty)
		}
		if p.Type == "key-id" && spec.Alias != slices.Contains(c.Forms, "alias-name") {
			t.Errorf("%s: alias allowed is %v, documented forms %v", p.Name, spec.Alias, c.Forms)
		}
		if p.Default != nil && p.Default != false && spec.Default != jsonText(p.Default) {
			t.Errorf("%s has the default %q; want the documented %v", p.Name, spec.Default, p.Default)
		}
	}
}

// jsonText formats a parameter's documented default value as the table of actions does.
func jsonText(v any) string {
	if n, ok := v.(float64); ok {
		return strconv.FormatInt(int64(n), 10)
	}
	text, _ := v.(string)
	return text
}

// documentedLimits returns a parameter's documented limits, in the unit that the action table uses.
func documentedLimits(t *testing.T, p documentedParam) (low, high int64) {
	t.Helper()
	c := p.Constraints
	switch p.Type {
	case "duration":
		lowest, ok1 := actions.ParseDuration(c.Min.(string))
		highest, ok2 := actions.ParseDuration(c.Max.(string))
		if !ok1 || !ok2 {
			t.Fatalf("%s: limits %v to %v", p.Name, c.Min, c.Max)
		}
		return int64(lowest.Seconds()), int64(highest.Seconds())
	case "list", "list-of-struct":
		return 0, c.MaxItems
	case "json":
		return 0, max(c.MaxTextBytes, c.MaxBytes)
	case "integer", "long":
		lowest, _ := c.Min.(float64)
		highest, _ := c.Max.(float64)
		return int64(lowest), int64(highest)
	}
	if c.Bytes > 0 {
		return c.Bytes, c.Bytes
	}
	return c.MinBytes, max(c.SettingLimit, c.MaxTextBytes, c.MaxChars, c.MaxBytes)
}

// compareResponseFields compares an action's response fields with the documented ones. It skips RequestId, which every
// response has, and fields that are documented as never sent.
func compareResponseFields(t *testing.T, a *actions.Action, doc documentedAction) {
	t.Helper()
	want, have := map[string]string{}, map[string]string{}
	for _, m := range doc.Response {
		if m.Path != "RequestId" && !strings.HasPrefix(m.Note, "never") {
			want[m.Path] = m.Type
		}
	}
	for _, m := range a.ResponseFields {
		have[m.Path] = m.Type
	}
	if !maps.Equal(want, have) {
		t.Errorf("response fields %v, documented %v", have, want)
	}
}

func compareErrors(t *testing.T, a *actions.Action, doc documentedAction) {
	t.Helper()
	want := map[string]bool{}
	for _, e := range doc.Errors {
		want[e.Code] = true
	}
	have := map[string]bool{}
	for _, code := range a.Errors {
		have[code] = true
		if _, ok := errorkind.ByCode[code]; !ok {
			t.Errorf("the error code %s has no message", code)
		}
	}
	if !maps.Equal(want, have) {
		t.Errorf("errors %v, documented %v", slices.Sorted(maps.Keys(have)), slices.Sorted(maps.Keys(want)))
	}
}

func comparePermissions(t *testing.T, a *actions.Action, doc documentedAction) {
	t.Helper()
	actions, resources := texts(doc.RAM.Action), texts(doc.RAM.Resource)
	if len(a.Permissions) != len(resources) {
		t.Fatalf("the action needs %d permissions; want %d, as documented: %v on %v",
			len(a.Permissions), len(resources), actions, resources)
	}
	forms := map[protocol.Resource]string{
		protocol.ResourceKeys:    "key",
		protocol.ResourceKey:     "key/KEYID",
		protocol.ResourceAliases: "alias",
		protocol.ResourceAlias:   "alias/NAME",
		protocol.ResourceAll:     "*",
	}
	for i, permission := range a.Permissions {
		action := actions[min(i, len(actions)-1)]
		resource := strings.TrimPrefix(resources[i], "acs:kms:REGION:ACCOUNT:")
		resource = strings.Replace(resource, "key/*", "key/KEYID", 1)
		if permission.Action != action || forms[permission.Resource] != resource {
			t.Errorf("needs %s on %s, documented %s on %s", permission.Action, forms[permission.Resource], action, resource)
		}
	}
}

// texts converts JSON null, a string or a list of strings to a slice.
func texts(v any) (all []string) {
	switch v := v.(type) {
	case string:
		return []string{v}
	case []any:
		for _, text := range v {
			all = append(all, text.(string))
		}
	}
	return all
}

func TestLookupNeedsTheExactActionAndVersion(t *testing.T) {
	for _, tt := range []struct{ version, name, code string }{
		{protocol.KMSVersion, "Encrypt", ""},
		{protocol.KMSVersion, "encrypt", protocol.CodeInvalidActionNotFound},
		{protocol.KMSVersion, "", protocol.CodeInvalidActionNotFound},
		{protocol.KMSVersion, "CreateSecret", protocol.CodeInvalidActionNotFound},
		{protocol.RAMVersion, "Encrypt", protocol.CodeInvalidActionNotFound},
		{"2015-05-02", "Encrypt", protocol.CodeInvalidVersion},
		{"", "Encrypt", protocol.CodeInvalidVersion},
	} {
		a, rejection := api.Actions().Lookup(tt.version, tt.name)
		if tt.code == "" && (rejection != nil || a.Name != tt.name) {
			t.Errorf("Lookup(%q, %q) returned %v, %v; want that action and no rejection",
				tt.version, tt.name, a, rejection)
		}
		if tt.code != "" && (rejection == nil || rejection.Code != tt.code) {
			t.Errorf("Lookup(%q, %q): %v, want %s", tt.version, tt.name, rejection, tt.code)
		}
	}
}

// AWS has Encapsulate and Alibaba Cloud does not, so its callers easily pass the version of their other calls.
func TestLookupNamesTheVersionThatHasAnAction(t *testing.T) {
	for name, want := range map[string]string{
		"Encapsulate":  "There is no action Encapsulate in API version 2016-01-20. API version 2026-11-01 has it.",
		"CreateSecret": "There is no action CreateSecret in API version 2016-01-20.",
	} {
		_, rejection := api.Actions().Lookup(protocol.KMSVersion, name)
		if rejection == nil || rejection.Message != want {
			t.Errorf("%s: got %v; want %q", name, rejection, want)
		}
	}
}
