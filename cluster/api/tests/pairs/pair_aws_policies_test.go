package pairs_test

import (
	"testing"

	"meridian/cluster/api/tests/apitest"
)

func TestAWSPolicySurvivesABackupAndRestore(t *testing.T) {
	r := newPairWorld(t, 1, 0).a
	u := r.NewUser(t)
	key := r.NewKey(t)
	statement := apitest.Allow("kms:DescribeKey", "*", apitest.AWSPrincipal("user/"+u.User))
	r.PutAWSPolicy(t, key, statement)
	created := r.OkAWS(t, "CreateKey", apitest.Fields{"Policy": apitest.AWSKeyPolicy(statement)}).Text("KeyMetadata.KeyId")
	r.restore(r.backUp(), true)
	for _, id := range []string{key, created} {
		r.WantAWSPolicy(t, id, apitest.AWSKeyPolicy(statement))
		u.SigningIn(r.Harness).OkAWS(t, "DescribeKey", apitest.Fields{"KeyId": id})
	}
}

// A key policy denies DescribeKey to everyone but one user. The partner region must enforce the policy in the same way,
// also after a restore from a backup, and after it has taken over the key.
func TestExceptionsHoldInThePartnerAndAfterARestore(t *testing.T) {
	w := newPairedWorld(t, 0)
	learnPartnerLevel(t, w.a.Harness)
	owner := w.a.NewUser(t, apitest.Allow("kms:*", "*"))
	other := w.a.NewUser(t, apitest.Allow("kms:*", "*"))
	key := apitest.Fields{"KeyId": w.a.NewKey(t)}
	w.a.PutAWSPolicy(t, key["KeyId"].(string), apitest.DenyAllBut("kms:DescribeKey", owner.User))
	w.settle()
	check := func() {
		t.Helper()
		owner.SigningIn(w.b.Harness).OkAWS(t, "DescribeKey", key)
		other.SigningIn(w.b.Harness).FailsAWS(t, apitest.AWSDenied, "DescribeKey", key)
	}
	check()
	w.b.restore(w.b.backUp(), true)
	w.b.takeOver()
	check()
}
