package pair

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// Bounds on the values of a request. They are those of the API, or above them.
const (
	// MaxChanges bounds the changes of a request, and the objects that it asks about.
	MaxChanges = 256

	keyIDBytes        = 16
	maxPositionBytes  = 256
	maxAccessKeys     = 256
	maxAttachments    = 64
	maxPolicyVersions = 16
	maxGrants         = 2 // released builds reject more, so a higher bound needs a feature level
)

var (
	userName    = regexp.MustCompile(`^[\w.-]{1,64}$`)
	policyName  = regexp.MustCompile(`^[\w-]{1,128}$`)
	accessKeyID = regexp.MustCompile(`^MRDU[A-Z2-7]{20}$`)
)

// CheckRequest returns an error unless a request is well formed. The sender is not trusted to have checked.
func CheckRequest(r *storepb.PairRequest) error {
	positions := [][]byte{r.AsOf}
	for _, c := range []*storepb.PairCursor{r.From, r.Through, r.Received} {
		positions = append(positions, c.GetAccess(), c.GetKeys())
	}
	switch {
	case len(r.Changes) > MaxChanges || len(r.Ask) > MaxChanges:
		return fmt.Errorf("it has more than %d changes", MaxChanges)
	case slices.ContainsFunc(positions, func(p []byte) bool { return len(p) > maxPositionBytes }):
		return errors.New("a position is too long")
	case r.Generation < 0 || r.Generation > maxTimeMs:
		return errors.New("its generation is out of range")
	case len(r.Postdated) > maxPostdated+1:
		return errors.New("it has too many dates")
	case len(r.AsOf) == 0 && len(r.Changes) > 0:
		return errors.New("it has changes but no position")
	}
	for _, item := range r.Ask {
		if err := CheckItem(item); err != nil {
			return err
		}
	}
	return CheckChanges(r.Changes)
}

// CheckChanges returns an error unless changes are well formed, and each is of another object.
func CheckChanges(changes []*storepb.PairChange) error {
	type object struct {
		kind storepb.PairItem_Kind
		name string
	}
	seen := map[object]bool{}
	for _, c := range changes {
		if err := cmp.Or(CheckItem(c.Item), checkRevocations(c.Revocations), checkContent(c)); err != nil {
			return err
		}
		o := object{c.Item.Kind, string(c.Item.Name)}
		if seen[o] {
			return errors.New("an object is listed twice")
		}
		seen[o] = true
	}
	return nil
}

// CheckItem returns an error unless an item has a kind, and a name that suits it.
func CheckItem(item *storepb.PairItem) error {
	isValid := false
	switch item.GetKind() {
	case storepb.PairItem_KEY:
		isValid = len(item.Name) == keyIDBytes
	case storepb.PairItem_USER:
		isValid = userName.Match(item.Name)
	case storepb.PairItem_POLICY:
		isValid = policyName.Match(item.Name)
	case storepb.PairItem_ACCESS_KEY:
		isValid = accessKeyID.Match(item.Name)
	case storepb.PairItem_ISSUER:
		isValid = workload.IsIssuerID(string(item.Name))
	case storepb.PairItem_LOCK_OUT:
		isValid = workload.IsLockOutID(string(item.Name))
	}
	if !isValid {
		return errors.New("the name of an object is malformed")
	}
	return nil
}

func checkContent(c *storepb.PairChange) error {
	kind := c.GetItem().GetKind()
	hasUser := c.User != nil || len(c.AccessKeys) > 0 || len(c.Attachments) > 0
	switch {
	case c.Key != nil && kind != storepb.PairItem_KEY, hasUser && kind != storepb.PairItem_USER,
		c.Policy != nil && kind != storepb.PairItem_POLICY,
		c.Issuer != nil && (kind != storepb.PairItem_ISSUER || c.Issuer.Id != string(c.Item.Name)),
		c.LockOut != nil && (kind != storepb.PairItem_LOCK_OUT || !isLockOutOf(c.LockOut, c.Item)):
		return errors.New("a change does not match its object")
	case c.Deleted && (c.Key != nil || hasUser || c.Policy != nil || c.Issuer != nil || c.LockOut != nil):
		return errors.New("a deleted object has properties")
	case len(c.PermissionsChanged) > maxPositionBytes:
		return errors.New("a position is too long")
	case c.Policy != nil && !isValidPolicy(c.Policy, string(c.Item.Name)):
		return errors.New("a policy is malformed")
	case c.User != nil && !isValidUser(c.User):
		return errors.New("a user is malformed")
	case c.Issuer != nil:
		return workload.CheckIssuer(c.Issuer)
	case c.LockOut != nil:
		return checkRevocations(c.LockOut.Revocations)
	}
	return cmp.Or(checkAccessKeys(c.AccessKeys), checkAttachments(c.Attachments))
}

func isLockOutOf(l *storepb.LockOut, item *storepb.PairItem) bool {
	return workload.CheckPerson(l.Person) == nil && workload.LockOutID(l.IssuerId, l.Person) == string(item.Name)
}

func isValidPolicy(p *storepb.NamedPolicy, name string) bool {
	isMisplaced := func(v *storepb.PolicyVersion) bool { return p.Version(v.Number) != v || v.Number > p.LastVersion }
	return p.Name == name && p.Default() != nil && len(p.Versions) <= maxPolicyVersions &&
		!slices.ContainsFunc(p.Versions, isMisplaced)
}

func isValidUser(u *storepb.User) bool {
	return userName.MatchString(u.Name) && crypto.ValidRegion(u.Pairing.GetOrigin()) &&
		len(u.AccessKeys) == 0 && len(u.Policies) == 0 && len(u.Grants) <= maxGrants
}

func checkAccessKeys(keys []*storepb.AccessKey) error {
	if len(keys) > maxAccessKeys {
		return errors.New("a user has too many access keys")
	}
	holder := &storepb.User{AccessKeys: keys}
	for _, k := range keys {
		if !accessKeyID.MatchString(k.Id) || holder.AccessKey(k.Id) != k {
			return errors.New("an access key is malformed, or is listed twice")
		}
		err := checkRevocations(k.Revocations)
		if err == nil && k.Trust != nil {
			err = workload.Check(k.Trust)
		}
		if err == nil && k.CreatedBy != nil {
			err = workload.CheckCreator(k.CreatedBy)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func checkAttachments(attachments []*storepb.PairedAttachment) error {
	if len(attachments) > maxAttachments {
		return errors.New("a user has too many policies")
	}
	for i, a := range attachments {
		if !policyName.MatchString(a.Attachment.GetName()) || len(Without(attachments[i:i+1], attachments[:i])) == 0 {
			return errors.New("an attachment is malformed, or is listed twice")
		}
	}
	return nil
}
