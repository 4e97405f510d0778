package actions

import (
	"time"

	"meridian/store"
)

// The API's values for a setting that is on, off or suspended.
const (
	statusEnabled   = "Enabled"
	statusDisabled  = "Disabled"
	statusSuspended = "Suspended"
)

// writeKeyMetadata writes the object KeyMetadata, as in the responses of CreateKey and DescribeKey.
func (c *Call) writeKeyMetadata(k *store.Key) {
	a := c.Response
	a.Object("KeyMetadata")
	a.Text("KeyId", k.ID.String())
	a.Text("Arn", c.keyARN(k.ID))
	a.Text("KeyState", c.keyState(k).String())
	a.Text("KeySpec", k.Spec)
	a.Text("KeyUsage", k.Usage)
	a.Text("Origin", k.Origin)
	a.Text("ProtectionLevel", k.ProtectionLevel)
	a.Text("Description", k.Description)
	a.Text("Creator", k.Creator)
	a.Time("CreationDate", k.Created)
	a.Time("DeleteDate", k.DeleteAt)
	a.Time("MaterialExpireTime", k.MaterialExpires)
	if isSymmetric(k) {
		a.Text("PrimaryKeyVersion", c.primaryVersion(k))
	}
	a.Time("LastRotationDate", k.LastRotation)
	a.Text("AutomaticRotation", automaticRotation(k))
	if k.RotationInterval > 0 {
		a.Text("RotationInterval", decimal(int64(k.RotationInterval/time.Second))+"s")
		a.Time("NextRotationDate", k.NextRotation)
	}
	a.Text("DeletionProtection", enabledStatus(k.DeletionProtection))
	if k.DeletionProtection {
		a.Text("DeletionProtectionDescription", k.DeletionProtectionDescription)
	}
	a.End()
}

// primaryVersion returns the ID of the key's primary version, or "" if the key has no material.
func (c *Call) primaryVersion(k *store.Key) string {
	if k.PrimaryVersion.IsZero() || c.keyState(k) == store.PendingImport {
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
