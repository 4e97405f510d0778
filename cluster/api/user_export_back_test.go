package api

import (
	"strings"
	"testing"
	"time"
)

// userReturn is a user that was exported to a second region. The tests change the copy there, as during an outage of
// the first region, and then export it back.
type userReturn struct {
	out, back      *userTransfer
	home, imported *harness // the user in its first region, and its copy in the second
}

func newUserReturn(t *testing.T) userReturn {
	out := newUserTransfer(t)
	back := &userTransfer{here: out.there, there: out.here, key: out.there.pin(t, out.here)}
	home := out.here.newUser(t, allow("kms:ListKeys kms:ListAliases", kmsARN+"*"))
	out.carry(t, home)
	out.there.clock.advance(time.Hour)
	return userReturn{out: out, back: back, home: home, imported: out.abroad(home)}
}

// allRevoked appears in the response of ImportUser if the import has applied every removal of access that was made in
// the other region.
const allRevoked = `"NotRevoked":{"Item":[]}`

// A user's policy is narrowed in the second region. Importing the user back applies that edit in the first.
func TestPolicyEditInTheCopyIsImportedBack(t *testing.T) {
	r := newUserReturn(t)
	r.back.carry(t, r.imported, noChanges, `"LeftOut":{"Item":[]}`)
	r.imported.may(t, allow("kms:ListKeys", farARN+"*"))
	stale := r.back.export(t, r.imported)
	r.back.carry(t, r.imported, "gets a new version", allRevoked)
	r.home.fails(t, forbidden, "ListAliases", nil)
	r.home.ok(t, "ListKeys", nil)

	// The first region edits the policy once more. Importing the second region's copy, or an old export of that copy,
	// must not undo this edit. Exporting the user to the second region applies the edit there too.
	r.home.may(t, allow("kms:DescribeRegions", "*"))
	r.back.carry(t, r.imported, noChanges, allRevoked)
	r.out.here.call(t, "ImportUser", stale)
	r.home.fails(t, forbidden, "ListKeys", nil)
	r.out.carry(t, r.home, "gets a new version", allRevoked)
	r.imported.fails(t, forbidden, "ListKeys", nil)
}

// A user's policy names a key by its id. When the user is imported into a second region, that id is rewritten to name
// the key that has the same alias there. The second region then edits the policy. Despite the rewritten id, that edit
// must apply in the first region when the user is imported back.
func TestPolicyEditIsImportedBackEvenIfItsKeyWasMappedByAlias(t *testing.T) {
	r := newUserReturn(t)
	key := r.out.here.keyCalled(t, "alias/pay")
	r.out.there.keyCalled(t, "alias/pay")
	r.home.may(t, allow("kms:Encrypt", kmsARN+"key/"+key))
	r.out.carry(t, r.home)
	r.imported.may(t, allow("kms:ListKeys", "*"))
	r.back.carry(t, r.imported, "gets a new version", allRevoked)
	r.home.fails(t, forbidden, "Encrypt", sealing(key))
}

// A user's policy is narrowed in its first region. Importing the unchanged copy back must not restore the old policy.
func TestUneditedCopyDoesNotUndoAnEditInTheFirstRegion(t *testing.T) {
	r := newUserReturn(t)
	r.home.may(t, allow("kms:ListKeys", "*"))
	r.back.carry(t, r.imported, noChanges, allRevoked)
	r.home.fails(t, forbidden, "ListAliases", nil)
}

// Both regions edit a user's policy. Until the two documents are equal again, an import of the user in either direction
// changes nothing, and lists the policy in the response's field NotRevoked.
func TestPolicyEditedInBothRegionsIsReported(t *testing.T) {
	r := newUserReturn(t)
	r.home.may(t, allow("kms:ListAliases", "*"))
	r.imported.may(t, allow("kms:ListKeys", "*"))
	const reported = `"NotRevoked":{"Item":["policy `
	r.back.carry(t, r.imported, noChanges, reported, "both regions have edited it")
	r.out.carry(t, r.home, noChanges, reported)
	r.home.may(t, allow("kms:ListKeys", "*"))
	r.back.carry(t, r.imported, noChanges, allRevoked)
}

// A user is exported to a second region, where its policy is detached. Importing the user back detaches the policy in
// the first region too.
func TestDetachmentInTheCopyIsImportedBack(t *testing.T) {
	r := newUserReturn(t)
	r.out.there.ok(t, "DetachPolicyFromUser", r.imported.named())
	r.back.carry(t, r.imported, "is detached", allRevoked)
	r.home.fails(t, forbidden, "ListKeys", nil)

	// A later attachment in the first region wins over that detachment.
	r.out.here.clock.advance(2 * time.Hour)
	r.out.here.ok(t, "AttachPolicyToUser", r.home.named())
	r.back.carry(t, r.imported, noChanges, "it was attached here after", allRevoked)
	r.home.ok(t, "ListKeys", nil)
}

// The second region detaches a policy from its copy of a user. Meanwhile the first region puts a Deny into that policy.
// Importing the copy back must leave the policy attached, because detaching it would lift the Deny.
func TestImportedDetachmentRemovesNoDeny(t *testing.T) {
	r := newUserReturn(t)
	r.out.there.ok(t, "DetachPolicyFromUser", r.imported.named())
	r.home.may(t, deny("kms:ListKeys", "*"))
	r.back.carry(t, r.imported, noChanges, "it only denies", allRevoked)

	// If the policy also allows something, the import lists it under NotRevoked, with the command that detaches it.
	r.home.may(t, allow("kms:*", "*"), deny("kms:ListKeys", "*"))
	r.back.carry(t, r.imported, noChanges, `"NotRevoked":{"Item":["policy `, "meridian policy detach")
}

// A user with a Deny policy exists in two regions. The policy is detached in both, and later attached again in the
// second. Importing the user back into the first region does not attach the policy there. So the response must list the
// policy as a restriction that was not applied (NotRevoked), with the command that attaches it.
func TestDenyThatIsAttachedAfterDetachmentIsReported(t *testing.T) {
	r := newUserReturn(t)
	r.home.may(t, deny("kms:ListKeys", "*"))
	r.out.carry(t, r.home)
	r.out.here.clock.advance(time.Minute)
	r.out.here.ok(t, "DetachPolicyFromUser", r.home.named())
	r.back.carry(t, r.imported, "stays detached", allRevoked)
	r.out.carry(t, r.home, "is detached")
	r.out.there.ok(t, "AttachPolicyToUser", r.imported.named())
	r.back.carry(t, r.imported, `"NotRevoked":{"Item":["policy `, "meridian policy attach")
}

// A region deletes an imported user and a locally created one, each with an access key. ListDeletedTransfers must list
// only the imported user and its access key, here one per page, and only for the region that they came from.
func TestDeletedTransfersAreListedInPages(t *testing.T) {
	r := newUserReturn(t)
	far := r.out.there
	local := far.newUser(t)
	id := far.ok(t, "GetUser", r.imported.named()).text("User.OriginalUserId")
	far.ok(t, "DetachPolicyFromUser", r.imported.named())
	for _, u := range []*harness{r.imported, local} {
		far.ok(t, "DeleteAccessKey", u.named())
		far.ok(t, "DeleteUser", u.named())
	}
	request := params{"To": r.out.here.id, "MaxItems": "1"}
	first := far.ok(t, "ListDeletedTransfers", request)
	wantTexts(t, first, "Transfers.Transfer[].Id", id)
	last := far.ok(t, "ListDeletedTransfers", with(request, "Marker", first.text("Marker")))
	says(t, last, `"Transfer":[{"Id":"`+r.imported.accessKey+`"}]`, `"IsTruncated":false`)
	if third := far.ok(t, "ListDeletedTransfers", params{"To": "third"}); strings.Contains(third.raw, id) {
		t.Errorf("got %s for a region that never had the user, want a list without %s", third.raw, id)
	}
}
