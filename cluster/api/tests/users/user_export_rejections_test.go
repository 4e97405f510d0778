package users_test

import (
	"fmt"
	"testing"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/store/storetest/tier"
)

func TestUserImportRejectsAMalformedSourceRegion(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	preview := apitest.With(j.Export(t, j.Here.NewUser(t)), "Apply", "false")
	j.There.RejectsParam(t, "From", "it must contain only lower-case letters, digits and hyphens",
		"ImportUser", apitest.With(preview, "From", "CN_Hangzhou"))
	j.There.OK(t, "ImportUser", preview)
}

func TestUserImportReportsAPolicyThatNamesAnUnknownKey(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	importAllowing := func(key string) apitest.Reply {
		u := j.Here.NewUser(t, apitest.Allow("kms:Encrypt", apitest.FarARN+"key/"+key))
		return j.There.OK(t, "ImportUser", j.Export(t, u))
	}
	const finding = "this region has no such key"
	apitest.Says(t, importAllowing(apitest.AbsentKey), finding)
	importAllowing(j.There.NewKey(t)).Omits(t, finding)
}

// An export of a user includes the aliases of each key that the user's policies name. ExportUser must fail if those
// aliases take half of the maximum size of a batch request.
func TestUserExportRejectsTooManyAliases(t *testing.T) {
	tier.Slow(t)
	j := apitest.NewUserTransfer(t)
	key := j.Here.NewKey(t)
	u := j.Here.NewUser(t, apitest.Allow("kms:Encrypt", apitest.KMSARN+"key/"+key))
	j.Export(t, u)

	const nameBytes = 255
	for i := range rows.MaxBytes / 2 / nameBytes {
		j.Here.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": fmt.Sprintf("alias/%0*d", nameBytes, i)})
	}
	j.Here.FailsBeforeWriting(t, protocol.CodeUnsupportedOperation,
		"ExportUser is not possible here: the keys that the user's policies name have too many aliases, or its "+
			"issuers too many lock-outs, to include in the export.",
		"ExportUser", apitest.With(j.Key, "UserName", u.User))
}
