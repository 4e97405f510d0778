package api

import (
	"fmt"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/store/storetest/tier"
)

func TestUserImportRejectsAMalformedSourceRegion(t *testing.T) {
	j := newUserTransfer(t)
	preview := with(j.export(t, j.here.newUser(t)), "Apply", "false")
	j.there.rejectsParam(t, "From", "it must contain only lower-case letters, digits and hyphens",
		"ImportUser", with(preview, "From", "CN_Hangzhou"))
	j.there.ok(t, "ImportUser", preview)
}

func TestUserImportReportsAPolicyThatNamesAnUnknownKey(t *testing.T) {
	j := newUserTransfer(t)
	importAllowing := func(key string) reply {
		u := j.here.newUser(t, allow("kms:Encrypt", farARN+"key/"+key))
		return j.there.ok(t, "ImportUser", j.export(t, u))
	}
	const finding = "this region has no such key"
	says(t, importAllowing(absentKey), finding)
	importAllowing(j.there.newKey(t)).omits(t, finding)
}

// An export of a user includes the aliases of each key that the user's policies name. ExportUser must fail if those
// aliases take half of the maximum size of a batch request.
func TestUserExportRejectsTooManyAliases(t *testing.T) {
	tier.Slow(t)
	j := newUserTransfer(t)
	key := j.here.newKey(t)
	u := j.here.newUser(t, allow("kms:Encrypt", kmsARN+"key/"+key))
	j.export(t, u)

	const nameBytes = 255
	for i := range rows.MaxBytes / 2 / nameBytes {
		j.here.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": fmt.Sprintf("alias/%0*d", nameBytes, i)})
	}
	j.here.failsBeforeWriting(t, protocol.CodeUnsupportedOperation,
		"ExportUser is not possible here: the keys that the user's policies name have too many aliases, or its "+
			"issuers too many lock-outs, to include in the export.",
		"ExportUser", with(j.key, "UserName", u.user))
}
