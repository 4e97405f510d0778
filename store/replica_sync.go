package store

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// This file describes a key to other regions, and applies their descriptions.

// maxSharedTags bounds the tags of a new replica, well above the API's limit.
const maxSharedTags = 64

// KeyShare returns the description of a key that its primary region sends to the other regions, including the initial
// properties. For a key that was never replicated, the shared properties are empty. It returns ErrKeyNotFound if the
// key does not exist.
func (v *View) KeyShare(id crypto.KeyID) (*storepb.KeyShare, error) {
	k := new(storepb.KeyRecord)
	found, errKey := readGuarded(func() (bool, error) { return v.loadRecord(record.Keys, id[:], k) })
	if errKey != nil || !found {
		return nil, cmp.Or(errKey, ErrKeyNotFound)
	}
	return v.keyShare(id, k)
}

func (v *View) keyShare(id crypto.KeyID, k *storepb.KeyRecord) (*storepb.KeyShare, error) {
	versions, errVersions := v.Versions(id)
	tags, errTags := v.Tags(id)
	aliases, errAliases := readGuarded(func() ([]*storepb.SharedAlias, error) { return v.readSharedAliases(id) })
	if err := cmp.Or(errVersions, errTags, errAliases); err != nil {
		return nil, err
	}
	r := k.Replication
	s := &storepb.KeyShare{
		KeyId:              id[:],
		Spec:               k.Spec,
		Origin:             k.Origin,
		Revision:           r.GetRevision(),
		Regions:            r.GetRegions(),
		Order:              r.GetOrder(),
		PrimaryVersion:     k.PrimaryVersion,
		PendingVersion:     k.NextVersion,
		RotationIntervalMs: k.RotationIntervalMs,
		LastRotationMs:     k.LastRotationMs,
		Aliases:            aliases,
		Initial:            replica.Properties(k),
	}
	for _, version := range versions {
		s.Versions = append(s.Versions, &storepb.SharedVersion{
			Id:        version.ID[:],
			CreatedMs: version.Created.UnixMilli(),
			Unused:    replica.IsUnused(r, version.ID[:]),
		})
	}
	for _, tag := range tags {
		s.Initial.Tags = append(s.Initial.Tags, &storepb.Tag{Key: tag.Key, Value: tag.Value})
	}
	return s, nil
}

func (v *View) readSharedAliases(id crypto.KeyID) (aliases []*storepb.SharedAlias, err error) {
	t, err := v.table(record.KeyAliases)
	if err != nil {
		return nil, err
	}
	err = t.scan(id[:], func(key, _ []byte) (bool, error) {
		name := key[record.IDBytes:]
		alias := new(storepb.AliasRecord)
		found, err := v.loadRecord(record.Aliases, name, alias)
		if err == nil && !found {
			err = corruptf("alias %s of key %s is missing", name, id)
		}
		aliases = append(aliases, &storepb.SharedAlias{Name: string(name), MovedMs: movedAt(alias)})
		return err == nil, err
	})
	return aliases, err
}

// movedAt returns when an alias was last pointed at its key.
func movedAt(alias *storepb.AliasRecord) int64 { return cmp.Or(alias.UpdatedMs, alias.CreatedMs) }

// CheckSync returns an error unless the shares and versions of a command are well formed.
func CheckSync(c *storepb.SyncReplicas) error { return checkSyncAt(c, FeatureLevel) }

// checkSyncAt is CheckSync with only the key specs of a feature level.
func checkSyncAt(c *storepb.SyncReplicas, level uint32) error {
	seen := make(map[string]bool, len(c.Keys))
	for _, s := range c.Keys {
		if err := replica.CheckShare(s, c.From); err != nil {
			return err
		}
		tags := s.Initial.GetTags()
		isImported := s.Origin == originExternal
		switch algorithm := ShareAlgorithm(s); {
		case seen[string(s.KeyId)]:
			return errors.New("a key is listed twice")
		case !isKnownAt(algorithm, level) || s.Spec == defaultSpec || s.Origin != "" && !isImported:
			return errors.New("a key has an unknown spec or origin")
		case isImported && !isImportableAt(algorithm, level), s.RotationIntervalMs != 0 && !algorithm.CanAutoRotate():
			return errors.New("a key is imported or rotates automatically although its spec cannot")
		case len(tags) > maxSharedTags || checkTags(tags) != nil:
			return errors.New("the tags of a key are malformed")
		}
		seen[string(s.KeyId)] = true
	}
	for _, v := range c.Versions {
		if !seen[string(v.KeyId)] || len(v.VersionId) != record.IDBytes || len(v.Material) == 0 {
			return errors.New("key material is empty or belongs to no listed key")
		}
	}
	return nil
}

// ShareAlgorithm returns the algorithm of the versions of a share that has passed CheckSync.
func ShareAlgorithm(s *storepb.KeyShare) crypto.Algorithm { return specAlgorithm(s.Spec) }

// syncMessage returns one share of a command as package replica needs it.
func syncMessage(c *storepb.SyncReplicas, s *storepb.KeyShare, featureLevel uint32) replica.Message {
	m := replica.Message{
		KeyShare:     s,
		From:         c.From,
		UsesPrimary:  ShareAlgorithm(s).UsesPrimaryVersion(),
		AdoptsImport: featureLevel >= rejoinLevel,
		UseVersions:  c.UseVersions,
	}
	for _, v := range c.Versions {
		if bytes.Equal(v.KeyId, s.KeyId) {
			m.Offered = append(m.Offered, v.VersionId)
			m.SameAs = v.SameAs
		}
	}
	return m
}

// A stateReader reads records for both a View and an applier.
type stateReader struct {
	tables *[record.NumBuckets]table
	state  *storepb.StateRecord
}

// readLocal collects what the region knows about the key of a share.
func (r stateReader) readLocal(c *storepb.SyncReplicas, s *storepb.KeyShare) (*replica.Local, error) {
	room := func(limit, used uint64) int {
		return int(min(cmp.Or(limit, math.MaxInt)-min(limit, used), math.MaxInt))
	}
	local := &replica.Local{
		Aliases: map[string]replica.LocalAlias{},
		Room: replica.Room{
			Keys:     room(c.KeyLimit, r.state.Keys),
			Versions: room(c.VersionLimit, r.state.Versions),
			Aliases:  room(c.AliasLimit, r.state.Aliases),
		},
	}
	k := new(storepb.KeyRecord)
	found, err := r.tables[record.Keys].load(s.KeyId, k)
	if found {
		local.Key = k
		err = cmp.Or(err, r.tables[record.Versions].scan(s.KeyId, func(key, _ []byte) (bool, error) {
			local.Versions = append(local.Versions, bytes.Clone(key[record.IDBytes:]))
			return true, nil
		}))
	} else if err == nil {
		err = r.readAbsentKey(crypto.KeyID(s.KeyId), local)
	}
	for _, alias := range s.Aliases {
		err = cmp.Or(err, r.readAlias(alias.Name, local))
	}
	return local, err
}

// readAbsentKey finds out whether a key that does not exist was deleted, or was lost in a restore.
func (r stateReader) readAbsentKey(id crypto.KeyID, local *replica.Local) error {
	awaited := new(storepb.AwaitedKey)
	isAwaited, errAwaited := r.tables[record.Region].load(record.AwaitedKey(id[:]), awaited)
	if isAwaited {
		local.Awaited = awaited
	}
	_, softDeleted, errDeleted := r.tables[record.Region].get(record.SoftDeletedKey(record.Keys, id[:]))
	errDestroyed := r.tables[record.Tombstones].scan(id[:], func(_, _ []byte) (bool, error) {
		local.Destroyed = true
		return false, nil
	})
	local.Deleted = softDeleted || local.Destroyed
	return cmp.Or(errAwaited, errDeleted, errDestroyed)
}

func (r stateReader) readAlias(name string, local *replica.Local) error {
	alias := new(storepb.AliasRecord)
	if found, err := r.tables[record.Aliases].load([]byte(name), alias); !found || err != nil {
		return err
	}
	target := new(storepb.KeyRecord)
	_, err := r.tables[record.Keys].load(alias.KeyId, target)
	local.Aliases[name] = replica.LocalAlias{
		KeyID:         alias.KeyId,
		PrimaryRegion: target.Replication.GetPrimaryRegion(),
		MovedMs:       movedAt(alias),
	}
	return err
}

// PreviewSync returns a report on each key of a command that has passed CheckSync, as if the command had been applied at
// the given time. It also reports whether the command would change anything, now or once its versions may be used.
func (v *View) PreviewSync(c *storepb.SyncReplicas, now time.Time) (reports []*storepb.KeyReport, changes bool, err error) {
	region, _ := v.Region()
	env := replica.Env{Region: region.Region, Now: now.UnixMilli()}
	err = catchCorruption(func() (err error) {
		reader := stateReader{tables: new([record.NumBuckets]table), state: v.state}
		for _, b := range []record.Bucket{record.Region, record.Keys, record.Versions, record.Aliases, record.Tombstones} {
			if reader.tables[b], err = v.table(b); err != nil {
				return err
			}
		}
		for _, s := range c.Keys {
			local, err := reader.readLocal(c, s)
			if err != nil {
				return err
			}
			plan := replica.Receive(local, syncMessage(c, s, region.FeatureLevel), env)
			changes = changes || plan.Changes(local) || plan.Waiting
			report := reportOf(&plan, region.Region, c.From, now)
			report.Final = local.Destroyed
			reports = append(reports, report)
		}
		return nil
	})
	return reports, changes, err
}

func reportOf(plan *replica.Plan, region, sender string, now time.Time) *storepb.KeyReport {
	report := &storepb.KeyReport{
		Rejection:       plan.Rejection,
		MissingVersions: plan.Missing,
		ExtraVersions:   uint32(plan.Extra),
		AliasConflicts:  plan.Conflicts,
	}
	if k := plan.Key; k != nil {
		report.State = stateAt(k, now)
		report.PrimaryRegion = region
		report.Revision = k.Replication.GetRevision()
		report.OrderRevision = k.Replication.GetOrder().GetRevision()
		report.Versions = k.Versions
		if k.Replication != nil {
			report.PrimaryRegion = k.Replication.PrimaryRegion
			report.SenderRemoved = !slices.Contains(k.Replication.Regions, sender)
		}
	}
	return report
}

// syncReplicas applies the shares of a linked region. Each key is accepted or refused by itself.
func (a *applier) syncReplicas(c *storepb.SyncReplicas) (*storepb.Result, error) {
	if err := checkSyncAt(c, a.featureLevel()); err != nil {
		return nil, rejectInvalid("a malformed share") // the result is replicated, so its text must never change
	}
	if err := a.requireLink(c.From); err != nil {
		return nil, err
	}
	result := &storepb.Result{Code: storepb.Code_OK}
	featureLevel := a.featureLevel()
	for _, s := range c.Keys {
		local, err := stateReader{&a.tables, a.state}.readLocal(c, s)
		if err != nil {
			return nil, fmt.Errorf("store: reading a replica: %w", err)
		}
		plan := replica.Receive(local, syncMessage(c, s, featureLevel), a.replicaEnv())
		if plan.Changes(local) {
			a.applyPlan(c, s, local, &plan)
		}
		result.Synced = append(result.Synced, &storepb.SyncResult{
			Rejection: plan.Rejection,
			Accepted:  plan.Accepted,
			Complete:  plan.Accepted && len(plan.Missing) == 0,
			Waiting:   plan.Waiting,
		})
	}
	return result, nil
}

// applyPlan writes the changes that package replica has decided on.
func (a *applier) applyPlan(c *storepb.SyncReplicas, s *storepb.KeyShare, local *replica.Local, plan *replica.Plan) {
	id := crypto.KeyID(s.KeyId)
	k := plan.Key
	if !bytes.Equal(k.ImportVersion, local.Key.GetImportVersion()) {
		k.ImportFingerprint = findMaterial(c, s, k.ImportVersion).Fingerprint
		for _, version := range local.Versions { // the same material, which plan.Versions has under its new id
			a.removeVersion(id, record.VersionKey(id, crypto.VersionID(version)))
		}
	}
	for _, v := range plan.Versions {
		a.putReceivedVersion(s, v, findMaterial(c, s, v.Id).Material)
	}
	if local.Key == nil {
		k.Creator = c.Creator
		for _, tag := range s.Initial.Tags {
			a.put(record.Tags, record.ChildKey(id, tag.Key), &storepb.TagRecord{Value: tag.Value})
		}
		a.markAttributesChanged(id, k) // a write to this id may have been authorized before the key existed
		a.put(record.Created, record.CreatedKey(k.CreatedMs, id), nil)
		a.state.Keys++
	}
	if local.Awaited != nil {
		a.remove(record.Region, record.AwaitedKey(id[:]))
	}
	a.putKey(id, local.Key, k)
	for _, alias := range plan.Aliases {
		if old, exists := local.Aliases[alias.Name]; exists {
			a.removeAlias(crypto.KeyID(old.KeyID), alias.Name)
		}
		a.addAlias(id, alias.Name, alias.MovedMs)
	}
}

// findMaterial returns a command's material for a version of a key, or nil.
func findMaterial(c *storepb.SyncReplicas, s *storepb.KeyShare, version []byte) *storepb.VersionMaterial {
	for _, v := range c.Versions {
		if bytes.Equal(v.KeyId, s.KeyId) && bytes.Equal(v.VersionId, version) {
			return v
		}
	}
	return nil
}

// putReceivedVersion adds a version that another region has sent. The caller must update the key record.
func (a *applier) putReceivedVersion(s *storepb.KeyShare, v *storepb.SharedVersion, wrapped []byte) {
	a.putVersionRecord(crypto.KeyID(s.KeyId), crypto.VersionID(v.Id), &storepb.VersionRecord{
		CreatedMs:  v.CreatedMs,
		ReceivedMs: a.timestamp,
		Algorithm:  uint32(ShareAlgorithm(s)),
		Wrapped:    wrapped,
	})
}
