package classic

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/ci/sdktest"
)

// TestRAM does every action of RAM's contract and meets every refusal that it lists, each call at the node after the one before.
func TestRAM(t *testing.T) {
	west, _ := sdktest.TwoRegions(t)
	for start, v := range []variant{{"https", "JSON", "POST"}, {"http", "XML", "GET"}} {
		t.Run(v.format, func(t *testing.T) {
			c := newCaller(t, v, west, start, sdktest.NewRecorder(t, west))
			users(c)
			accessKeys(c)
			namedPolicies(c)
			ramRefusals(c)
			for _, action := range ramContract(t) {
				servedBy := func(node int) bool { return c.transport.Saw(west.ID, node, action.Name, "") }
				if !action.Later && !slices.ContainsFunc([]int{0, 1, 2}, servedBy) {
					t.Errorf("%s was not done", action.Name)
				}
			}
		})
	}
}

type ramAction struct {
	Name   string
	Later  bool
	Params []struct{ Name string }
	Errors []struct {
		Code string
		HTTP int
	}
}

func ramContract(t *testing.T) []ramAction {
	t.Helper()
	text, err := os.ReadFile("../../../cluster/api/testdata/ram-actions.json")
	if err != nil {
		t.Fatal(err)
	}
	var file struct{ Actions []ramAction }
	if err := json.Unmarshal(text, &file); err != nil || len(file.Actions) == 0 {
		t.Fatalf("%d actions: the error is %v; want file.Actions not to be empty and no error", len(file.Actions), err)
	}
	return file.Actions
}

// ramRefusals sends each action, for each of its codes, parameters that are right but for what the code is about.
func ramRefusals(c *caller) {
	type values = map[string]string
	bare, keyed, holder, spare := c.newUser(), c.newUser(), c.newUser(), c.createPolicy(describing)
	key := c.createAccessKey(keyed)
	c.createAccessKey(keyed)
	var held string
	for range 10 {
		held = c.createPolicy(describing)
		c.attach(holder, held)
	}
	for range 4 {
		c.createPolicyVersion(spare, describing)
	}
	right := values{
		"UserName": keyed, "UserAccessKeyId": key.AccessKeyId, "Status": "Active",
		"PolicyName": spare, "PolicyType": "Custom", "PolicyDocument": describing, "VersionId": "v1",
	}
	wrong := map[string]values{
		"EntityNotExist.User":                       {"UserName": "nobody"},
		"EntityNotExist.User.AccessKey":             {"UserName": bare},
		"EntityNotExist.User.Policy":                {},
		"EntityNotExist.User.LoginProfile":          {},
		"EntityNotExist.User.MFADevice":             {},
		"EntityNotExist.Policy":                     {"PolicyName": "nothing"},
		"EntityNotExist.Policy.Version":             {"VersionId": "v6"},
		"EntityAlreadyExists.User":                  {"NewUserName": bare},
		"EntityAlreadyExists.User.Policy":           {"UserName": holder, "PolicyName": held},
		"EntityAlreadyExists.Policy":                {},
		"DeleteConflict.User.AccessKey":             {},
		"DeleteConflict.User.Policy":                {"UserName": holder},
		"DeleteConflict.Policy.User":                {"PolicyName": held},
		"DeleteConflict.Policy.Version":             {},
		"DeleteConflict.Policy.Version.Default":     {},
		"LimitExceeded.User.AccessKey":              {},
		"LimitExceeded.User.Policy":                 {"UserName": holder},
		"LimitExceeded.Policy.Version":              {},
		"MalformedPolicyDocument":                   {"PolicyDocument": "{}"},
		"InvalidParameter":                          {"Status": "Asleep"},
		"InvalidParameter.UserName.InvalidChars":    {"UserName": "a b"},
		"InvalidParameter.UserName.Length":          {"UserName": strings.Repeat("a", 65)},
		"InvalidParameter.NewUserName.InvalidChars": {"NewUserName": "a b"},
		"InvalidParameter.NewUserName.Length":       {"NewUserName": strings.Repeat("a", 65)},
		"InvalidParameter.PolicyName.InvalidChars":  {"PolicyName": "a_b"},
		"InvalidParameter.PolicyName.Length":        {"PolicyName": strings.Repeat("a", 129)},
		"InvalidParameter.PolicyType":               {"PolicyType": "Other"},
		"InvalidParameter.PolicyDocument.Length":    {"PolicyDocument": fmt.Sprintf("%-6145s", describing)},
		"InvalidParameter.Description.Length":       {"Description": strings.Repeat("a", 1025)},
	}
	tooDear := []string{"LimitExceeded.User", "LimitExceeded.Policy"} // a thousand writes each
	for _, action := range ramContract(c.T) {
		for _, e := range action.Errors {
			if slices.Contains(tooDear, e.Code) || action.Name == "AssumeRole" {
				continue
			}
			parameters := values{}
			for _, p := range action.Params {
				for _, from := range []values{right, wrong[e.Code]} {
					if value, ok := from[p.Name]; ok {
						parameters[p.Name] = value
					}
				}
			}
			_, err := c.ram.ProcessCommonRequest(c.commonOf(ramVersion, action.Name, "query", parameters))
			c.wantRefusal(action.Name, err, e.HTTP, e.Code)
		}
	}
}

func same[T comparable](c *caller, what string, got, want T) {
	c.Helper()
	if got != want {
		c.Errorf("%s: %+v, want %+v", what, got, want)
	}
}

// only returns the item of a list that has to have one.
func only[T any](c *caller, what string, items []T) T {
	c.Helper()
	if len(items) != 1 {
		c.Fatalf("%s: %+v, want one", what, items)
	}
	return items[0]
}

// recent returns a time of the service, which has to be of this run.
func (c *caller) recent(text string) string {
	c.Helper()
	if time.Since(c.moment(text)).Abs() > time.Hour {
		c.Errorf("%s is not now", text)
	}
	return text
}
