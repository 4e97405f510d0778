package api

import (
	"fmt"
	"testing"

	"meridian/cluster/api/actions/ram"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
)

func TestOnlyCustomPoliciesCountTowardAUsersLimit(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	newPolicy := func() params {
		p := u.named("PolicyName", freshName(), "PolicyDocument", document(allow("kms:Encrypt", "*")))
		h.ok(t, "CreatePolicy", p)
		return p
	}
	attachSystemPolicy := func(i int) {
		h.ok(t, "AttachPolicyToUser", u.named("PolicyType", "System", "PolicyName", policycatalog.SystemPolicies[i].Name))
	}
	attachSystemPolicy(0)
	for range protocol.MaxUserPolicies {
		h.ok(t, "AttachPolicyToUser", newPolicy())
	}
	h.failsBeforeWriting(t, protocol.CodeLimitExceededUserPolicy,
		fmt.Sprintf("The limit of %d policies per user has been reached.", protocol.MaxUserPolicies),
		"AttachPolicyToUser", newPolicy())
	attachSystemPolicy(1)
}

func TestPolicyAtItsLimitOfVersionsLosesOneOnlyOnRequest(t *testing.T) {
	h := newHarness(t, Limits{})
	p := params{"PolicyName": "app", "PolicyDocument": document(allow("kms:Encrypt", "*"))}
	h.ok(t, "CreatePolicy", p)
	for range ram.MaxPolicyVersions - 1 {
		h.ok(t, "CreatePolicyVersion", p)
	}
	h.failsBeforeWriting(t, protocol.CodeLimitExceededPolicyVersion,
		fmt.Sprintf("The limit of %d versions per policy has been reached.", ram.MaxPolicyVersions),
		"CreatePolicyVersion", p)
	h.ok(t, "CreatePolicyVersion", with(p, "RotateStrategy", rotateOldest))
}
