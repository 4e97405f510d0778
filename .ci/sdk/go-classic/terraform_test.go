package classic

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"meridian/ci/sdktest"
)

// TestTerraform replays testdata/terraform.txt, which says where it comes from. It signs as a user with AdministratorAccess.
func TestTerraform(t *testing.T) {
	_, east := sdktest.TwoRegions(t) // with fewer users than a page holds
	root := newCaller(t, variant{"https", "JSON", "POST"}, east, 0, sdktest.NewRecorder(t, east))
	name := root.newUser()
	root.askFor(root.commonOf(ramVersion, "AttachPolicyToUser", "query", map[string]string{"UserName": name, "PolicyType": "System", "PolicyName": "AdministratorAccess"}), nil)
	r := replay{root.as(root.createAccessKey(name)), map[string]string{
		"user": "terraform-" + randomHex(8), "policy": "terraform-" + randomHex(8), "describing": describing, "indented": indented,
	}}
	text, err := os.ReadFile("testdata/terraform.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\n    ", "\t")) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			step := strings.Split(line, "\t")
			r.step(step[0], step[1:])
		}
	}
}

type replay struct {
	*caller
	names map[string]string
}

func (r replay) expand(text string) string {
	return os.Expand(text, func(name string) string {
		if r.names[name] == "" {
			r.Fatalf("$%s stands for nothing", name)
		}
		return r.names[name]
	})
}

func (r replay) step(request string, reads []string) {
	words, parameters := strings.SplitN(request, " ", 3), map[string]string{}
	for pair := range strings.SplitSeq(words[2], "&") {
		name, value, _ := strings.Cut(pair, "=")
		parameters[name] = r.expand(value)
	}
	response, err := r.ram.ProcessCommonRequest(r.commonOf(ramVersion, words[1], words[0], parameters))
	if err != nil && (len(reads) == 0 || !strings.HasPrefix(reads[0], "Code ")) {
		r.Fatalf("%s failed with %v; want success", request, err)
	}
	var answer any
	if bad := json.Unmarshal(response.GetHttpContentBytes(), &answer); bad != nil {
		r.Fatalf("%s: got the error %v and the mismatch %v; want neither", request, err, bad)
	}
	for _, read := range reads {
		if !r.holds(read, answer) {
			r.Fatalf("%s: want that %s; the answer is %s", request, read, response.GetHttpContentString())
		}
	}
}

func (r replay) holds(read string, answer any) bool {
	words := strings.SplitN(read, " ", 3)
	found := members(answer, strings.Split(words[0], "."))
	if words[1] == "as" && len(found) == 1 {
		r.names[words[2]], _ = found[0].(string)
		return r.names[words[2]] != ""
	}
	var want any
	if json.Unmarshal([]byte(words[2]), &want) != nil {
		return false
	}
	if text, ok := want.(string); ok {
		want = r.expand(text)
	}
	there := slices.ContainsFunc(found, func(got any) bool { return reflect.DeepEqual(got, want) })
	return words[1] == "is" && there || words[1] == "lacks" && !there
}

// members returns what is at a path, which leads through every item of a list.
func members(value any, path []string) (found []any) {
	if len(path) == 0 {
		return []any{value}
	}
	switch v := value.(type) {
	case map[string]any:
		if member, ok := v[path[0]]; ok {
			return members(member, path[1:])
		}
	case []any:
		for _, item := range v {
			found = append(found, members(item, path)...)
		}
	}
	return found
}
