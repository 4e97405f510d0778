package users_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// If an action can change who has access, its audit record must say what has changed. Depending on the action, that is
// the policy's SHA-256, the principals, the tag keys, or an imported user's policies and access keys. A tag's value
// (here "red") must never be recorded.
func TestAuditRecordsSayWhatWasGranted(t *testing.T) {
	regions := apitest.NewUserTransfer(t)
	h := regions.Here
	key, u := h.NewKey(t), h.NewUser(t, apitest.Allow("kms:Decrypt", "*"))
	keyPolicy := apitest.Document(apitest.Allow("kms:Decrypt", "*", apitest.Whom("user/"+u.User)))
	userPolicy := apitest.Document(apitest.Allow("kms:Encrypt", "*"))
	digest := func(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }
	const tags = `[{"TagKey":"team","TagValue":"red"}]`
	for _, c := range []struct {
		h       *apitest.Harness
		action  string
		p, want params // the request, and the parameters that its audit record must have
	}{
		{
			h,
			"SetKeyPolicy",
			params{"KeyId": key, "Policy": keyPolicy},
			params{"PolicySHA256": digest(keyPolicy), "Principals": apitest.Principal + "user/" + u.User},
		},
		{h, "CreateKey", params{"Policy": keyPolicy, "Tags": tags}, params{"PolicySHA256": digest(keyPolicy), "TagKeys": "team"}},
		{h, "TagResource", params{"KeyId": key, "Tags": tags}, params{"TagKeys": "team"}},
		{h, "UntagResource", params{"KeyId": key, "TagKeys": `["team"]`}, params{"TagKeys": "team"}},
		{h, "CreatePolicyVersion", u.Named("PolicyDocument", userPolicy), params{"PolicySHA256": digest(userPolicy)}},
		{h, "SetDefaultPolicyVersion", u.Named("VersionId", "v2"), params{"PolicySHA256": digest(userPolicy)}},
		{regions.There, "ImportUser", regions.Export(t, u),
			params{"UserName": u.User, "Policies": u.User, "AccessKeys": u.AccessKey}},
	} {
		records := apitest.AuditRecordsOf(t, c.h.Server, c.h.OK(t, c.action, c.p))
		last := records[len(records)-1]
		for name, want := range c.want {
			if last.Params[name] != want || strings.Contains(last.Raw, `"red"`) {
				t.Errorf("%s: want %s=%s and no tag value in %s", c.action, name, want, last.Raw)
			}
		}
	}
}

// A caller without permission must not be able to fill the audit log. The record of a denied call stays within 1500
// bytes, however large its encryption context and Reason parameter are. Successful calls must remain searchable by
// their encryption context, even if a name in that context is very long.
func TestRecordOfARejectedCallIsSmall(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key, unauthorized := h.NewKey(t), h.NewUser(t)
	var pairs []string
	for i := range 500 {
		pairs = append(pairs, fmt.Sprintf(`"%d":""`, i))
	}
	longName := `{"` + strings.Repeat("n", 7000) + `":"v"}`
	for _, context := range []string{longName, "{" + strings.Join(pairs, ",") + "}"} {
		r := unauthorized.Fails(t, apitest.Forbidden, "Encrypt",
			apitest.Sealing(key, "EncryptionContext", context, "Reason", strings.Repeat("r", 2000)))
		if line := apitest.AuditRecordsOf(t, h.Server, r)[0].Raw; len(line) > 1500 {
			t.Errorf("the record has %d bytes, want at most 1500", len(line))
		}
	}
	request := h.OK(t, "Encrypt", apitest.Sealing(key, "EncryptionContext", longName)).Text("RequestId")
	if got := h.Searches(t, params{"EncryptionContext": longName, "Outcome": "OK"}); !slices.Equal(got, []string{request}) {
		t.Errorf("a search for the long context name finds the requests %v; want only %s", got, request)
	}
}

// In an audit search, the filter Who=root means the root user, and Who=meridian means the service itself. An ordinary
// user with one of these names is found only as "user/NAME".
func TestSearchTellsAUserNamedRootFromTheRootUser(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, name := range []string{"root", "meridian"} {
		request := h.UserNamed(t, name).OK(t, "GetCallerIdentity", nil).Text("RequestId")
		for who, want := range map[string]bool{name: false, "user/" + name: true, "nobody,user/" + name: true} {
			if got := slices.Contains(h.Searches(t, params{"Who": who}), request); got != want {
				t.Errorf("a search for %s finds the call of user %s: %t; want %t", who, name, got, want)
			}
		}
	}
}

// The backend reports a nearly full disk, with space only for DisableKey. Any other write fails with 503. An ordinary
// user may call DisableKey only twice per second, so that the user cannot use up the remaining space. The root user has
// no such limit.
func TestWritesOnANearlyFullDisk(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key, u := h.NewKey(t), h.NewUser(t, apitest.Allow("kms:*", "*"))
	h.SpaceCheck = func(c *storepb.Command) (bool, error) {
		if c.GetDisableKey() != nil {
			return true, nil
		}
		return true, &node.DiskFullError{Leader: "hz-1", Node: "hz-1"}
	}
	r := u.Fails(t, protocol.CodeServiceUnavailableTemporary, "UpdateKeyDescription",
		params{"KeyId": key, "Description": "x"})
	if records := apitest.AuditRecordsOf(t, h.Server, r); len(records) != 1 || records[0].File != auditlog.Uses {
		t.Errorf("the rejected write has the audit records %+v; want one, in the file of uses", records)
	}
	disable := params{"KeyId": key}
	u.OK(t, "DisableKey", disable)
	u.OK(t, "DisableKey", disable)
	u.Fails(t, protocol.CodeRejectedThrottling, "DisableKey", disable)
	for range 5 {
		h.OK(t, "DisableKey", disable)
	}
}

// A user is limited to one write per second, and the clock stands still. Its second write is throttled, but Encrypt is
// not.
func TestWriteRateThrottlesOnlyWrites(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key, u := h.NewKey(t), h.NewUser(t, apitest.Allow("kms:*", "*"))
	h.OK(t, "RestrictUser", u.Named("WriteRate", "1"))
	u.OK(t, "EnableKey", params{"KeyId": key})
	u.Fails(t, protocol.CodeRejectedThrottling, "EnableKey", params{"KeyId": key})
	u.OK(t, "Encrypt", apitest.Sealing(key))
}
