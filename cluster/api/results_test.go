package api

import (
	"strings"
	"testing"

	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// Every code that applying a command can come to has its answer; those that only a fault of ours brings about are told
// as one, without their cause.
func TestResultsOfCommands(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	id, _ := crypto.ParseKeyID(key)
	for value, name := range storepb.Code_name {
		result := &storepb.Result{Code: storepb.Code(value), What: "things", Limit: 7, State: storepb.KeyState_PENDING_DELETION}
		if result.Code == storepb.Code_OVERTAKEN { // is no answer: the write is made anew
			continue
		}
		h.fixed = result
		action := "UpdateAlias"
		switch result.Code {
		case storepb.Code_ALIAS_EXISTS, storepb.Code_LIMIT:
			action = "CreateAlias"
		case storepb.Code_DELETION_PROTECTION:
			action = "ScheduleKeyDeletion"
		}
		r := h.call(t, action, params{"AliasName": "alias/a", "KeyId": key, "PendingWindowInDays": "7"})
		want := map[storepb.Code]string{
			storepb.Code_OK:                  "",
			storepb.Code_KEY_NOT_FOUND:       protocol.CodeForbiddenKeyNotFound,
			storepb.Code_ALIAS_NOT_FOUND:     protocol.CodeForbiddenAliasNotFound,
			storepb.Code_ALIAS_EXISTS:        protocol.CodeAliasAlreadyExists,
			storepb.Code_KEY_STATE:           protocol.CodeRejectedPendingDeletion,
			storepb.Code_LIMIT:               protocol.CodeRejectedLimitExceeded,
			storepb.Code_NONCE_USED:          protocol.CodeSignatureNonceUsed,
			storepb.Code_DELETION_PROTECTION: protocol.CodeRejectedDeletionProtection,
			storepb.Code_REJECTED:            protocol.CodeRejectedReplication,
			storepb.Code_REGION_MISSING:      protocol.CodeServiceUnavailableTemporary,
		}
		code, known := want[result.Code]
		if !known {
			code = protocol.CodeInternalFailure
		}
		if r.code != code {
			t.Errorf("%s: answered %s, want code %q", name, r.raw, code)
		}
		switch result.Code {
		case storepb.Code_KEY_NOT_FOUND, storepb.Code_KEY_STATE, storepb.Code_DELETION_PROTECTION:
			if !strings.Contains(r.message(), id.String()) {
				t.Errorf("%s: message %q does not name the key", name, r.message())
			}
		case storepb.Code_ALIAS_NOT_FOUND, storepb.Code_ALIAS_EXISTS:
			if !strings.Contains(r.message(), "alias/a") {
				t.Errorf("%s: message %q does not name the alias", name, r.message())
			}
		case storepb.Code_LIMIT:
			if !strings.Contains(r.message(), "7 things") {
				t.Errorf(`message %q; want it to contain "7 things"`, r.message())
			}
		}
	}
}
