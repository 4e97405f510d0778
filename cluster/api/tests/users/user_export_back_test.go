package users_test

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/tests/apitest"
)

// userReturn is a user that was exported to a second region. The tests change the copy there, as during an outage of
// the first region, and then export it back.
type userReturn struct {
	out, back      *apitest.UserTransfer
	home, imported *apitest.Harness // the user in its first region, and its copy in the second
}

func newUserReturn(t *testing.T) userReturn {
	out := apitest.NewUserTransfer(t)
	back := &apitest.UserTransfer{Here: out.There, There: out.Here, Key: out.There.Pin(t, out.Here)}
	home := out.Here.NewUser(t, apitest.Allow("kms:ListKeys kms:ListAliases", apitest.KMSARN+"*"))
	out.Carry(t, home)
	out.There.Clock.Advance(time.Hour)
	return userReturn{out: out, back: back, home: home, imported: abroad(out, home)}
}

// allRevoked appears in the response of ImportUser if the import has applied every removal of access that was made in
// the other region.
const allRevoked = `"NotRevoked":{"Item":[]}`

// A user's policy is narrowed in the second region. Importing the user back applies that edit in the first.
func TestPolicyEditInTheCopyIsImportedBack(t *testing.T) {
	r := newUserReturn(t)
	r.back.Carry(t, r.imported, apitest.NoChanges, `"LeftOut":{"Item":[]}`)
	r.imported.May(t, apitest.Allow("kms:ListKeys", apitest.FarARN+"*"))
	stale := r.back.Export(t, r.imported)
	r.back.Carry(t, r.imported, "gets a new version", allRevoked)
	r.home.Fails(t, apitest.Forbidden, "ListAliases", nil)
	r.home.OK(t, "ListKeys", nil)

	// The first region edits the policy once more. Importing the second region's copy, or an old export of that copy,
	// must not undo this edit. Exporting the user to the second region applies the edit there too.
	r.home.May(t, apitest.Allow("kms:DescribeRegions", "*"))
	r.back.Carry(t, r.imported, apitest.NoChanges, allRevoked)
	r.out.Here.Call(t, "ImportUser", stale)
	r.home.Fails(t, apitest.Forbidden, "ListKeys", nil)
	r.out.Carry(t, r.home, "gets a new version", allRevoked)
	r.imported.Fails(t, apitest.Forbidden, "ListKeys", nil)
}

// A user's policy names a key by its id. When the user is imported into a second region, that id is rewritten to name
// the key that has the same alias there. The second region then edits the policy. Despite the rewritten id, that edit
// must apply in the first region when the user is imported back.
func TestPolicyEditIsImportedBackEvenIfItsKeyWasMappedByAlias(t *testing.T) {
	r := newUserReturn(t)
	key := r.out.Here.KeyCalled(t, "alias/pay")
	r.out.There.KeyCalled(t, "alias/pay")
	r.home.May(t, apitest.Allow("kms:Encrypt", apitest.KMSARN+"key/"+key))
	r.out.Carry(t, r.home)
	r.imported.May(t, apitest.Allow("kms:ListKeys", "*"))
	r.back.Carry(t, r.imported, "gets a new version", allRevoked)
	r.home.Fails(t, apitest.Forbidden, "Encrypt", apitest.Sealing(key))
}

// A user's policy is narrowed in its first region. Importing the unchanged copy back must not restore the old policy.
func TestUneditedCopyDoesNotUndoAnEditInTheFirstRegion(t *testing.T) {
	r := newUserReturn(t)
	r.home.May(t, apitest.Allow("kms:ListKeys", "*"))
	r.back.Carry(t, r.imported, apitest.NoChanges, allRevoked)
	r.home.Fails(t, apitest.Forbidden, "ListAliases", nil)
}

// Both regions edit a user's policy. Until the two documents are equal again, an import of the user in either direction
// changes nothing, and lists the policy in the response's field NotRevoked.
func TestPolicyEditedInBothRegionsIsReported(t *testing.T) {
	r := newUserReturn(t)
	r.home.May(t, apitest.Allow("kms:ListAliases", "*"))
	r.imported.May(t, apitest.Allow("kms:ListKeys", "*"))
	const reported = `"NotRevoked":{"Item":["policy `
	r.back.Carry(t, r.imported, apitest.NoChanges, reported, "both regions have edited it")
	r.out.Carry(t, r.home, apitest.NoChanges, reported)
	r.home.May(t, apitest.Allow("kms:ListKeys", "*"))
	r.back.Carry(t, r.imported, apitest.NoChanges, allRevoked)
}

// A user is exported to a second region, where its policy is detached. Importing the user back detaches the policy in
// the first region too.
func TestDetachmentInTheCopyIsImportedBack(t *testing.T) {
	r := newUserReturn(t)
	r.out.There.OK(t, "DetachPolicyFromUser", r.imported.Named())
	r.back.Carry(t, r.imported, "is detached", allRevoked)
	r.home.Fails(t, apitest.Forbidden, "ListKeys", nil)

	// A later attachment in the first region wins over that detachment.
	r.out.Here.Clock.Advance(2 * time.Hour)
	r.out.Here.OK(t, "AttachPolicyToUser", r.home.Named())
	r.back.Carry(t, r.imported, apitest.NoChanges, "it was attached here after", allRevoked)
	r.home.OK(t, "ListKeys", nil)
}

// The second region detaches a policy from its copy of a user. Meanwhile the first region puts a Deny into that policy.
// Importing the copy back must leave the policy attached, because detaching it would lift the Deny.
func TestImportedDetachmentRemovesNoDeny(t *testing.T) {
	r := newUserReturn(t)
	r.out.There.OK(t, "DetachPolicyFromUser", r.imported.Named())
	r.home.May(t, apitest.Deny("kms:ListKeys", "*"))
	r.back.Carry(t, r.imported, apitest.NoChanges, "it only denies", allRevoked)

	// If the policy also allows something, the import lists it under NotRevoked, with the command that detaches it.
	r.home.May(t, apitest.Allow("kms:*", "*"), apitest.Deny("kms:ListKeys", "*"))
	r.back.Carry(t, r.imported, apitest.NoChanges, `"NotRevoked":{"Item":["policy `, "meridian policy detach")
}

// A user with a Deny policy exists in two regions. The policy is detached in both, and later attached again in the
// second. Importing the user back into the first region does not attach the policy there. So the response must list the
// policy as a restriction that was not applied (NotRevoked), with the command that attaches it.
func TestDenyThatIsAttachedAfterDetachmentIsReported(t *testing.T) {
	r := newUserReturn(t)
	r.home.May(t, apitest.Deny("kms:ListKeys", "*"))
	r.out.Carry(t, r.home)
	r.out.Here.Clock.Advance(time.Minute)
	r.out.Here.OK(t, "DetachPolicyFromUser", r.home.Named())
	r.back.Carry(t, r.imported, "stays detached", allRevoked)
	r.out.Carry(t, r.home, "is detached")
	r.out.There.OK(t, "AttachPolicyToUser", r.imported.Named())
	r.back.Carry(t, r.imported, `"NotRevoked":{"Item":["policy `, "meridian policy attach")
}

// A region deletes an imported user and a locally created one, each with an access key. ListDeletedTransfers must list
// only the imported user and its access key, here one per page, and only for the region that they came from.
func TestDeletedTransfersAreListedInPages(t *testing.T) {
	r := newUserReturn(t)
	far := r.out.There
	local := far.NewUser(t)
	id := far.OK(t, "GetUser", r.imported.Named()).Text("User.OriginalUserId")
	far.OK(t, "DetachPolicyFromUser", r.imported.Named())
	for _, u := range []*apitest.Harness{r.imported, local} {
		far.OK(t, "DeleteAccessKey", u.Named())
		far.OK(t, "DeleteUser", u.Named())
	}
	request := params{"To": r.out.Here.ID, "MaxItems": "1"}
	first := far.OK(t, "ListDeletedTransfers", request)
	apitest.WantTexts(t, first, "Transfers.Transfer[].Id", id)
	last := far.OK(t, "ListDeletedTransfers", apitest.With(request, "Marker", first.Text("Marker")))
	apitest.Says(t, last, `"Transfer":[{"Id":"`+r.imported.AccessKey+`"}]`, `"IsTruncated":false`)
	if third := far.OK(t, "ListDeletedTransfers", params{"To": "third"}); strings.Contains(third.Raw, id) {
		t.Errorf("got %s for a region that never had the user, want a list without %s", third.Raw, id)
	}
}
