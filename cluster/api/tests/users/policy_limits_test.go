package users_test

import (
	"fmt"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions/ram"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
)

func TestOnlyCustomPoliciesCountTowardAUsersLimit(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	newPolicy := func() params {
		p := u.Named("PolicyName", apitest.FreshName(), "PolicyDocument",
			apitest.Document(apitest.Allow("kms:Encrypt", "*")))
		h.OK(t, "CreatePolicy", p)
		return p
	}
	attachSystemPolicy := func(i int) {
		h.OK(t, "AttachPolicyToUser", u.Named("PolicyType", "System", "PolicyName", policycatalog.SystemPolicies[i].Name))
	}
	attachSystemPolicy(0)
	for range protocol.MaxUserPolicies {
		h.OK(t, "AttachPolicyToUser", newPolicy())
	}
	h.FailsBeforeWriting(t, protocol.CodeLimitExceededUserPolicy,
		fmt.Sprintf("The limit of %d policies per user has been reached.", protocol.MaxUserPolicies),
		"AttachPolicyToUser", newPolicy())
	attachSystemPolicy(1)
}

func TestPolicyAtItsLimitOfVersionsLosesOneOnlyOnRequest(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := params{"PolicyName": "app", "PolicyDocument": apitest.Document(apitest.Allow("kms:Encrypt", "*"))}
	h.OK(t, "CreatePolicy", p)
	for range ram.MaxPolicyVersions - 1 {
		h.OK(t, "CreatePolicyVersion", p)
	}
	h.FailsBeforeWriting(t, protocol.CodeLimitExceededPolicyVersion,
		fmt.Sprintf("The limit of %d versions per policy has been reached.", ram.MaxPolicyVersions),
		"CreatePolicyVersion", p)
	h.OK(t, "CreatePolicyVersion", apitest.With(p, "RotateStrategy", apitest.RotateOldest))
}
