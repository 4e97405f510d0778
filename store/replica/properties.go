package replica

import (
	"cmp"

	"meridian/store/storepb"
)

// Properties returns the properties with which a copy of a key starts in another region. The caller adds the tags,
// which are records of their own.
func Properties(k *storepb.KeyRecord) *storepb.InitialProperties {
	r := k.Replication
	return &storepb.InitialProperties{
		Usage:                         k.Usage,
		ProtectionLevel:               k.ProtectionLevel,
		Description:                   k.Description,
		CreatedMs:                     k.CreatedMs,
		DeletionProtection:            k.DeletionProtection,
		DeletionProtectionDescription: k.DeletionProtectionDescription,
		MaterialExpiresMs:             k.MaterialExpiresMs,
		// A key policy names users of this region, so the replica would be less protected than the key.
		Disabled: k.Policy || cmp.Or(r.GetStateBeforeOrder(), k.State) != storepb.KeyState_ENABLED ||
			IsBlockedByPair(k) && !IsBlocked(r),
	}
}

// SetProperties copies to a key those of its [Properties] that users can edit. A replica takes them once, and a paired
// key with every change. The others are set when the copy is created.
func SetProperties(k *storepb.KeyRecord, p *storepb.InitialProperties) {
	k.Description = p.Description
	k.DeletionProtection = p.DeletionProtection
	k.DeletionProtectionDescription = p.DeletionProtectionDescription
}

// newRecord returns the record of a new replica, without versions and shared properties.
func newRecord(m Message, awaited *storepb.AwaitedKey, env Env) *storepb.KeyRecord {
	initial := m.Initial
	k := &storepb.KeyRecord{
		State:           storepb.KeyState_ENABLED,
		Spec:            m.Spec,
		Origin:          m.Origin,
		Usage:           initial.Usage,
		ProtectionLevel: initial.ProtectionLevel,
		CreatedMs:       initial.CreatedMs,
		Tags:            uint32(len(initial.Tags)),
		PrimaryVersion:  m.PrimaryVersion,
		Replication:     &storepb.Replication{PrimaryRegion: m.From},
	}
	SetProperties(k, initial)
	if m.Origin == OriginExternal && len(m.Versions) > 0 {
		k.ImportVersion = m.PrimaryVersion
		k.ImportCreatedMs = m.Versions[0].CreatedMs
		k.MaterialExpiresMs = initial.MaterialExpiresMs
	}
	if initial.Disabled || awaited != nil {
		k.State = storepb.KeyState_DISABLED
		k.StateChangedMs = env.Now
		k.StateChangedBy = env.Principal
	}
	return k
}
