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
	k := &storepb.AccessKey{Id: id, CreatedMs: c.Arrived.UnixMilli(), OnlyV3: c.param(paramMinSignature) == access.V3.String()}
	if seconds := c.intParam(paramDuration); seconds > 0 {
		k.ExpiresMs = (c.Arrived.Unix() + 1 + seconds) * 1000
	}
	callerExpiry := c.Identity.Ends
	outlastsCaller := !callerExpiry.IsZero() && (k.ExpiresMs == 0 || k.ExpiresMs > callerExpiry.UnixMilli())
	if outlastsCaller {
		return wire.Invalid(paramDuration, "an access key that ends makes none that outlasts it")
	}
	if err := addAccessKey(set.User, k); err != nil {
		return err
	}
	k.Wrapped, err = c.service.cfg.Backend.Wrap(crypto.AccessKeyOf(c.service.cfg.RegionID, set.User.Id, id), secret)
	c.Record.Made = id
	c.Response.Object("AccessKey")
	c.writeAccessKeyFields(k)
	c.Response.Text("AccessKeySecret", wire.StringOf(secret))
	c.Response.End()
	return err
}

// addAccessKey adds k to the user. Expiring and permanent access keys have separate limits.
func addAccessKey(u *storepb.User, k *storepb.AccessKey) error {
	limit := protocol.MaxAccessKeys
	if k.ExpiresMs != 0 {
		limit = protocol.MaxEndingAccessKeys
	}
	isSameKind := func(other *storepb.AccessKey) bool { return (other.ExpiresMs == 0) == (k.ExpiresMs == 0) }
	if countFunc(u.AccessKeys, isSameKind) >= limit {
		return wire.NewError(protocol.CodeLimitExceededUserAccessKey, limit)
	}
	u.AccessKeys = append(u.AccessKeys, k)
	return nil
}

func countFunc[T any](items []T, counts func(T) bool) (n int) {
	for _, item := range items {
		if counts(item) {
			n++
		}
	}
	return n
}

func (c *Call) findAccessKey(u *storepb.User) (*storepb.AccessKey, error) {
	if k := u.AccessKey(c.param(paramAccessKey)); k != nil {
		return k, nil
	}
	return nil, wire.NewError(protocol.CodeEntityNotExistUserAccessKey, u.Name, c.param(paramAccessKey))
}

func updateAccessKey(c *Call, _ *store.View, set *storepb.SetUser) error {
	k, err := c.findAccessKey(set.User)
	if err != nil {
		return err
	}
	k.Inactive = c.param(paramStatus) == statusInactive
	set.Withdraws = k.Inactive
	c.writeTransfers(k)
	return nil
}

func deleteAccessKey(c *Call, _ *store.View, set *storepb.SetUser) error {
	k, err := c.findAccessKey(set.User)
	if err != nil {
		return err
	}
	set.User.AccessKeys = without(set.User.AccessKeys, k)
	set.Withdraws = true
	c.writeTransfers(k)
	return nil
}

// without deletes item from items in place.
func without[T comparable](items []T, item T) []T {
	return slices.DeleteFunc(items, func(other T) bool { return other == item })
}

func listAccessKeys(c *Call, _ *store.View, u *storepb.User) error {
	writeList(c, "AccessKeys", "AccessKey", u.AccessKeys, c.writeAccessKeyFields)
	return nil
}

func (c *Call) writeAccessKeyFields(k *storepb.AccessKey) {
	signature := access.V1
	ends := time.Time{}
	if k.OnlyV3 {
		signature = access.V3
	}
	if k.ExpiresMs != 0 {
		ends = time.UnixMilli(k.ExpiresMs)
	}
	c.Response.Text("AccessKeyId", k.Id)
	c.Response.Text(paramStatus, activeStatus(k.Inactive))
	c.Response.Time("CreateDate", time.UnixMilli(k.CreatedMs))
	c.Response.Time("ExpireDate", ends)
	c.Response.Text(paramMinSignature, signature.String())
	c.writeTransfers(k)
}

// writeTransfers writes the regions that an access key was exported to or imported from.
func (c *Call) writeTransfers(k *storepb.AccessKey) {
	c.writeStrings("ExportedTo", "RegionId", k.ExportedTo)
	c.Response.Text("ImportedFrom", k.ImportedFrom)
}

func activeStatus(inactive bool) string {
	if inactive {
		return statusInactive
	}
	return statusActive
}
