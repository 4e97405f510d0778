package api

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

const (
	kmsARN    = "acs:kms:" + testRegionID + ":" + testAccount + ":"
	ramARN    = "acs:ram:*:" + testAccount + ":"
	principal = "acs:ram::" + testAccount + ":"
	absentKey = "11111111-2222-4333-8444-555555555555"
	forbidden = protocol.CodeForbiddenNoPermission
)

// freshName returns a name that no test has used.
func freshName() string { return "n" + newNonce()[:12] }

// root returns a copy of the harness that signs as the root user.
func (h *harness) root() *harness {
	root := *h
	root.user = ""
	root.accessKey = ""
	root.secret = ""
	root.sessionToken = ""
	return &root
}

// newUser creates a user with an access key, and returns a harness that signs as that user. Any statements become the
// user's policy.
func (h *harness) newUser(tb testing.TB, statements ...string) *harness {
	tb.Helper()
	u := h.userNamed(tb, freshName())
	if len(statements) > 0 {
		u.may(tb, statements...)
	}
	return u
}

func (h *harness) userNamed(tb testing.TB, name string) *harness {
	tb.Helper()
	u := h.root()
	u.ok(tb, "CreateUser", params{"UserName": name})
	u.user = name
	return u.newAccessKey(tb)
}

// newAccessKey creates another access key for the user, and returns a harness that signs with it.
func (h *harness) newAccessKey(tb testing.TB, more ...string) *harness {
	tb.Helper()
	u := h.root()
	r := u.ok(tb, "CreateAccessKey", with(h.named(), more...))
	u.user = h.user
	u.accessKey = r.text("AccessKey.AccessKeyId")
	u.secret = r.text("AccessKey.AccessKeySecret")
	return u
}

// named returns the parameters that identify the harness's user, its access key and its policy. The policy has the same
// name as the user.
func (h *harness) named(more ...string) params {
	p := params{"UserName": h.user, "UserAccessKeyId": h.accessKey, "PolicyName": h.user, "PolicyType": "Custom"}
	return with(p, more...)
}

// may sets the user's permissions: it replaces the user's policy with one that has these statements. It acts as root.
func (h *harness) may(tb testing.TB, statements ...string) {
	tb.Helper()
	root := h.root()
	p := h.named("PolicyDocument", document(statements...), "SetAsDefault", "true", "RotateStrategy", rotateOldest)
	if root.call(tb, "CreatePolicyVersion", p).code != "" {
		root.ok(tb, "CreatePolicy", p)
		root.ok(tb, "AttachPolicyToUser", p)
	}
}

const rotateOldest = "DeleteOldestNonDefaultVersionWhenLimitExceeded"

func document(statements ...string) string {
	return `{"Version":"1","Statement":[` + strings.Join(statements, ",") + `]}`
}

// allow returns an Allow statement. Actions and resources are separated by spaces. Any further arguments are added to
// the statement as JSON fields.
func allow(actions, resources string, more ...string) string {
	list := func(words string) string { return `["` + strings.ReplaceAll(words, " ", `","`) + `"]` }
	fields := []string{`"Effect":"Allow"`, `"Action":` + list(actions), `"Resource":` + list(resources)}
	return "{" + strings.Join(append(fields, more...), ",") + "}"
}

func deny(actions, resources string, more ...string) string {
	return strings.Replace(allow(actions, resources, more...), "Allow", "Deny", 1)
}

// when returns the Condition of a statement.
func when(operator, key, value string) string {
	return fmt.Sprintf(`"Condition":{%q:{%q:%q}}`, operator, key, value)
}

// whom returns the Principal field for a statement of a key policy. name is "*", "root" or "user/NAME".
func whom(name string) string { return `"Principal":{"RAM":["` + principal + name + `"]}` }

func (h *harness) setKeyPolicy(tb testing.TB, key string, statements ...string) {
	tb.Helper()
	h.ok(tb, "SetKeyPolicy", params{"KeyId": key, "Policy": document(statements...)})
}
