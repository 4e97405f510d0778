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
