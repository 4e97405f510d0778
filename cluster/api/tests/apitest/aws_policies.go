package apitest

import (
	"strings"
	"testing"
)

const (
	AWSInvalid      = "ValidationException"
	AWSInvalidState = "KMSInvalidStateException"
	AWSUnsupported  = "UnsupportedOperationException"
	AWSDryRun       = "DryRunOperationException"
)

const (
	AWSDenied          = "AccessDeniedException"
	AWSMalformedPolicy = "MalformedPolicyDocumentException"

	TranslatedDefaultPolicy = `{"Version":"1","Statement":[{"Sid":"default","Effect":"Allow","Principal":{"RAM":["` +
		Principal + `root"]},"Action":["kms:*"],"Resource":"*"}]}`
)

// AWSKeyPolicy returns a key policy in AWS's syntax. It has AWS's default statement, which allows the account every
// action, followed by the given statements.
func AWSKeyPolicy(statements ...string) string {
	all := append([]string{Allow("kms:*", "*", AWSPrincipal("root"))}, statements...)
	return "{\n\t\"Version\": \"2012-10-17\",  \"Statement\": [" + strings.Join(all, ",\r\n") + "]}\n"
}

func AWSPrincipal(resource string) string {
	return `"Principal":{"AWS":"arn:aws:iam::` + AWSAccount + ":" + resource + `"}`
}

func (h *Harness) PutAWSPolicy(t *testing.T, key string, statements ...string) {
	t.Helper()
	h.OkAWS(t, "PutKeyPolicy", Fields{"KeyId": key, "Policy": AWSKeyPolicy(statements...)})
}

func (h *Harness) WantAWSPolicy(t *testing.T, key, want string) {
	t.Helper()
	r := h.OkAWS(t, "GetKeyPolicy", Fields{"KeyId": key})
	if r.Text("Policy") != want || r.Text("PolicyName") != "default" {
		t.Errorf("GetKeyPolicy returns %s, want the policy %q", r.Raw, want)
	}
}

// DenyAllBut returns a statement of an AWS key policy that denies an action to everyone except the given users.
func DenyAllBut(action string, users ...string) string {
	prefix := `"arn:aws:iam::` + AWSAccount + `:user/`
	arns := prefix + strings.Join(users, `",`+prefix) + `"`
	return Deny(action, "*", `"Principal":"*"`, `"Condition":{"ArnNotEquals":{"aws:PrincipalArn":[`+arns+`]}}`)
}
