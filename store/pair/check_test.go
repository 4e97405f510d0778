package pair

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/store/replica"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// A grant is a permission that only root can give to a user, such as "operate" or "administer". A partner region that
// runs a released build rejects a user with more than two grants. So a higher limit would need a new feature level, the
// version number by which regions agree on features.
func TestLimitOfGrantsMatchesReleasedBuilds(t *testing.T) {
	u := &storepb.User{Name: "ann", Pairing: &storepb.Pairing{Origin: "east"}}
	for count, want := range []bool{true, true, true, false} { // the index is the number of grants
		u.Grants = make([]storepb.Grant, count)
		if got := isValidUser(u); got != want {
			t.Errorf("a user with %d grants is valid: %t, want %t", count, got, want)
		}
	}
	if defined := len(storepb.Grant_name) - 1; defined > maxGrants {
		t.Errorf("there are %d grants, but a partner accepts %d: raise that bound at a new feature level", defined, maxGrants)
	}
}

// wantError requires an error with the given text, or no error if want is empty.
func wantError(t *testing.T, subject string, err error, want string) {
	t.Helper()
	got := ""
	if err != nil {
		got = err.Error()
	}
	if got != want {
		t.Errorf("%s: got the error %q, want %q", subject, got, want)
	}
}

// userChange returns a well-formed change of a user with the given numbers of access keys and attached policies.
func userChange(accessKeys, policies int) *storepb.PairChange {
	c := &storepb.PairChange{
		Item: &storepb.PairItem{Kind: storepb.PairItem_USER, Name: []byte("1")},
		User: &storepb.User{Id: "1", Name: "ann", Pairing: &storepb.Pairing{Origin: "east"}},
	}
	for i := range accessKeys {
		id := fmt.Sprintf("MRDU%s%c%c", strings.Repeat("A", 18), 'A'+i/26, 'A'+i%26)
		c.AccessKeys = append(c.AccessKeys, &storepb.AccessKey{Id: id})
	}
	for i := range policies {
		attachment := &storepb.Attachment{Name: fmt.Sprint("policy-", i)}
		c.Attachments = append(c.Attachments, &storepb.PairedAttachment{Attachment: attachment})
	}
	return c
}

// policyChange returns a well-formed change of a named policy with the given number of versions.
func policyChange(versions uint32) *storepb.PairChange {
	p := &storepb.NamedPolicy{Name: "p", DefaultVersion: 1, LastVersion: versions}
	for i := range versions {
		p.Versions = append(p.Versions, &storepb.PolicyVersion{Number: i + 1})
	}
	return &storepb.PairChange{Item: &storepb.PairItem{Kind: storepb.PairItem_POLICY, Name: []byte("p")}, Policy: p}
}

func checkChange(c *storepb.PairChange) error { return CheckChanges([]*storepb.PairChange{c}) }

// CheckRequest validates a replication request from the partner region. Each case edits one field of a valid request,
// and names the expected error. "Position" means an offset in the sender's stream of changes.
func TestCheckRequest(t *testing.T) {
	type request = storepb.PairRequest
	longest := make([]byte, maxPositionBytes)
	tooLong := make([]byte, maxPositionBytes+1)
	const longPosition = "a position is too long"
	const badGeneration = "its generation is out of range"
	tooMany := fmt.Sprintf("it has more than %d changes", MaxChanges)
	users := func(n int) []*storepb.PairItem { return slices.Repeat([]*storepb.PairItem{userChange(0, 0).Item}, n) }
	for _, c := range []struct {
		name string
		edit func(*request)
		want string
	}{
		{"unchanged", func(*request) {}, ""},
		{"longest position", func(r *request) { r.AsOf = longest }, ""},
		{"long position", func(r *request) { r.AsOf = tooLong }, longPosition},
		{"long start", func(r *request) { r.From = &storepb.PairCursor{Access: tooLong} }, longPosition},
		{"long end", func(r *request) { r.Through = &storepb.PairCursor{Keys: tooLong} }, longPosition},
		{"long acknowledgment", func(r *request) { r.Received = &storepb.PairCursor{Keys: tooLong} }, longPosition},
		{"highest generation", func(r *request) { r.Generation = maxTimeMs }, ""},
		{"generation too high", func(r *request) { r.Generation = maxTimeMs + 1 }, badGeneration},
		{"negative generation", func(r *request) { r.Generation = -1 }, badGeneration},
		{"changes without a position", func(r *request) { r.AsOf = nil }, "it has changes but no position"},
		{"asks for the most objects", func(r *request) { r.Ask = users(MaxChanges) }, ""},
		{"asks for too many objects", func(r *request) { r.Ask = users(MaxChanges + 1) }, tooMany},
	} {
		r := &request{AsOf: []byte{1}, Changes: []*storepb.PairChange{userChange(1, 1)}}
		c.edit(r)
		wantError(t, c.name, CheckRequest(r), c.want)
	}
	wantError(t, "neither changes nor a position", CheckRequest(new(request)), "")
}

// Each case edits one field of a valid user that the partner region sends, and names the error of CheckChanges.
func TestMalformedChangeOfAUser(t *testing.T) {
	type change = storepb.PairChange
	const badUser = "a user is malformed"
	const badKey = "an access key is malformed, or is listed twice"
	const badAttachment = "an attachment is malformed, or is listed twice"
	for _, tt := range []struct {
		name string
		edit func(*change)
		want string
	}{
		{"unchanged", func(*change) {}, ""},
		{"longest position", func(c *change) { c.PermissionsChanged = make([]byte, maxPositionBytes) }, ""},
		{
			"long position",
			func(c *change) { c.PermissionsChanged = make([]byte, maxPositionBytes+1) },
			"a position is too long",
		},
		{"name with a slash", func(c *change) { c.User.Name = "a/b" }, badUser},
		{"no origin", func(c *change) { c.User.Pairing = nil }, badUser},
		{"access keys inside the user", func(c *change) { c.User.AccessKeys = c.AccessKeys }, badUser},
		{"policies inside the user", func(c *change) { c.User.Policies = []*storepb.Attachment{{Name: "p"}} }, badUser},
		{"long access key id", func(c *change) { c.AccessKeys[1].Id += "A" }, badKey},
		{"access key twice", func(c *change) { c.AccessKeys[1].Id = c.AccessKeys[0].Id }, badKey},
		{"attachment without a policy", func(c *change) { c.Attachments[1].Attachment = nil }, badAttachment},
		{"policy name with a slash", func(c *change) { c.Attachments[1].Attachment.Name = "a/b" }, badAttachment},
		{"attachment twice", func(c *change) { c.Attachments[1] = c.Attachments[0] }, badAttachment},
	} {
		c := userChange(2, 2)
		tt.edit(c)
		wantError(t, tt.name, checkChange(c), tt.want)
	}
}

func TestMalformedChangeOfAPolicy(t *testing.T) {
	wantError(t, "unchanged", checkChange(policyChange(2)), "")
	for name, edit := range map[string]func(*storepb.NamedPolicy){
		"another name":            func(p *storepb.NamedPolicy) { p.Name = "q" },
		"unknown default version": func(p *storepb.NamedPolicy) { p.DefaultVersion = 3 },
		"version twice":           func(p *storepb.NamedPolicy) { p.Versions[1].Number = 1 },
		"version after the last":  func(p *storepb.NamedPolicy) { p.LastVersion = 1 },
	} {
		c := policyChange(2)
		edit(c.Policy)
		wantError(t, name, checkChange(c), "a policy is malformed")
	}
}

func TestLimitsOfAChange(t *testing.T) {
	wantError(t, "user at both limits", checkChange(userChange(maxAccessKeys, maxAttachments)), "")
	wantError(t, "one more access key", checkChange(userChange(maxAccessKeys+1, 0)), "a user has too many access keys")
	wantError(t, "one more policy", checkChange(userChange(0, maxAttachments+1)), "a user has too many policies")
	wantError(t, "policy at the limit", checkChange(policyChange(maxPolicyVersions)), "")
	wantError(t, "one more version", checkChange(policyChange(maxPolicyVersions+1)), "a policy is malformed")
}

// A change from the partner region lists revocations, each of which says that some region has taken the object out of
// use, for example by disabling it. The list may have at most MaxRegions entries, the number of regions that a key can
// be in.
func TestLimitOfRevocations(t *testing.T) {
	c := userChange(0, 0)
	for i := range replica.MaxRegions {
		c.Revocations = append(c.Revocations, &storepb.Revocation{Region: fmt.Sprint("west-", i), MadeMs: 1})
	}
	wantError(t, "at the limit", checkChange(c), "")
	c.Revocations = append(c.Revocations, &storepb.Revocation{Region: "east", MadeMs: 1})
	wantError(t, "one more revocation", checkChange(c), "a revocation is malformed")
}

// A change from the partner region either describes an object, or reports its deletion. CheckChanges rejects a change
// that does both. Among the kinds of object tested, an issuer is an OIDC provider, and a lock-out is a record that bars
// one person of that provider from logging in.
func TestDeletedObjectHasNoProperties(t *testing.T) {
	key := &storepb.PairChange{
		Item: &storepb.PairItem{Kind: storepb.PairItem_KEY, Name: make([]byte, keyIDBytes)},
		Key:  new(storepb.PairedKey),
	}
	issuerID := workload.IssuerIDPrefix + strings.Repeat("A", 20)
	issuer := &storepb.PairChange{
		Item:   &storepb.PairItem{Kind: storepb.PairItem_ISSUER, Name: []byte(issuerID)},
		Issuer: &storepb.Issuer{Id: issuerID, Name: "ci", KeySet: new(storepb.KeySet)},
	}
	lockOut := &storepb.PairChange{
		Item:    &storepb.PairItem{Kind: storepb.PairItem_LOCK_OUT, Name: []byte(workload.LockOutID(issuerID, "ann"))},
		LockOut: &storepb.LockOut{IssuerId: issuerID, Person: "ann"},
	}
	for name, c := range map[string]*storepb.PairChange{
		"key":      key,
		"user":     userChange(0, 0),
		"policy":   policyChange(1),
		"issuer":   issuer,
		"lock-out": lockOut,
	} {
		wantError(t, "live "+name, checkChange(c), "")
		wantError(t, "deleted "+name, checkChange(&storepb.PairChange{Item: c.Item, Deleted: true}), "")
		c.Deleted = true
		wantError(t, "deleted "+name+" with properties", checkChange(c), "a deleted object has properties")
	}
}
