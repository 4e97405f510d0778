package actions

import (
	"slices"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

func createAccessKey(c *Call, _ *store.View, set *storepb.SetUser) (err error) {
	id, secret := access.NewAccessKey()
	defer secret.Wipe()
	k := &storepb.AccessKey{Id: id, CreatedMs: c.Arrived.UnixMilli(), OnlyV3: c.value(paramMinSignature) == access.V3.String()}
	if seconds := c.integer(paramDuration); seconds > 0 {
		k.ExpiresMs = (c.Arrived.Unix() + 1 + seconds) * 1000
	}
	if ends := c.Identity.Ends; !ends.IsZero() && (k.ExpiresMs == 0 || k.ExpiresMs > ends.UnixMilli()) {
		return wire.Invalid(paramDuration, "an access key that ends makes none that outlasts it")
	}
	if err := addAccessKey(set.User, k); err != nil {
		return err
	}
	k.Wrapped, err = c.service.cfg.Backend.Wrap(crypto.AccessKeyOf(c.service.cfg.RegionID, set.User.Id, id), secret)
	c.Record.Made = id
	c.Answer.Object("AccessKey")
	c.accessKeyMembers(k)
	c.Answer.Text("AccessKeySecret", wire.StringOf(secret))
	c.Answer.End()
	return err
}

// addAccessKey counts those that end apart from those that do not.
func addAccessKey(u *storepb.User, k *storepb.AccessKey) error {
	limit := protocol.MaxAccessKeys
	if k.ExpiresMs != 0 {
		limit = protocol.MaxEndingAccessKeys
	}
	if count(u.AccessKeys, func(other *storepb.AccessKey) bool { return (other.ExpiresMs == 0) == (k.ExpiresMs == 0) }) >= limit {
		return wire.NewError(protocol.CodeLimitExceededUserAccessKey, limit)
	}
	u.AccessKeys = append(u.AccessKeys, k)
	return nil
}

func count[T any](items []T, counts func(T) bool) (n int) {
	for _, item := range items {
		if counts(item) {
			n++
		}
	}
	return n
}

func (c *Call) findAccessKey(u *storepb.User) (*storepb.AccessKey, error) {
	if k := u.AccessKey(c.value(paramAccessKey)); k != nil {
		return k, nil
	}
	return nil, wire.NewError(protocol.CodeEntityNotExistUserAccessKey, u.Name, c.value(paramAccessKey))
}

func updateAccessKey(c *Call, _ *store.View, set *storepb.SetUser) error {
	k, err := c.findAccessKey(set.User)
	if err != nil {
		return err
	}
	k.Inactive = c.value(paramStatus) == wordInactive
	set.Withdraws = k.Inactive
	c.answerTravels(k)
	return nil
}

func deleteAccessKey(c *Call, _ *store.View, set *storepb.SetUser) error {
	k, err := c.findAccessKey(set.User)
	if err != nil {
		return err
	}
	set.User.AccessKeys = without(set.User.AccessKeys, k)
	set.Withdraws = true
	c.answerTravels(k)
	return nil
}

func without[T comparable](items []T, item T) []T {
	return slices.DeleteFunc(items, func(other T) bool { return other == item })
}

func listAccessKeys(c *Call, _ *store.View, u *storepb.User) error {
	answerList(c, "AccessKeys", "AccessKey", u.AccessKeys, c.accessKeyMembers)
	return nil
}

func (c *Call) accessKeyMembers(k *storepb.AccessKey) {
	signature := access.V1
	ends := time.Time{}
	if k.OnlyV3 {
		signature = access.V3
	}
	if k.ExpiresMs != 0 {
		ends = time.UnixMilli(k.ExpiresMs)
	}
	c.Answer.Text("AccessKeyId", k.Id)
	c.Answer.Text(paramStatus, statusWord(k.Inactive))
	c.Answer.Time("CreateDate", time.UnixMilli(k.CreatedMs))
	c.Answer.Time("ExpireDate", ends)
	c.Answer.Text(paramMinSignature, signature.String())
	c.answerTravels(k)
}

func (c *Call) answerTravels(k *storepb.AccessKey) {
	c.answerTexts("ExportedTo", "RegionId", k.ExportedTo)
	c.Answer.Text("ImportedFrom", k.ImportedFrom)
}

func statusWord(inactive bool) string {
	if inactive {
		return wordInactive
	}
	return wordActive
}
