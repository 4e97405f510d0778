package actions_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// The test forces a write to end with each of the store's result codes in turn, by setting h.fixed. A code that is
// listed in apiErrors must become the API error given there, with a message that names the key, alias or limit. Any
// other code can only come from a bug, and must become InternalFailure.
func TestResultsOfCommands(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	type apiError struct{ code, mentions string }
	apiErrors := map[storepb.Code]apiError{
		storepb.Code_OK:                  {},
		storepb.Code_KEY_NOT_FOUND:       {protocol.CodeForbiddenKeyNotFound, key},
		storepb.Code_ALIAS_NOT_FOUND:     {protocol.CodeForbiddenAliasNotFound, "alias/a"},
		storepb.Code_ALIAS_EXISTS:        {protocol.CodeAliasAlreadyExists, "alias/a"},
		storepb.Code_KEY_STATE:           {protocol.CodeRejectedPendingDeletion, key},
		storepb.Code_LIMIT:               {protocol.CodeRejectedLimitExceeded, "7 things"},
		storepb.Code_NONCE_USED:          {code: protocol.CodeSignatureNonceUsed},
		storepb.Code_DELETION_PROTECTION: {protocol.CodeRejectedDeletionProtection, key},
		storepb.Code_REJECTED:            {code: protocol.CodeRejectedReplication},
		storepb.Code_REGION_MISSING:      {code: protocol.CodeServiceUnavailableTemporary},
	}
	for value, name := range storepb.Code_name {
		code := storepb.Code(value)
		if code == storepb.Code_OVERTAKEN { // The server retries the write, so no caller sees this code.
			continue
		}
		t.Run(name, func(t *testing.T) {
			h.Fixed = &storepb.Result{Code: code, What: "things", Limit: 7, State: storepb.KeyState_PENDING_DELETION}
			action := "UpdateAlias"
			switch code {
			case storepb.Code_ALIAS_EXISTS, storepb.Code_LIMIT:
				action = "CreateAlias"
			case storepb.Code_DELETION_PROTECTION:
				action = "ScheduleKeyDeletion"
			}
			want, isMapped := apiErrors[code]
			if !isMapped {
				want.code = protocol.CodeInternalFailure
			}
			r := h.Call(t, action, params{"AliasName": "alias/a", "KeyId": key, "PendingWindowInDays": "7"})
			if r.Code != want.code {
				t.Errorf("got %s, want the code %q", r.Raw, want.code)
			}
			if !strings.Contains(r.Message(), want.mentions) {
				t.Errorf("the message is %q, want it to mention %q", r.Message(), want.mentions)
			}
		})
	}
}

// The test makes the store return a result that only a bug can cause, such as a success without the new key. The caller
// must get InternalFailure. The log must describe the inconsistency, which shows that the handler has detected it and
// has not just panicked.
func TestInconsistentResultOfACommandIsAnInternalFailure(t *testing.T) {
	for action, test := range map[string]struct {
		result *storepb.Result
		logged string
	}{
		"CreateKey":        {&storepb.Result{Code: storepb.Code_OK}, "the result of CreateKey contains no key"},
		"CreateKeyVersion": {&storepb.Result{Code: storepb.Code_OK}, "the result of AddKeyVersion contains no key"},
		"CreateAlias": {
			&storepb.Result{Code: storepb.Code_KEY_STATE, State: storepb.KeyState_ENABLED},
			"command for CreateAlias was rejected in state Enabled, which the action table allows",
		},
	} {
		t.Run(action, func(t *testing.T) {
			var log bytes.Buffer
			h := apitest.NewHarness(t, api.Limits{}).OnNewNode(t, func(c *api.Config) {
				c.Logger = slog.New(slog.NewTextHandler(&log, nil))
			})
			p := params{"KeyId": h.NewKey(t), "AliasName": "alias/a"}
			h.Fixed = test.result
			h.Fails(t, protocol.CodeInternalFailure, action, p)
			if !strings.Contains(log.String(), test.logged) {
				t.Errorf("the log is %q, want it to contain %q", &log, test.logged)
			}
			h.Fixed = nil
			h.OK(t, action, p)
		})
	}
}

// If the cluster rejects a change of membership, SetNodeRole must return the matching error code and the reason. The
// harness has no real cluster, so h.ProposeErr injects the rejection at the action's first command.
func TestRejectedMembershipChangeGivesItsReason(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	p := params{"NodeId": "hz-9", "Role": "removed"}
	for code, rejection := range map[string]*roster.RejectedError{
		protocol.CodeForbiddenResourceNotFound: {Text: "there is no node hz-9", Unknown: true},
		protocol.CodeUnsupportedOperation:      {Text: "the region would lose its quorum"},
	} {
		h.ProposeErr = rejection
		h.Fails(t, code, "SetNodeRole", p).MessageIs(t, "Rejected: "+rejection.Text+".")
	}
	h.ProposeErr = node.ErrUnavailable
	h.Fails(t, protocol.CodeServiceUnavailableTemporary, "SetNodeRole", p)
}
