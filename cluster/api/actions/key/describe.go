package key

import (
	"context"
	"slices"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/store"
)

var describeKeyAction = actions.Action{
	Version:        protocol.KMSVersion,
	Name:           protocol.ActionDescribeKey,
	Summary:        "Returns a key's metadata.",
	Params:         []actions.ParamSpec{actions.AnyKeyParam},
	ResponseFields: keyResponseFields,
	Errors:         actions.AliasOrKeyErrors,
	Handle:         handleDescribeKey,
}

func handleDescribeKey(ctx context.Context, c *actions.Call) error {
	return c.ReadKey(ctx, func(v *store.View, k *store.Key) error {
		if err := c.NoteHandover(v); err != nil {
			return err
		}
		writeKeyMetadata(c, k)
		return nil
	})
}

var keyResponseFields = slices.Concat(
	keyMetadataFields, actions.MultiRegionFields("KeyMetadata."), actions.PairingFields("KeyMetadata."),
)

// keyMetadataFields documents the object KeyMetadata.
var keyMetadataFields = []actions.ResponseField{
	{Path: "KeyMetadata.Arn", Type: "string", Note: "acs:kms:REGION:ACCOUNT:key/KEYID"},
	{
		Path: "KeyMetadata.AutomaticRotation",
		Type: "string",
		Note: "Enabled, Disabled, or Suspended (rotation is on, but the key is not Enabled)",
	},
	{Path: "KeyMetadata.CreationDate", Type: "timestamp"},
	{Path: "KeyMetadata.Creator", Type: "string", Note: "account id"},
	{Path: "KeyMetadata.DeleteDate", Type: "string", Note: "timestamp while PendingDeletion, otherwise empty"},
	{Path: "KeyMetadata.DeletionProtection", Type: "string", Note: "Enabled or Disabled"},
	{Path: "KeyMetadata.DeletionProtectionDescription", Type: "string", Note: "only while protection is on"},
	{Path: "KeyMetadata.Description", Type: "string", Note: "may be empty"},
	{Path: "KeyMetadata.KeyId", Type: "string", Note: "UUID"},
	{Path: "KeyMetadata.KeySpec", Type: "string"},
	{Path: "KeyMetadata.KeyState", Type: "string", Note: "Enabled, Disabled, PendingDeletion or PendingImport"},
	{Path: "KeyMetadata.KeyUsage", Type: "string", Note: "as in CreateKey"},
	{
		Path: "KeyMetadata.LastRotationDate",
		Type: "timestamp",
		Note: "creation time of the newest version; initially that of the key",
	},
	{
		Path: "KeyMetadata.MaterialExpireTime",
		Type: "string",
		Note: "timestamp if the imported material expires, otherwise empty",
	},
	{
		Path: "KeyMetadata.NextRotationDate",
		Type: "timestamp",
		Note: "only if AutomaticRotation is Enabled or Suspended",
	},
	{Path: "KeyMetadata.Origin", Type: "string", Note: actions.OriginKMS + " or " + actions.OriginExternal},
	{Path: "KeyMetadata.PrimaryKeyVersion", Type: "string", Note: "symmetric keys only; empty while PendingImport"},
	{Path: "KeyMetadata.ProtectionLevel", Type: "string", Note: actions.ProtectionSoftware},
	{
		Path: "KeyMetadata.RotationInterval",
		Type: "string",
		Note: "seconds followed by s, such as 604800s; present only with NextRotationDate",
	},
}

// The API's values for a setting that is on, off or suspended.
const (
	statusEnabled   = "Enabled"
	statusDisabled  = "Disabled"
	statusSuspended = "Suspended"
)

// shownCreator returns the account that created a key. Each region of a pair stores its own.
func shownCreator(c *actions.Call, k *store.Key) string {
	if k.Creator != c.Config().Account {
		return k.Creator
	}
	return c.NamingOf(k.Pairing).Account
}

// writeKeyMetadata writes the object KeyMetadata, as in the responses of CreateKey and DescribeKey.
func writeKeyMetadata(c *actions.Call, k *store.Key) {
	resp := c.Response
	resp.Object("KeyMetadata")
	resp.Text("KeyId", k.ID.String())
	resp.Text("Arn", c.ShownKeyARN(k))
	resp.Text("KeyState", c.KeyState(k).String())
	resp.Text("KeySpec", k.Spec)
	resp.Text("KeyUsage", k.Usage)
	resp.Text("Origin", k.Origin)
	resp.Text("ProtectionLevel", k.ProtectionLevel)
	resp.Text("Description", k.Description)
	resp.Text("Creator", shownCreator(c, k))
	resp.Time("CreationDate", k.Created)
	resp.Time("DeleteDate", k.DeleteAt)
	resp.Time("MaterialExpireTime", k.MaterialExpires)
	if k.Algorithm().UsesPrimaryVersion() {
		resp.Text("PrimaryKeyVersion", primaryVersion(c, k))
	}
	resp.Time("LastRotationDate", k.LastRotation)
	resp.Text("AutomaticRotation", automaticRotation(k))
	if k.RotationInterval > 0 {
		resp.Text("RotationInterval", actions.Decimal(int64(k.RotationInterval/time.Second))+"s")
		resp.Time("NextRotationDate", k.NextRotation)
	}
	resp.Text("DeletionProtection", enabledStatus(k.DeletionProtection))
	if k.DeletionProtection {
		resp.Text("DeletionProtectionDescription", k.DeletionProtectionDescription)
	}
	c.WriteMultiRegion(k)
	c.WritePairing(k.Pairing, k.Replication.GetPrimaryRegion())
	resp.End()
}

// primaryVersion returns the ID of the key's primary version, or "" if the key has none or is PendingImport.
func primaryVersion(c *actions.Call, k *store.Key) string {
	if k.PrimaryVersion.IsZero() || c.KeyState(k) == store.PendingImport {
		return ""
	}
	return k.PrimaryVersion.String()
}

// automaticRotation returns the value of AutomaticRotation. It is Suspended if rotation is on but the key is not
// enabled.
func automaticRotation(k *store.Key) string {
	switch {
	case k.RotationInterval == 0:
		return statusDisabled
	case k.State != store.Enabled:
		return statusSuspended
	}
	return statusEnabled
}

func enabledStatus(on bool) string {
	if on {
		return statusEnabled
	}
	return statusDisabled
}
