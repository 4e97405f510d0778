package replica

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/store/storepb"
)

// MaxRevisionLead is how far a revision may be ahead of the receiving region's time. A higher revision would keep the
// region from accepting the honest ones that follow.
const MaxRevisionLead = 15 * time.Minute

// OriginExternal is the origin of keys whose material is imported.
const OriginExternal = "EXTERNAL"

// Local is what a region knows about a key when it receives a share.
type Local struct {
	Key       *storepb.KeyRecord // nil if the region lacks the key
	Deleted   bool               // the key is soft-deleted or destroyed here
	Destroyed bool
	Awaited   *storepb.AwaitedKey // set if a restore has lost the key while it was out of use
	Versions  [][]byte
	Aliases   map[string]LocalAlias // those of the share's aliases that exist
	Room      Room
}

// LocalAlias is an alias of the receiving region.
type LocalAlias struct {
	KeyID         []byte
	PrimaryRegion string // of that key; empty if it was never replicated
	MovedMs       int64
}

// Room is how many more keys, versions and aliases a region can hold.
type Room struct{ Keys, Versions, Aliases int }

// Message is a share with the circumstances of its arrival.
type Message struct {
	*storepb.KeyShare
	From        string
	UsesPrimary bool     // a new version of the key replaces its primary version
	Offered     [][]byte // the versions whose material came with the share
	SameAs      []byte   // the id under which the region has imported the offered material, if it differs
	// AdoptsImport is set if the region's feature level lets it take over the version id of imported material.
	AdoptsImport bool
	// UseVersions is set if every node of the region is known to hold all versions of the share.
	UseVersions bool
	// Paired is set if the share comes from the partner's outbox, which never delivers an older state after a newer one.
	Paired bool
}

// Plan is what a region must do about a share.
type Plan struct {
	// Rejection is set if the region does nothing, or, with Accepted, if a limit keeps it from doing everything.
	Rejection storepb.Rejection
	Accepted  bool                     // the region has the key afterwards, and follows the sender
	Key       *storepb.KeyRecord       // the key's record afterwards; nil if there is none
	Versions  []*storepb.SharedVersion // to add
	Aliases   []*storepb.SharedAlias   // to create or to move to the key

	Missing   [][]byte // the share's versions that the region still lacks afterwards
	Extra     int      // the number of the region's versions that the share lacks
	Conflicts []string // the share's aliases that stay with an unrelated key
	Waiting   bool     // the same message with UseVersions would put a version into use
}

// Changes reports whether the plan changes anything.
func (p *Plan) Changes(local *Local) bool {
	return len(p.Aliases) > 0 || !proto.Equal(p.Key, local.Key)
}

// IsQuery reports whether a share only asks for a report.
func IsQuery(s *storepb.KeyShare) bool { return s.Revision == 0 }

// Receive decides what a region does about a share, which must have passed [CheckShare]. It does not modify local.
func Receive(local *Local, m Message, env Env) Plan {
	p := Plan{Key: local.Key, Rejection: checkSender(local, m, env)}
	switch {
	case p.Rejection != storepb.Rejection_NOT_REJECTED, IsQuery(m.KeyShare):
	case local.Key != nil:
		p.update(local, m, env)
	case slices.Contains(m.Regions, env.Region): // a removed region is not given the key
		p.create(local, m, env)
	}
	return p
}

// checkSender returns the reason to reject a share, if any. Every share of a deleted key is rejected. Otherwise a query
// is accepted, and any other share must not be dated too far ahead. If the region has the key, the sender must also be
// its primary region, and must describe the same key: the same spec, origin and imported version.
func checkSender(local *Local, m Message, env Env) storepb.Rejection {
	k := local.Key
	switch {
	case local.Deleted:
		return storepb.Rejection_KEY_DELETED
	case IsQuery(m.KeyShare):
		return storepb.Rejection_NOT_REJECTED
	case m.Revision > env.Now+MaxRevisionLead.Milliseconds():
		return storepb.Rejection_REVISION_AHEAD
	case k == nil:
		return storepb.Rejection_NOT_REJECTED
	case k.Replication == nil:
		return storepb.Rejection_OTHER_PRIMARY
	case k.Replication.PrimaryRegion != m.From:
		return CheckPrimary(k.Replication, m.From)
	case k.Spec != m.Spec || k.Origin != m.Origin:
		return storepb.Rejection_OTHER_KEY
	case len(k.ImportVersion) > 0 && hasOtherImport(k, m) && !m.AdoptsImport:
		return storepb.Rejection_OTHER_KEY
	}
	return storepb.Rejection_NOT_REJECTED
}

// hasOtherImport reports whether the share has imported material under a version id that the region does not know. A
// restore has then lost the first import, and one of the regions may have imported the material again.
func hasOtherImport(k *storepb.KeyRecord, m Message) bool {
	return m.Origin == OriginExternal && len(m.PrimaryVersion) > 0 && !bytes.Equal(k.ImportVersion, m.PrimaryVersion)
}

// create plans a new replica. That needs the initial properties, the primary version, and room for the whole key.
func (p *Plan) create(local *Local, m Message, env Env) {
	p.planVersions(local, m)
	newAliases := p.planAliases(local, m)
	switch {
	case local.Room.Keys < 1:
		p.Rejection = storepb.Rejection_KEY_LIMIT
	case local.Room.Versions < len(m.Versions):
		p.Rejection = storepb.Rejection_VERSION_LIMIT
	case local.Room.Aliases < newAliases:
		p.Rejection = storepb.Rejection_ALIAS_LIMIT
	}
	canCreate := containsID(m.Offered, m.PrimaryVersion) || m.Paired && len(m.Versions) == 0
	if p.Rejection != storepb.Rejection_NOT_REJECTED || m.Initial == nil || !canCreate {
		p.Versions = nil
		p.Aliases = nil
		p.Missing = versionIDs(m.Versions)
		return
	}
	p.Accepted = true
	p.Key = newRecord(m, local.Awaited, env)
	if m.Origin == OriginExternal && (local.Awaited.GetNoMaterial() || len(m.Versions) == 0) {
		p.Versions = nil
		p.Key.State = storepb.KeyState_PENDING_IMPORT
		p.Key.PrimaryVersion = nil
		p.Key.MaterialExpiresMs = 0
	}
	for _, v := range p.Versions {
		p.addVersion(v.Id, !m.UsesPrimary && v.Unused)
	}
	p.takeProperties(m)
	p.takePending(m)
	applyOrder(p.Key, m.Order, env)
}

// update plans the changes to an existing replica. A global change is applied even if the region has no room for the
// rest.
func (p *Plan) update(local *Local, m Message, env Env) {
	p.Accepted = true
	p.Key = proto.CloneOf(local.Key)
	r := p.Key.Replication
	applyOrder(p.Key, m.Order, env)
	// Imported material is stored only once. Deleting it and importing it again are regional.
	hasOwnMaterial := m.Origin == OriginExternal
	switch {
	case !hasOwnMaterial:
		p.addNewVersions(local, m)
	case m.AdoptsImport && hasOtherImport(p.Key, m):
		p.adoptImport(m)
	}
	// A share of the same revision is applied again, because versions or room may have arrived since. The first share of
	// a new primary region is applied at any revision, because the former one may have gone on alone. If that share is a
	// replay, the properties go back until the current one arrives. Global changes and versions never do.
	if m.Revision < r.Revision && r.Author == m.From && !m.Paired {
		return
	}
	p.takeProperties(m)
	if p.planAliases(local, m) > local.Room.Aliases {
		p.Rejection = cmp.Or(p.Rejection, storepb.Rejection_ALIAS_LIMIT)
		p.Aliases = slices.DeleteFunc(p.Aliases, func(a *storepb.SharedAlias) bool { return local.Aliases[a.Name].KeyID == nil })
	}
	if !hasOwnMaterial {
		p.takeVersionsInUse(m)
	}
}

// addNewVersions adds the offered versions to an existing replica, if the region has room for all that it lacks.
func (p *Plan) addNewVersions(local *Local, m Message) {
	p.planVersions(local, m)
	if len(p.Versions)+len(p.Missing) > local.Room.Versions {
		p.Rejection = storepb.Rejection_VERSION_LIMIT
		p.Missing = append(p.Missing, versionIDs(p.Versions)...)
		p.Versions = nil
	}
	for _, v := range p.Versions {
		p.addVersion(v.Id, !m.UsesPrimary)
	}
}

// adoptImport gives the region's imported material the primary region's version id, so that the regions hold one key
// again. It first asks for the material, which must be the same as any that the region has had. A region without
// material stays without, because a restore may have lost its deletion. It accepts only that material from then on.
func (p *Plan) adoptImport(m Message) {
	k := p.Key
	if !containsID(m.Offered, m.PrimaryVersion) || !bytes.Equal(m.SameAs, k.ImportVersion) {
		p.Missing = versionIDs(m.Versions)
		return
	}
	k.ImportVersion = m.PrimaryVersion
	k.ImportCreatedMs = m.Versions[0].CreatedMs
	if len(k.PrimaryVersion) > 0 {
		k.PrimaryVersion = m.PrimaryVersion
		p.Versions = m.Versions
	}
}

// planVersions sorts the share's versions into those to add and those that are missing, and counts the extra ones.
func (p *Plan) planVersions(local *Local, m Message) {
	held := idSet(local.Versions)
	offered := idSet(m.Offered)
	p.Extra = len(local.Versions)
	for _, v := range m.Versions {
		switch {
		case held[string(v.Id)]:
			p.Extra--
		case offered[string(v.Id)]:
			p.Versions = append(p.Versions, v)
		default:
			p.Missing = append(p.Missing, v.Id)
		}
	}
}

func (p *Plan) addVersion(id []byte, unused bool) {
	p.Key.Versions++
	if unused {
		p.Key.Replication.UnusedVersions = append(p.Key.Replication.UnusedVersions, id)
	}
}

// takeProperties copies the shared properties that do not name a version.
func (p *Plan) takeProperties(m Message) {
	k := p.Key
	k.Replication.Regions = m.Regions
	k.Replication.Revision = m.Revision
	k.Replication.Author = m.From
	k.LastRotationMs = m.LastRotationMs
	k.RotationIntervalMs = m.RotationIntervalMs
	k.NextRotationMs = 0
	if m.RotationIntervalMs != 0 {
		k.NextRotationMs = cmp.Or(m.LastRotationMs, k.CreatedMs) + m.RotationIntervalMs
	}
}

// takePending copies the share's pending version, if the region holds it.
func (p *Plan) takePending(m Message) {
	p.Key.NextVersion = nil
	if !containsID(p.Missing, m.PendingVersion) {
		p.Key.NextVersion = m.PendingVersion
	}
}

// takeVersionsInUse starts to use the versions that the primary region uses. A node uses a version as soon as it has
// applied this, so every node must hold the version already.
func (p *Plan) takeVersionsInUse(m Message) {
	k := p.Key
	var toUse [][]byte
	for _, v := range m.Versions {
		if !v.Unused && IsUnused(k.Replication, v.Id) {
			toUse = append(toUse, v.Id)
		}
	}
	isBehind := len(toUse) > 0 || !bytes.Equal(k.PrimaryVersion, m.PrimaryVersion)
	isComplete := len(p.Missing) == 0
	if isBehind && !(isComplete && m.UseVersions) {
		p.Waiting = isComplete
		// If this region is promoted now, it may finish the switch, but must not switch to an abandoned version.
		if !bytes.Equal(k.NextVersion, m.PrimaryVersion) && !containsID(toUse, k.NextVersion) {
			p.takePending(m)
		}
		return
	}
	k.PrimaryVersion = m.PrimaryVersion
	for _, id := range toUse {
		MarkUsed(k.Replication, id)
	}
	p.takePending(m)
}

// planAliases finds the aliases to create or move, and the conflicts. An alias moves only from another key of the same
// primary region, and only if it moved there later than here. planAliases returns the number of new aliases.
func (p *Plan) planAliases(local *Local, m Message) (created int) {
	for _, alias := range m.Aliases {
		switch here, exists := local.Aliases[alias.Name]; {
		case !exists:
			created++
			p.Aliases = append(p.Aliases, alias)
		case bytes.Equal(here.KeyID, m.KeyId):
		case here.PrimaryRegion != m.From:
			p.Conflicts = append(p.Conflicts, alias.Name)
		case alias.MovedMs >= here.MovedMs, m.Paired:
			p.Aliases = append(p.Aliases, alias)
		}
	}
	return created
}

func versionIDs(versions []*storepb.SharedVersion) (ids [][]byte) {
	for _, v := range versions {
		ids = append(ids, v.Id)
	}
	return ids
}

func idSet(ids [][]byte) map[string]bool {
	set := make(map[string]bool, len(ids))
	for _, id := range ids {
		set[string(id)] = true
	}
	return set
}
