package apitest

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

const (
	KMSARN    = "acs:kms:" + RegionID + ":" + Account + ":"
	RAMARN    = "acs:ram:*:" + Account + ":"
	Principal = "acs:ram::" + Account + ":"
	AbsentKey = "11111111-2222-4333-8444-555555555555"
	Forbidden = protocol.CodeForbiddenNoPermission
)

// FreshName returns a name that no test has used.
func FreshName() string { return "n" + NewNonce()[:12] }

// Root returns a copy of the harness that signs as the root user.
func (h *Harness) Root() *Harness {
	root := *h
	root.User = ""
	root.AccessKey = ""
	root.Secret = ""
	root.SessionToken = ""
	return &root
}

// NewUser creates a user with an access key, and returns a harness that signs as that user. Any statements become the
// user's policy.
func (h *Harness) NewUser(tb testing.TB, statements ...string) *Harness {
	tb.Helper()
	u := h.UserNamed(tb, FreshName())
	if len(statements) > 0 {
		u.May(tb, statements...)
	}
	return u
}

func (h *Harness) UserNamed(tb testing.TB, name string) *Harness {
	tb.Helper()
	u := h.Root()
	u.OK(tb, "CreateUser", Params{"UserName": name})
	u.User = name
	return u.NewAccessKey(tb)
}

// NewAccessKey creates another access key for the user, and returns a harness that signs with it.
func (h *Harness) NewAccessKey(tb testing.TB, more ...string) *Harness {
	tb.Helper()
	u := h.Root()
	r := u.OK(tb, "CreateAccessKey", With(h.Named(), more...))
	u.User = h.User
	u.AccessKey = r.Text("AccessKey.AccessKeyId")
	u.Secret = r.Text("AccessKey.AccessKeySecret")
	return u
}

// Named returns the parameters that identify the harness's user, its access key and its policy. The policy has the same
// name as the user.
func (h *Harness) Named(more ...string) Params {
	p := Params{"UserName": h.User, "UserAccessKeyId": h.AccessKey, "PolicyName": h.User, "PolicyType": "Custom"}
	return With(p, more...)
}

// May sets the user's permissions: it replaces the user's policy with one that has these statements. It acts as root.
func (h *Harness) May(tb testing.TB, statements ...string) {
	tb.Helper()
	root := h.Root()
	p := h.Named("PolicyDocument", Document(statements...), "SetAsDefault", "true", "RotateStrategy", RotateOldest)
	if root.Call(tb, "CreatePolicyVersion", p).Code != "" {
		root.OK(tb, "CreatePolicy", p)
		root.OK(tb, "AttachPolicyToUser", p)
	}
}

const RotateOldest = "DeleteOldestNonDefaultVersionWhenLimitExceeded"

func Document(statements ...string) string {
	return `{"Version":"1","Statement":[` + strings.Join(statements, ",") + `]}`
}

// Allow returns an Allow statement. Actions and resources are separated by spaces. Any further arguments are added to
// the statement as JSON fields.
func Allow(actions, resources string, more ...string) string {
	list := func(words string) string { return `["` + strings.ReplaceAll(words, " ", `","`) + `"]` }
	fields := []string{`"Effect":"Allow"`, `"Action":` + list(actions), `"Resource":` + list(resources)}
	return "{" + strings.Join(append(fields, more...), ",") + "}"
}

func Deny(actions, resources string, more ...string) string {
	return strings.Replace(Allow(actions, resources, more...), "Allow", "Deny", 1)
}

// When returns the Condition of a statement.
func When(operator, key, value string) string {
	return fmt.Sprintf(`"Condition":{%q:{%q:%q}}`, operator, key, value)
}

// Whom returns the Principal field for a statement of a key policy. name is "*", "root" or "user/NAME".
func Whom(name string) string { return `"Principal":{"RAM":["` + Principal + name + `"]}` }

func (h *Harness) SetKeyPolicy(tb testing.TB, key string, statements ...string) {
	tb.Helper()
	h.OK(tb, "SetKeyPolicy", Params{"KeyId": key, "Policy": Document(statements...)})
}

const Pay, Shop = `{"app":"pay"}`, `{"app":"shop"}`

func ForApp(name string) string { return When("StringEquals", "kms:EncryptionContext:app", name) }

// Fill applies n commands. The given function builds one for each of the names filling-0, filling-1 and so on.
func (h *Harness) Fill(t testing.TB, n int64, command func(name string) *storepb.Command) {
	t.Helper()
	var commands []*storepb.Command
	for i := range n {
		commands = append(commands, command("filling-"+Decimal(i)))
	}
	h.ApplyAll(t, commands)
}

const ViewerPolicy = "MeridianViewerAccess"

func (h *Harness) NewViewer(tb testing.TB) *Harness {
	tb.Helper()
	u := h.NewUser(tb)
	h.OK(tb, "AttachPolicyToUser", u.Named("PolicyName", ViewerPolicy, "PolicyType", "System"))
	return u
}
