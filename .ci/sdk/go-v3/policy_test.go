package v3

import (
	"encoding/json"
	"net/http"
	"reflect"

	kms "github.com/alibabacloud-go/kms-20160120/v4/client"
	"github.com/alibabacloud-go/tea/tea"
)

// keyPolicy returns a policy that allows the account every action, like Alibaba Cloud's default for a new key.
func keyPolicy(c *caller, sid string) *string {
	c.Helper()
	return c.json(map[string]any{
		"Version": "1",
		"Statement": []any{map[string]any{
			"Sid":       sid,
			"Effect":    "Allow",
			"Principal": map[string]any{"RAM": []string{"acs:ram::" + c.region.Account + ":*"}},
			"Action":    []string{"kms:*"},
			"Resource":  []string{"*"},
		}},
	})
}

// testKeyPolicies reads and replaces the policy of a key on each node.
func testKeyPolicies(c, _ *caller) {
	key := tea.String(c.newKey())
	c.wantPolicy(key, "")
	for range c.clients {
		policy := keyPolicy(c, randomHex(8))
		must(c, (*kms.Client).SetKeyPolicy,
			&kms.SetKeyPolicyRequest{KeyId: key, PolicyName: tea.String("default"), Policy: policy})
		c.wantPolicy(key, *policy)
	}
	own := keyPolicy(c, "from the start")
	c.wantPolicy(c.createKey(&kms.CreateKeyRequest{Policy: own}).Arn, *own)
	wantError(c, (*kms.Client).SetKeyPolicy, &kms.SetKeyPolicyRequest{KeyId: key, Policy: tea.String("{}")},
		http.StatusBadRequest, "MalformedPolicyDocument")
	wantError(c, (*kms.Client).GetKeyPolicy, &kms.GetKeyPolicyRequest{KeyId: key, PolicyName: tea.String("another")},
		http.StatusNotFound, "Forbidden.ResourceNotFound")
}

// wantPolicy checks that every node returns the given policy for the key. If the given policy is empty, any policy
// passes.
func (c *caller) wantPolicy(key *string, want string) {
	c.Helper()
	for range c.clients {
		text := tea.StringValue(must(c, (*kms.Client).GetKeyPolicy, &kms.GetKeyPolicyRequest{KeyId: key}).Body.Policy)
		var got, wanted map[string]any
		if err := json.Unmarshal([]byte(text), &got); err != nil || len(got) == 0 {
			c.Errorf("got the policy %q and the error %v; want a policy and no error", text, err)
		}
		if want == "" {
			continue
		}
		if err := json.Unmarshal([]byte(want), &wanted); err != nil || !reflect.DeepEqual(got, wanted) {
			c.Errorf("policy %s, want %s (%v)", text, want, err)
		}
	}
}
