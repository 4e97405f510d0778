package store

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// Feature levels let the nodes of a region run different builds during an upgrade. Every addition to commands,
// records or the rules of applying belongs to a new level. No node uses the addition before the region has that
// level, because older nodes would exit. RaiseFeatureLevel raises the region's level once every node runs a build that
// supports it. From then on, older builds cannot open the region's state.
//
// A command needs the level of each of its fields, and of each key spec, origin and usage that it names. A new value of
// any other field goes unnoticed: older nodes would reject as invalid a command that newer nodes apply, and their
// states would diverge. Such a change needs a new field as well.
//
//	1  the first release
//	2  the RaiseFeatureLevel command
//	3  no change to the state; ciphertexts can have the text flag, and bind contexts given as numbered pairs
//	4  membership changes, trusted regions, restored regions
//	5  defenses against a stolen certificate: minimum deletion window, confirmed timestamps, soft deletion, node
//	   revocation, keyed join tokens
//	6  users with access keys and policies; enforced key policies
//	7  more conditions and system policies; the history of user imports; write rates; the join secret;
//	   multi-region keys; key holders and the rotation of the keyring
//	8  revocations reach the copy in a region that returns; regions agree on the version id of imported material; an
//	   abandoned version is no rotation; cancelling a deletion without enabling the key; paired regions; issuers
//	   and trusts; nonces in order of time
//	9  a rejoin keeps cancelled deletions, deletion protection and a newer primary version; a survivor keeps its
//	   partner's name; a region stores facts about its partner; the revocation list omits paired keys in use;
//	   imported key pairs and HMAC keys; NotPrincipal in key policies
const (
	FirstFeatureLevel = 1
	// CiphertextLevel is the first level at which every node can decrypt the ciphertexts that level 3 introduces.
	CiphertextLevel = 3
	// MembershipLevel is the first level at which members can be added and removed.
	MembershipLevel = 4
	// TrustLevel is the first level at which a region can trust other regions.
	TrustLevel = 4
	// GuardLevel is the first level with the defenses against a stolen node certificate.
	GuardLevel = 5
	// AccessLevel is the first level with users.
	AccessLevel = 6
	// PolicyLevel is the first level with the extended policy language and the history of user imports.
	PolicyLevel = 7
	// JoinSecretLevel is the first level at which hosts can join with a shared secret.
	JoinSecretLevel = 7
	// ReplicaLevel is the first level with multi-region keys.
	ReplicaLevel = 7
	// KeyringLevel is the first level at which the keyring can have several holders and be rotated.
	KeyringLevel = 7
	// RejoinLevel is the first level at which a region that returns gets the revocations of its keys, and the version
	// ids of imported keys.
	RejoinLevel = 8
	// CancelDisabledLevel is the first level at which a deletion can be cancelled without enabling the key.
	CancelDisabledLevel = 8
	// ItemGroupsLevel is the first level at which one audit record can list many encryption contexts. An older build
	// would match a search against the pairs of different items.
	ItemGroupsLevel = 8
	// PairLevel is the first level at which two regions can be paired.
	PairLevel = 8
	// IssuerLevel is the first level at which workloads can exchange tokens for sessions.
	IssuerLevel = 8
	// KeyAgreementLevel is the first level at which a key can have the usage KEY_AGREEMENT.
	KeyAgreementLevel = 8
	// AWSPolicyLevel is the first level at which a key policy can be set through the AWS API.
	AWSPolicyLevel = 8
	// RotationTypeLevel is the first level at which a key version records what caused it, and a rotation can leave the
	// schedule unchanged.
	RotationTypeLevel = 8
	// AliasRenewalLevel is the first level at which an alias can be updated without changing its key.
	AliasRenewalLevel = 8
	// orderedNonceLevel is the first level at which the nonces of writes are stored in order of time.
	orderedNonceLevel = 8
	// KeptKeysLevel is the first level at which a rejoin keeps cancelled deletions, protection and rotations.
	KeptKeysLevel = 9
	// OneNameLevel is the first level at which a survivor keeps its partner's name beyond the rejoin, and a region
	// stores facts about its partner.
	OneNameLevel = 9
	// CompactListLevel is the first level at which the revocation list omits the paired keys that are in use.
	CompactListLevel = 9
	// ConfirmedKeysLevel is the first level at which a region records that its partner has rejected a key.
	ConfirmedKeysLevel = 9
	// NotPrincipalLevel is the first level at which a key policy can have a NotPrincipal.
	NotPrincipalLevel = 9
	// KeyWrapLevel is the first level at which every node can use an import token for AES key wrap, or for a larger
	// wrapping key than RSA_2048.
	KeyWrapLevel = 9
	// FeatureLevel is the highest level that this build supports.
	FeatureLevel = 9
)

// fieldLevels maps each field of a command, result or record that was added after the first release to the feature
// level that introduced it. The name of a message stands for those of its fields that are not listed.
var fieldLevels = map[protoreflect.FullName]uint32{
	"meridian.store.Command.raise_feature_level": 2,
	"meridian.store.RaiseFeatureLevel.level":     2,

	"meridian.store.Command.use_nonce":    4,
	"meridian.store.Command.set_roster":   4,
	"meridian.store.SetRoster.roster":     4,
	"meridian.store.Roster.revision":      4,
	"meridian.store.Roster.seats":         4,
	"meridian.store.Roster.tokens":        4,
	"meridian.store.Roster.nodes":         4,
	"meridian.store.Roster.api":           4,
	"meridian.store.Seat.id":              4,
	"meridian.store.Seat.role":            4,
	"meridian.store.Seat.address":         4,
	"meridian.store.Seat.key":             4,
	"meridian.store.Seat.arrive_by_ms":    4,
	"meridian.store.Seat.replaces":        4,
	"meridian.store.JoinToken.hash":       4,
	"meridian.store.JoinToken.expires_ms": 4,
	"meridian.store.JoinToken.uses":       4,
	"meridian.store.JoinToken.used":       4,
	"meridian.store.TokenUse.key":         4,
	"meridian.store.TokenUse.node":        4,
	"meridian.store.Authority.chain":      4,
	"meridian.store.Authority.wrapped":    4,
	"meridian.store.Authority.bridge":     4,
	"meridian.store.Authority.previous":   4,
	"meridian.store.Authority.since_ms":   4,

	"meridian.store.Command.trust_region":        4,
	"meridian.store.Command.untrust_region":      4,
	"meridian.store.TrustRegion.region":          4,
	"meridian.store.TrustRegion.limit":           4,
	"meridian.store.UntrustRegion.id":            4,
	"meridian.store.TrustRecord.regions":         4,
	"meridian.store.TrustedRegion.id":            4,
	"meridian.store.TrustedRegion.transport_key": 4,
	"meridian.store.TrustedRegion.endpoints":     4,
	"meridian.store.TrustedRegion.ca":            4,

	"meridian.store.RegionRecord.restored_ms": 4,

	"meridian.store.Command.purge_keys":   5,
	"meridian.store.Command.undelete_key": 5,
	"meridian.store.Command.revoke_node":  5,
	"meridian.store.PurgeKeys.key_ids":    5,
	"meridian.store.UndeleteKey.key_id":   5,
	"meridian.store.RevokeNode.id":        5,

	"meridian.store.Command.grounds":             6,
	"meridian.store.Command.set_user":            6,
	"meridian.store.Command.set_named_policy":    6,
	"meridian.store.CreateKey.principals":        6,
	"meridian.store.SetKeyPolicy.principals":     6,
	"meridian.store.SetKeyPolicy.seen_at":        6,
	"meridian.store.KeyRecord.terms_changed":     6,
	"meridian.store.PolicyRecord.principals":     6,
	"meridian.store.StateRecord.access_index":    6,
	"meridian.store.Grounds.access_key_id":       6,
	"meridian.store.Grounds.user":                6,
	"meridian.store.Grounds.index":               6,
	"meridian.store.Grounds.key_ids":             6,
	"meridian.store.SetUser.name":                6,
	"meridian.store.SetUser.revision":            6,
	"meridian.store.SetUser.user":                6,
	"meridian.store.SetUser.limit":               6,
	"meridian.store.SetUser.withdraws":           6,
	"meridian.store.SetNamedPolicy.name":         6,
	"meridian.store.SetNamedPolicy.revision":     6,
	"meridian.store.SetNamedPolicy.policy":       6,
	"meridian.store.SetNamedPolicy.limit":        6,
	"meridian.store.User.id":                     6,
	"meridian.store.User.name":                   6,
	"meridian.store.User.display_name":           6,
	"meridian.store.User.mobile_phone":           6,
	"meridian.store.User.email":                  6,
	"meridian.store.User.comments":               6,
	"meridian.store.User.created_ms":             6,
	"meridian.store.User.updated_ms":             6,
	"meridian.store.User.access_keys":            6,
	"meridian.store.User.policies":               6,
	"meridian.store.User.disabled":               6,
	"meridian.store.User.rates":                  6,
	"meridian.store.User.revision":               6,
	"meridian.store.User.rights_changed":         6,
	"meridian.store.User.first_id":               6,
	"meridian.store.Attachment.imported_from":    6,
	"meridian.store.PolicyVersion.imported_from": 6,
	"meridian.store.AccessKey.id":                6,
	"meridian.store.AccessKey.wrapped":           6,
	"meridian.store.AccessKey.inactive":          6,
	"meridian.store.AccessKey.only_v3":           6,
	"meridian.store.AccessKey.created_ms":        6,
	"meridian.store.AccessKey.expires_ms":        6,
	"meridian.store.AccessKey.exported_to":       6,
	"meridian.store.AccessKey.imported_from":     6,
	"meridian.store.AccessKey.changed":           6,
	"meridian.store.AccessKeyOwner.user":         6,
	"meridian.store.Attachment.name":             6,
	"meridian.store.Attachment.system":           6,
	"meridian.store.Attachment.attached_ms":      6,
	"meridian.store.Rates.symmetric":             6,
	"meridian.store.Rates.asymmetric":            6,
	"meridian.store.Rates.key_making":            6,
	"meridian.store.NamedPolicy.name":            6,
	"meridian.store.NamedPolicy.description":     6,
	"meridian.store.NamedPolicy.created_ms":      6,
	"meridian.store.NamedPolicy.updated_ms":      6,
	"meridian.store.NamedPolicy.versions":        6,
	"meridian.store.NamedPolicy.default_version": 6,
	"meridian.store.NamedPolicy.last_version":    6,
	"meridian.store.NamedPolicy.revision":        6,
	"meridian.store.PolicyVersion.number":        6,
	"meridian.store.PolicyVersion.document":      6,
	"meridian.store.PolicyVersion.created_ms":    6,
	"meridian.store.Principals.users":            6,
	"meridian.store.Principal.name":              6,
	"meridian.store.Principal.id":                6,

	"meridian.store.User.transfers":                7,
	"meridian.store.User.detached":                 7,
	"meridian.store.Transfer.region":               7,
	"meridian.store.Transfer.imported_revision":    7,
	"meridian.store.NamedPolicy.imported_revision": 7,
	"meridian.store.DeletedUser.transfers":         7,
	"meridian.store.Rates.writes":                  7,

	"meridian.store.Roster.join_secret": 7,
	"meridian.store.Roster.founders":    7,
	"meridian.store.Seat.host":          7,

	"meridian.store.Command.link_region":                               7,
	"meridian.store.Command.add_replica":                               7,
	"meridian.store.Command.remove_replica":                            7,
	"meridian.store.Command.set_primary_region":                        7,
	"meridian.store.Command.give_order":                                7,
	"meridian.store.Command.confirm_deletion":                          7,
	"meridian.store.Command.sync_replicas":                             7,
	"meridian.store.KeyRecord.replication":                             7,
	"meridian.store.VersionRecord.received_ms":                         7,
	"meridian.store.TrustedRegion.link":                                7,
	"meridian.store.SwitchPrimary.revision":                            7,
	"meridian.store.Result.rejection":                                  7,
	"meridian.store.Result.synced":                                     7,
	"meridian.store.Replication.primary_region":                        7,
	"meridian.store.Replication.regions":                               7,
	"meridian.store.Replication.revision":                              7,
	"meridian.store.Replication.author":                                7,
	"meridian.store.Replication.order":                                 7,
	"meridian.store.Replication.changed":                               7,
	"meridian.store.Replication.unused_versions":                       7,
	"meridian.store.Replication.state_before_order":                    7,
	"meridian.store.Replication.deletion_delivered":                    7,
	"meridian.store.Order.kind":                                        7,
	"meridian.store.Order.revision":                                    7,
	"meridian.store.Order.days":                                        7,
	"meridian.store.AwaitedKey.no_material":                            7,
	"meridian.store.AwaitedKey.regions":                                7,
	"meridian.store.AwaitedKey.since_ms":                               7,
	"meridian.store.Link.transport_key":                                7,
	"meridian.store.Link.transport_version":                            7,
	"meridian.store.Link.wrapped":                                      7,
	"meridian.store.LinkRegion.id":                                     7,
	"meridian.store.LinkRegion.link":                                   7,
	"meridian.store.AddReplica.key_id":                                 7,
	"meridian.store.AddReplica.region":                                 7,
	"meridian.store.RemoveReplica.key_id":                              7,
	"meridian.store.RemoveReplica.region":                              7,
	"meridian.store.SetPrimaryRegion.key_id":                           7,
	"meridian.store.SetPrimaryRegion.region":                           7,
	"meridian.store.SetPrimaryRegion.lost":                             7,
	"meridian.store.SetPrimaryRegion.revision":                         7,
	"meridian.store.GiveOrder.key_id":                                  7,
	"meridian.store.GiveOrder.kind":                                    7,
	"meridian.store.GiveOrder.days":                                    7,
	"meridian.store.GiveOrder.cancel_deletion":                         7,
	"meridian.store.ConfirmDeletion.key_id":                            7,
	"meridian.store.ConfirmDeletion.revision":                          7,
	"meridian.store.SyncReplicas.from":                                 7,
	"meridian.store.SyncReplicas.keys":                                 7,
	"meridian.store.SyncReplicas.versions":                             7,
	"meridian.store.SyncReplicas.use_versions":                         7,
	"meridian.store.SyncReplicas.key_limit":                            7,
	"meridian.store.SyncReplicas.version_limit":                        7,
	"meridian.store.SyncReplicas.alias_limit":                          7,
	"meridian.store.SyncReplicas.creator":                              7,
	"meridian.store.SyncResult.rejection":                              7,
	"meridian.store.SyncResult.accepted":                               7,
	"meridian.store.SyncResult.complete":                               7,
	"meridian.store.SyncResult.waiting":                                7,
	"meridian.store.KeyShare.key_id":                                   7,
	"meridian.store.KeyShare.spec":                                     7,
	"meridian.store.KeyShare.origin":                                   7,
	"meridian.store.KeyShare.revision":                                 7,
	"meridian.store.KeyShare.regions":                                  7,
	"meridian.store.KeyShare.order":                                    7,
	"meridian.store.KeyShare.primary_version":                          7,
	"meridian.store.KeyShare.pending_version":                          7,
	"meridian.store.KeyShare.rotation_interval_ms":                     7,
	"meridian.store.KeyShare.last_rotation_ms":                         7,
	"meridian.store.KeyShare.versions":                                 7,
	"meridian.store.KeyShare.aliases":                                  7,
	"meridian.store.KeyShare.initial":                                  7,
	"meridian.store.SharedVersion.id":                                  7,
	"meridian.store.SharedVersion.created_ms":                          7,
	"meridian.store.SharedVersion.unused":                              7,
	"meridian.store.SharedAlias.name":                                  7,
	"meridian.store.SharedAlias.moved_ms":                              7,
	"meridian.store.InitialProperties.usage":                           7,
	"meridian.store.InitialProperties.protection_level":                7,
	"meridian.store.InitialProperties.description":                     7,
	"meridian.store.InitialProperties.created_ms":                      7,
	"meridian.store.InitialProperties.deletion_protection":             7,
	"meridian.store.InitialProperties.deletion_protection_description": 7,
	"meridian.store.InitialProperties.tags":                            7,
	"meridian.store.InitialProperties.disabled":                        7,
	"meridian.store.InitialProperties.material_expires_ms":             7,
	"meridian.store.VersionMaterial.key_id":                            7,
	"meridian.store.VersionMaterial.version_id":                        7,
	"meridian.store.VersionMaterial.material":                          7,
	"meridian.store.VersionMaterial.fingerprint":                       7,

	"meridian.store.Command.set_keyring":              7,
	"meridian.store.Command.rewrap_secrets":           7,
	"meridian.store.RegionRecord.keyring":             7,
	"meridian.store.RegionRecord.backup_needed_index": 7,
	"meridian.store.KeyringRecord.generation":         7,
	"meridian.store.KeyringRecord.epoch":              7,
	"meridian.store.KeyringRecord.ciphertext":         7,
	"meridian.store.SetKeyring.keyring":               7,
	"meridian.store.SetKeyring.copies":                7,
	"meridian.store.SetKeyring.canary":                7,
	"meridian.store.SetKeyring.needs_backup":          7,
	"meridian.store.SetKeyring.change":                7,
	"meridian.store.RewrapSecrets.secrets":            7,
	"meridian.store.Rewrap.bucket":                    7,
	"meridian.store.Rewrap.record_key":                7,
	"meridian.store.Rewrap.old_hash":                  7,
	"meridian.store.Rewrap.wrapped":                   7,

	"meridian.store.AddReplica.revoke_copy":     8,
	"meridian.store.VersionMaterial.same_as":    8,
	"meridian.store.CancelKeyDeletion.disabled": 8,

	"meridian.store.AddKeyVersion.rotation_type": 8,
	"meridian.store.AddKeyVersion.keep_schedule": 8,
	"meridian.store.VersionRecord.rotation_type": 8,
	"meridian.store.UpdateAlias.renew":           8,

	"meridian.store.KeyRecord.pairing":           8,
	"meridian.store.User.pairing":                8,
	"meridian.store.NamedPolicy.pairing":         8,
	"meridian.store.AccessKey.revocations":       8,
	"meridian.store.AwaitedKey.revocations":      8,
	"meridian.store.AwaitedKey.pair_wide":        8,
	"meridian.store.Command.change_pair":         8,
	"meridian.store.Command.convert_pair":        8,
	"meridian.store.Command.record_pair_contact": 8,
	"meridian.store.Command.sync_pair":           8,
	"meridian.store.CreateKey.local":             8,
	"meridian.store.EnableKey.here":              8,
	"meridian.store.DisableKey.here":             8,
	"meridian.store.ScheduleKeyDeletion.here":    8,
	"meridian.store.CancelKeyDeletion.here":      8,
	"meridian.store.SetUser.disables":            8,
	"meridian.store.Result.for_partner":          8,
	"meridian.store.Result.revokes":              8,
	"meridian.store.SyncResult.revoked":          8,
	"meridian.store.Result.home":                 8,
	"meridian.store.Pairing":                     8,
	"meridian.store.Revocation":                  8,
	"meridian.store.Pair":                        8,
	"meridian.store.PairCursor":                  8,
	"meridian.store.PairItem":                    8,
	"meridian.store.OutboxEntry":                 8,
	"meridian.store.PairProblem":                 8,
	"meridian.store.PairRequest":                 8,
	"meridian.store.PairPending":                 8,
	"meridian.store.PairChange":                  8,
	"meridian.store.PairedKey":                   8,
	"meridian.store.PairedAttachment":            8,
	"meridian.store.ChangePair":                  8,
	"meridian.store.RecordPairContact":           8,
	"meridian.store.SyncPair":                    8,

	"meridian.store.CreateKey.aws_policy":    8,
	"meridian.store.SetKeyPolicy.aws_policy": 8,
	"meridian.store.PolicyRecord.aws_policy": 8,

	"meridian.store.AccessKey.trust":    8,
	"meridian.store.Command.set_issuer": 8,
	"meridian.store.Trust":              8,
	"meridian.store.Issuer":             8,
	"meridian.store.KeySet":             8,
	"meridian.store.IssuerKey":          8,
	"meridian.store.SetIssuer":          8,

	"meridian.store.StateRecord.ordered_nonces": 8,

	"meridian.store.Command.record_partner":  9,
	"meridian.store.ChangePair.default_key":  9,
	"meridian.store.Pair.keeps_name":         9,
	"meridian.store.Pair.former_default_key": 9,
	"meridian.store.Pair.partner_facts":      9,
	"meridian.store.PartnerFacts":            9,
	"meridian.store.RecordPartner":           9,

	"meridian.store.Pair.partner_lacks_keys":              9,
	"meridian.store.RecordPairContact.partner_lacks_keys": 9,
	"meridian.store.RegionRecord.restores":                9,
	"meridian.store.Restore":                              9,
}

// LevelOf returns the feature level that a region needs before a command may be proposed. RaiseFeatureLevel needs only
// the first level, because its proposer has already checked that every node supports it.
func LevelOf(c *storepb.Command) uint32 {
	if c.GetRaiseFeatureLevel() != nil {
		return FirstFeatureLevel
	}
	return highestLevel(c.ProtoReflect(), fieldLevels, crypto.Algorithm.FeatureLevel)
}

// highestLevel returns the highest level among the fields that are set in m and its nested messages, and the key specs
// that they name. A field that names a key spec must be called spec or algorithm.
func highestLevel(
	m protoreflect.Message, levels map[protoreflect.FullName]uint32, specLevel func(crypto.Algorithm) uint32,
) uint32 {
	highest := uint32(FirstFeatureLevel)
	forEachMessage(m, func(m protoreflect.Message) {
		m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
			highest = max(highest, levels[f.FullName()], levels[f.FullName().Parent()])
			switch f.Name() {
			case "spec":
				highest = max(highest, specLevel(specAlgorithm(v.String())))
			case "origin":
				if spec := m.Descriptor().Fields().ByName("spec"); spec != nil && v.String() == originExternal {
					highest = max(highest, KeyLevel(m.Get(spec).String(), originExternal))
				}
			case "usage":
				if v.String() == crypto.UsageKeyAgreement {
					highest = max(highest, KeyAgreementLevel)
				}
			case "algorithm":
				highest = max(highest, specLevel(crypto.Algorithm(v.Uint())))
			}
			return true
		})
	})
	return highest
}

// KeyLevel returns the feature level that a region needs to hold a key of this spec and origin.
func KeyLevel(spec, origin string) uint32 {
	if origin == originExternal {
		return specAlgorithm(spec).ImportLevel()
	}
	return specAlgorithm(spec).FeatureLevel()
}

// KeyPolicyLevel returns the feature level that a key policy needs beyond those that every pair has, or 0.
func KeyPolicyLevel(document string) uint32 {
	if p, err := policy.ParseKey(document); err == nil && p.HasNotPrincipal() {
		return NotPrincipalLevel
	}
	return 0
}

// isKnownAt reports whether every build that supports a feature level knows an algorithm. Older builds reject a key of
// an unknown spec as invalid, so below the spec's level this build must give the same result, or the states would
// diverge. Once the region has that level, the older builds have stopped.
func isKnownAt(a crypto.Algorithm, level uint32) bool { return a != 0 && a.FeatureLevel() <= level }

// checkLevelSupported returns ErrUnknownCommand for a level above FeatureLevel. The node must then exit, because it may
// not understand the following commands either.
func checkLevelSupported(level uint32) error {
	if level > FeatureLevel {
		return fmt.Errorf("%w: feature level %d, but this build supports up to %d; run a newer build on this node",
			ErrUnknownCommand, level, FeatureLevel)
	}
	return nil
}

// raiseFeatureLevel raises the region's feature level. It never lowers the level. A level that this build does not
// support causes the fatal ErrUnknownCommand, not a rejection.
func (a *applier) raiseFeatureLevel(c *storepb.RaiseFeatureLevel) (*storepb.Result, error) {
	if err := checkLevelSupported(c.Level); err != nil {
		return nil, err
	}
	r := a.regionRecord()
	if c.Level > r.FeatureLevel {
		defer a.logListScope(a.listScope())
		r.FeatureLevel = c.Level
		a.caches.region.invalidate(struct{}{}, a.index)
		a.put(record.Region, record.RegionKey, r)
	}
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

// featureLevel returns the region's feature level as of the current entry, or 0 before the region exists.
func (a *applier) featureLevel() uint32 { return a.regionRecord().FeatureLevel }
