package audit

import (
	"testing"

	"meridian/cluster/audit/auditsearch"
	"meridian/cmd/meridian/internal/kms"
)

func TestSamplingIsNotedOnlyInSearchesThatItAffects(t *testing.T) {
	for _, test := range []struct {
		query kms.AuditQuery
		want  bool
	}{
		{kms.AuditQuery{}, true},
		{kms.AuditQuery{Outcome: auditsearch.OutcomeOK}, false},
		{kms.AuditQuery{File: "changes"}, false},
		{kms.AuditQuery{ActionName: "DisableKey,CreateUser"}, false},
		{kms.AuditQuery{ActionName: "DisableKey,Decrypt"}, true},
		{kms.AuditQuery{ActionName: "DisableKey", Outcome: auditsearch.OutcomeRejected}, true},
		{kms.AuditQuery{ActionName: "DisableKey", Request: "id"}, true},
		{kms.AuditQuery{ActionName: "DisableKey", File: "uses"}, true},
	} {
		if got := isAffectedBySampling(test.query); got != test.want {
			t.Errorf("%+v: got %t, want %t", test.query, got, test.want)
		}
	}
}

func TestRemovedNodeIsNotedUnlessTheRequestWasFound(t *testing.T) {
	for name, test := range map[string]struct {
		isForRequest bool
		count        int
		why          string
		wantWarning  bool
	}{
		"request found":     {true, 1, auditsearch.GapGone, false},
		"request not found": {true, 0, auditsearch.GapGone, true},
		"other search":      {false, 1, auditsearch.GapGone, true},
		"corrupt records":   {true, 1, auditsearch.GapCorrupt, true},
	} {
		session, _, stderr, _ := scriptedSession(t)
		search := &searchRun{Session: session, isForRequest: test.isForRequest, count: test.count}
		search.warnAboutMissingRecords("", Coverage{Gaps: []kms.AuditGap{{Stream: "b/uses", From: 1, Why: test.why}}})
		if warns := stderr.Len() > 0; warns != test.wantWarning {
			t.Errorf("%s: printed %q, want a warning: %t", name, stderr, test.wantWarning)
		}
	}
}
