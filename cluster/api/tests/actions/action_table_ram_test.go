package actions_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/actions/ram"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// The server's tables of RAM and STS actions must agree with testdata/ram-actions.json, the reference description of
// those APIs. An action may have further parameters, if they are optional and marked as Meridian extensions.
func TestRAMTablesAgreeWithDocuments(t *testing.T) {
	d := readDocumentsOf(t, "ram-actions.json")
	// Meridian also serves these actions, which ram-actions.json lacks. Terraform needs the first five. The last one is
	// covered by the SDK tests.
	served := []string{
		"ListGroupsForUser", "DeleteLoginProfile", "UnbindMFADevice", "UpdatePolicyDescription", "ListTagResources",
		protocol.ActionAssumeRoleWithOIDC,
	}
	for _, doc := range d.Actions {
		a, rejection := api.Actions().Lookup(doc.Version, doc.Name)
		if rejection != nil {
			if !doc.Later {
				t.Errorf("the documented action %s is not served: %+v", doc.Name, rejection)
			}
			continue
		}
		served = append(served, a.Name)
		t.Run(a.Name, func(t *testing.T) {
			compareRAMParams(t, a, doc)
			compareRAMResponse(t, a, doc)
			var needs []protocol.Permission
			for _, resource := range texts(doc.RAM.Resource) {
				needs = append(needs, protocol.Permission{Action: texts(doc.RAM.Action)[0], Resource: protocol.Resource(resource)})
			}
			if string(a.Kind) != doc.Kind || !slices.Equal(a.Permissions, needs) {
				t.Errorf("a %s that needs %v, documented a %s that needs %v", a.Kind, a.Permissions, doc.Kind, needs)
			}
		})
	}
	for _, a := range slices.Concat(ramActions, stsActions) {
		if !slices.Contains(served, a.Name) {
			t.Errorf("%s is not documented", a.Name)
		}
	}
	for name, limit := range map[string]float64{
		"users":                    protocol.DefaultMaxUsers,
		"access_keys_per_user":     protocol.MaxAccessKeys,
		"custom_policies":          protocol.DefaultMaxPolicies,
		"versions_per_policy":      ram.MaxPolicyVersions,
		"custom_policies_per_user": protocol.MaxUserPolicies,
		"policy_document_bytes":    protocol.MaxPolicyBytes,
	} {
		if d.Limits[name] != limit {
			t.Errorf("%s: %v, documented %v", name, limit, d.Limits[name])
		}
	}
}

func compareRAMParams(t *testing.T, a *actions.Action, doc documentedAction) {
	t.Helper()
	var documented []actions.ParamSpec
	// The documentation says that the parameter Tag is ignored, so do not compare it.
	doc.Params = slices.DeleteFunc(doc.Params, func(p documentedParam) bool { return p.Name == "Tag" })
	for _, spec := range a.Params {
		i := slices.IndexFunc(doc.Params, func(p documentedParam) bool { return p.Name == spec.Name })
		if i < 0 {
			if spec.Required || !strings.HasPrefix(spec.Note, "Meridian extension") {
				t.Errorf("%s is not documented", spec.Name)
			}
			continue
		}
		c := doc.Params[i].Constraints
		if spec.Punctuation != "" {
			comparePattern(t, &spec, regexp.MustCompile(c.Pattern))
		}
		// Meridian limits a string's length even if the documentation gives no limit, so do not compare that.
		if spec.Type == actions.TypeString && c.MaxChars == 0 {
			spec.Max = 0
		}
		documented = append(documented, spec)
	}
	slices.SortFunc(documented, func(a, b actions.ParamSpec) int { return strings.Compare(a.Name, b.Name) })
	slices.SortFunc(doc.Params, func(a, b documentedParam) int { return strings.Compare(a.Name, b.Name) })
	compareParams(t, &actions.Action{Params: documented}, doc)
}

// comparePattern requires that a parameter accepts the same values as its documented regular expression. It tries the
// maximum length, one character more, and each of the first 300 code points.
func comparePattern(t *testing.T, spec *actions.ParamSpec, pattern *regexp.Regexp) {
	t.Helper()
	values := []string{strings.Repeat("a", int(spec.Max)), strings.Repeat("a", int(spec.Max)+1)}
	for c := range rune(300) {
		values = append(values, string(c), "a"+string(c)+"a")
	}
	for _, value := range values {
		if problem := actions.ValueProblem(spec, value); (problem == "") != pattern.MatchString(value) {
			t.Errorf("%s %q has the problem %q; want a problem exactly if the value does not match the documented %s",
				spec.Name, value, problem, pattern)
		}
	}
}

func compareRAMResponse(t *testing.T, a *actions.Action, doc documentedAction) {
	t.Helper()
	for _, m := range doc.Response {
		agrees := func(have actions.ResponseField) bool {
			return have.Path == m.Path && (have.Type == m.Type || have.Type == "timestamp" && m.Type == "string")
		}
		// RoleId is exempt, because Meridian has no RAM roles.
		if m.Path != "RequestId" && m.Path != "RoleId" && !slices.ContainsFunc(a.ResponseFields, agrees) {
			t.Errorf("the response lacks the documented field %s of type %s", m.Path, m.Type)
		}
	}
	others := slices.Clone(a.Errors)
	for _, e := range doc.Errors {
		if status := wire.NewError(e.Code).Status; !slices.Contains(a.Errors, e.Code) || status != e.HTTP {
			t.Errorf("%s has status %d, and the action lists %v; want it listed, with status %d", e.Code, status, a.Errors, e.HTTP)
		}
		others = slices.DeleteFunc(others, func(code string) bool { return code == e.Code })
	}
	// Any action may return UnsupportedOperation while the region has not yet enabled it after an upgrade. The
	// reference description does not list that code.
	others = slices.DeleteFunc(others, func(code string) bool { return code == protocol.CodeUnsupportedOperation })
	if len(others) > 0 {
		t.Errorf("%v are not documented", others)
	}
}
