package store

// Records are copied field by field to a partner, to a replica, and from a revocation list into a restored region.
// These tests set every field that mergeRules does not call regional, and compare the copies with the originals.

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/testing/protocmp"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/storetest/fields"
	"meridian/store/workload"
)

// fieldsWithRule returns the fields that have one of the rules in mergeRules, each as "Message.field".
func fieldsWithRule(rules ...mergeRule) (fields []string) {
	for m, names := range mergeRules {
		for _, rule := range rules {
			for name := range strings.FieldsSeq(names[rule]) {
				fields = append(fields, string(proto.MessageName(m).Name())+"."+name)
			}
		}
	}
	return fields
}

// comparison compares the records of two regions, and remembers which fields it has seen with a value.
type comparison struct {
	ignored []string
	isSet   map[string]bool
}

func ignoring(fields ...string) *comparison {
	return &comparison{ignored: append(fields, fieldsWithRule(regional)...), isSet: map[string]bool{}}
}

// visit clears the ignored fields of a message and of the messages in it, and notes which of the others are set.
func (c *comparison) visit(m protoreflect.Message) {
	for i := range m.Descriptor().Fields().Len() {
		field := m.Descriptor().Fields().Get(i)
		name := fmt.Sprint(m.Descriptor().Name(), ".", field.Name())
		if slices.Contains(c.ignored, name) {
			m.Clear(field)
			continue
		}
		c.isSet[name] = c.isSet[name] || m.Has(field)
		switch {
		case field.Message() == nil || !m.Has(field):
		case field.IsList():
			for j := range m.Get(field).List().Len() {
				c.visit(m.Get(field).List().Get(j).Message())
			}
		default:
			c.visit(m.Get(field).Message())
		}
	}
}

// records returns a region's replicated records without the ignored fields.
func (c *comparison) records(r *testRegion) map[string]proto.Message {
	all := map[string]proto.Message{}
	add := func(v *View, bucket record.Bucket, prefix []byte, like proto.Message) {
		table, err := v.table(bucket)
		r.must(err)
		r.must(table.scan(prefix, func(key, value []byte) (bool, error) {
			m := proto.Clone(like)
			r.must(table.decode(key, value, m))
			if alias, ok := m.(*storepb.AliasRecord); ok {
				alias.UpdatedMs = movedAt(alias) // a copy stores this time as created_ms
			}
			c.visit(m.ProtoReflect())
			if proto.Size(m) > 0 {
				all[fmt.Sprintf("%s %q", bucket.Name(), key)] = m
			}
			return true, nil
		}))
	}
	r.read(func(v *View) {
		add(v, record.Keys, nil, new(storepb.KeyRecord))
		add(v, record.Versions, nil, new(storepb.VersionRecord))
		add(v, record.Aliases, nil, new(storepb.AliasRecord))
		add(v, record.Tags, nil, new(storepb.TagRecord))
		add(v, record.Policies, nil, new(storepb.PolicyRecord))
		add(v, record.Region, record.UserKey(""), new(storepb.User))
		add(v, record.Region, record.NamedPolicyKey(""), new(storepb.NamedPolicy))
		add(v, record.Region, record.IssuerKey(""), new(storepb.Issuer))
		add(v, record.Region, record.LockOutKey(""), new(storepb.LockOut))
	})
	return all
}

func (c *comparison) wantEqual(original, copied *testRegion) {
	original.t.Helper()
	if diff := cmp.Diff(c.records(original), c.records(copied), protocmp.Transform()); diff != "" {
		original.t.Fatalf("the records differ after command %d (-original +copy):\n%s", original.index, diff)
	}
}

// wantAllSet fails for each field that was zero in all records, because a copy that drops it would look the same.
func (c *comparison) wantAllSet(t *testing.T) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(c.isSet)) {
		if !c.isSet[name] {
			t.Errorf("%s is always zero: set it in this test, or list it as regional in mergeRules", name)
		}
	}
}

// step applies commands to a region, a second after the previous step.
type step func(bodies ...any)

func (r *testRegion) stepsFollowedBy(after func()) step {
	return func(bodies ...any) {
		r.timestamp += 1000
		r.mustApplyAll(bodies...)
		after()
	}
}

// setKeyFields creates the keys 1 to 4, which together have every field set. Each key is created in one step with the
// commands that share returns for it.
func (r *testRegion) setKeyFields(do step, share func(key int) []any) {
	create := func(n int, bodies ...any) { do(append(bodies, share(n)...)...) }
	symmetric := createKey(1)
	symmetric.ProtectionLevel = "HSM"
	symmetric.Description = "description"
	symmetric.RotationIntervalMs = 30 * dayMs
	symmetric.Tags = []*storepb.Tag{{Key: "team", Value: "pay"}}
	create(1, symmetric, &storepb.SetDeletionProtection{KeyId: idOf(1), Enabled: true, Description: "in use"})
	do(&storepb.AddKeyVersion{
		KeyId: idOf(1), VersionId: versionOf(11), Algorithm: symmetric.Algorithm, Wrapped: material(11),
		ExpectedPrimary: versionOf(1),
	})
	do(&storepb.SwitchPrimary{KeyId: idOf(1), VersionId: versionOf(11), Revision: r.key(id(1)).Replication.Revision})

	asymmetric := createKey(2)
	asymmetric.Spec = "EC_P256"
	asymmetric.Usage = "SIGN/VERIFY"
	asymmetric.Algorithm = uint32(crypto.AlgorithmECP256)
	create(2, asymmetric)
	do(&storepb.AddKeyVersion{KeyId: idOf(2), VersionId: versionOf(12), Algorithm: asymmetric.Algorithm, Wrapped: material(12)})

	create(3, importKey(3), &storepb.ImportKeyMaterial{
		KeyId: idOf(3), VersionId: versionOf(3), Algorithm: symmetric.Algorithm, Wrapped: material(3),
		Fingerprint: fingerprintOfKey3, ExpiresMs: baseTimestamp + dayMs,
	})
	create(4, createKey(4))
	do(&storepb.CreateAlias{Name: "alias/a", KeyId: idOf(2)})
	do(&storepb.UpdateAlias{Name: "alias/a", KeyId: idOf(1)})
}

var (
	fingerprintOfKey3 = []byte(strings.Repeat("f", 32))
	fullAccessKeyID   = "MRDU" + strings.Repeat("A", 20)
	fullIssuerID      = newIssuer("A", "").Issuer.Id
)

// setAccessFields creates a policy, an issuer, a user and a key with a policy. It sets all fields but the revocations.
func (r *testRegion) setAccessFields(do step) {
	policy := newPolicy("p")
	policy.Policy.Description = "description"
	policy.Policy.CreatedMs = 1
	policy.Policy.UpdatedMs = 2
	policy.Policy.LastVersion = 3
	policy.Policy.Versions[0].CreatedMs = 4
	policy.Policy.Versions[0].ImportedFrom = thirdRegion
	do(policy)
	do(&storepb.SetIssuer{Limit: highLimit, Issuer: &storepb.Issuer{
		Id: fullIssuerID, Name: "ci", Url: "https://ci.test", Audiences: []string{"kms"}, CreatedMs: 5, NameClaim: "email",
		KeySet: &storepb.KeySet{
			Keys: []*storepb.IssuerKey{{Id: "k", Public: []byte("public"), Mac: []byte("mac")}},
			Url:  "https://ci.test/keys", Discovery: true, Ca: "ca", SetMs: 6, SetIn: ownRegion, FetchedMs: 7,
			Mac: []byte("mac"), Suspended: true,
		},
	}}, newIssuer("B", "removed"))
	do(&storepb.SetUser{Name: "ann", Limit: highLimit, User: &storepb.User{
		Id: "1", Name: "ann", DisplayName: "Ann", MobilePhone: "86-1", Email: "ann@ci.test", Comments: "comments",
		CreatedMs: 8, UpdatedMs: 9,
		Rates:    &storepb.Rates{Symmetric: 1, Asymmetric: 2, KeyMaking: 3, Writes: 4},
		Grants:   []storepb.Grant{storepb.Grant_GRANT_OPERATE, storepb.Grant_GRANT_ADMINISTER},
		Policies: []*storepb.Attachment{{Name: "p", AttachedMs: 10}, {Name: "AliyunKMSReadOnlyAccess", System: true}},
		AccessKeys: []*storepb.AccessKey{{
			Id: fullAccessKeyID, Wrapped: []byte("secret"), OnlyV3: true, CreatedMs: 11, ExpiresMs: baseTimestamp + dayMs,
			CreatedBy: &storepb.Person{IssuerId: fullIssuerID, Subject: "subject", Name: "name"},
			Trust:     &storepb.Trust{IssuerId: fullIssuerID, Subject: "job:*", MaxSessionSeconds: 900, Claims: []string{"a=b"}},
		}},
	}})
	guarded := createKey(5)
	guarded.Policy = `{"Version":"1","Statement":[{"Effect":"Allow","Action":"kms:*","Resource":"*",` +
		`"Principal":{"RAM":"acs:ram::1234567890123456:user/ann"}}]}`
	guarded.Principals = &storepb.Principals{Users: []*storepb.Principal{{Name: "ann", Id: "1"}}}
	guarded.AwsPolicy = "{}"
	do(guarded)
}

// setRevocationFields revokes access to the objects of setKeyFields and setAccessFields in every way.
func (r *testRegion) setRevocationFields(do step) {
	do(&storepb.DisableKey{KeyId: idOf(1)})
	do(r.editUser("ann", func(u *storepb.User) {
		u.Disabled = true
		u.Grants = u.Grants[:1]
		u.AccessKeys[0].Inactive = true
		u.AccessKeys[0].Trust.SessionsEndedMs = 12
		u.AccessKeys[0].Trust.DeniedSubjects = []string{"job:bad"}
	}))
	do(&storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"eve"}, Limit: highLimit})
	issuer, err := FromView(r.store, func(v *View) (*storepb.Issuer, error) { return v.Issuer(newIssuer("B", "").Issuer.Id) })
	r.must(err)
	do(&storepb.SetIssuer{Issuer: workload.Removed(issuer)})
}

// twoRegions returns ownRegion and peerRegion, linked to each other. They have the same account, so that the
// policies of both read the same.
func twoRegions(t *testing.T) (home, peer *testRegion) {
	peer = emptyStore(t)
	first := initRegion()
	first.Region = peerRegion
	peer.mustApplyAll(first, &storepb.RaiseFeatureLevel{Level: FeatureLevel})
	peer.mustApplyAll(linkingBodies(ownRegion)...)
	return linkedRegion(t), peer
}

func (r *testRegion) pairWith(partner string) {
	c := changePairTo(storepb.Pair_ACTIVE, 1)
	c.Partner = partner
	c.PartnerAccount = initRegion().Account
	r.mustApplyAll(c, new(storepb.ConvertPair))
}

// syncOf returns the command with which another region stores the keys and all their versions.
func syncOf(shares []*storepb.KeyShare) *storepb.SyncReplicas {
	c := &storepb.SyncReplicas{From: ownRegion, Keys: shares, UseVersions: true}
	for _, share := range shares {
		for _, v := range share.Versions {
			sent := &storepb.VersionMaterial{KeyId: share.KeyId, VersionId: v.Id, Material: material(int(v.Id[15]))}
			if share.Origin == originExternal {
				sent.Fingerprint = fingerprintOfKey3
			}
			c.Versions = append(c.Versions, sent)
		}
	}
	return c
}

// sendOutbox gives the partner the changes that it lacks.
func (r *testRegion) sendOutbox(partner *testRegion) {
	partner.timestamp = r.timestamp
	partner.mustApply(r.outboxFor(partner))
}

// outboxFor returns a command with the changes that the partner lacks and their secrets, as package replicate does.
func (r *testRegion) outboxFor(partner *testRegion) *storepb.SyncPair {
	theirs, err := FromView(partner.store, (*View).Pair)
	r.must(err)
	request := &storepb.PairRequest{State: storepb.Pair_ACTIVE, Generation: 1, From: theirs.Received}
	shares, err := FromView(r.store, func(v *View) ([]*storepb.KeyShare, error) {
		return v.ReadOutbox(request, pair.ModeFollow, nil, PairLimits{Changes: 100, Keys: 100, Bytes: 1 << 20})
	})
	r.must(err)
	for _, change := range request.Changes {
		for _, k := range change.AccessKeys {
			change.User.Id = string(change.Item.Name) // the secret is wrapped for this id
			k.Wrapped = []byte("secret")
		}
	}
	return &storepb.SyncPair{Request: request, Replicas: syncOf(shares), UserLimit: highLimit, PolicyLimit: highLimit}
}

func noCommands(int) []any { return nil }

func TestPartnerStoresEveryField(t *testing.T) {
	c := ignoring(
		"Pairing.unusable",         // set only for a policy that cannot be translated
		"Attachment.imported_from", // only the importing region needs it
	)
	home, partner := twoRegions(t)
	home.pairWith(peerRegion)
	partner.pairWith(ownRegion)
	do := home.stepsFollowedBy(func() {
		home.sendOutbox(partner)
		c.wantEqual(home, partner)
	})
	home.setKeyFields(do, noCommands)
	home.setAccessFields(do)
	home.setRevocationFields(do)
	do(&storepb.SetLockOuts{IssuerId: fullIssuerID, People: []string{"eve"}, Lift: true})
	do(describeKey(1), &storepb.SetDeletionProtection{KeyId: idOf(2), Enabled: true, Description: "changed"})
	do(scheduleDeletion(4, 7))
	c.wantAllSet(t)

	// A partner that gets the objects only now must create them with the same fields.
	_, late := twoRegions(t)
	late.pairWith(ownRegion)
	home.sendOutbox(late)
	c.wantEqual(home, late)
}

func TestReplicaStoresEveryField(t *testing.T) {
	c := ignoring("KeyRecord.pairing", "KeyRecord.policy") // a replica has its own key policy
	primary, replica := twoRegions(t)
	var shared []crypto.KeyID
	do := primary.stepsFollowedBy(func() {
		replica.timestamp = primary.timestamp
		for _, key := range shared {
			share, err := FromView(primary.store, func(v *View) (*storepb.KeyShare, error) { return v.KeyShare(key) })
			primary.must(err)
			replica.mustApply(syncOf([]*storepb.KeyShare{share}))
		}
		c.wantEqual(primary, replica)
	})
	primary.setKeyFields(do, func(n int) []any {
		shared = append(shared, id(n))
		return []any{&storepb.AddReplica{KeyId: idOf(n), Region: peerRegion}}
	})
	do(&storepb.GiveOrder{KeyId: idOf(4), Kind: storepb.Order_DELETE, Days: 7})
	c.wantAllSet(t)
}

// A region is restored from a backup that precedes all revocations, with the revocation list of its last state.
func TestRestoreKeepsEveryRevocationField(t *testing.T) {
	others := fieldsWithRule(fixed, derived, survivors, union, permission, deletion, rotation)
	c := ignoring(append(others, "Revocation.lifted_ms", "LockOut.lifted_ms")...) // a restore lifts nothing
	r := linkedRegion(t)
	r.pairWith(peerRegion)
	do := r.stepsFollowedBy(func() {})
	r.setKeyFields(do, noCommands)
	r.setAccessFields(do)
	restored := emptyStore(t)
	r.must(restored.restore(r.snapshot()))
	r.setRevocationFields(do)

	keys, errKeys := FromView(r.store, (*View).ListedKeyRevocations)
	pairNote, errPair := FromView(r.store, (*View).PairNote)
	trustNote, errTrust := FromView(r.store, (*View).TrustNote)
	r.must(errors.Join(errKeys, errPair, errTrust))
	r.must(restored.store.ForceNewCluster(&NewClusterConfig{
		DataEpoch: []byte("data epoch 00002"), Index: r.index + 1, Term: 2, At: timeFromMs(r.timestamp + 1000),
		Roster: new(storepb.Roster), Withdrawals: keys, Pair: pairNote, Trusts: []*TrustNote{trustNote},
		Lockouts: []UserRevocation{{
			User: "ann", Fate: StatusDisabled, AccessKeys: []AccessKeyRevocation{{ID: fullAccessKeyID, Fate: StatusDisabled}},
		}},
	}))
	c.wantEqual(r, restored)
	c.wantAllSet(t)
}

// A region is restored from a backup that precedes a takeover, or even the pairing. The revocation list must bring back
// what the region knew about its pair.
func TestRestoreKeepsEveryFieldOfThePair(t *testing.T) {
	r := linkedRegion(t)
	r.mustApplyAll(createKey(1), newPolicy("p"))
	r.mustApply(&storepb.SetUser{Name: "ann", Limit: highLimit, User: &storepb.User{Id: "1", Name: "ann"}})
	backups := map[string]*testRegion{"before the pairing": emptyStore(t), "before the takeover": emptyStore(t)}
	r.must(backups["before the pairing"].restore(r.snapshot()))
	pairing := changePairTo(storepb.Pair_ACTIVE, 1)
	pairing.LeaveOut = []*storepb.PairItem{KeyItem(id(1)), policyItem("p"), {Kind: storepb.PairItem_USER, Name: []byte("ann")}}
	r.mustApplyAll(pairing, new(storepb.ConvertPair))
	r.mustApply(&storepb.SetUser{Name: "bob", Limit: highLimit, User: &storepb.User{
		Id: "2", Name: "bob", AccessKeys: []*storepb.AccessKey{{Id: fullAccessKeyID, Wrapped: []byte("secret")}},
	}})
	r.must(backups["before the takeover"].restore(r.snapshot()))
	r.timestamp += 1000
	r.mustApplyAll(changePairTo(storepb.Pair_SURVIVOR, 1), new(storepb.ConvertPair))
	r.mustApply(r.editUser("bob", func(u *storepb.User) { u.AccessKeys = nil }))
	r.mustApply(r.editUser("bob", nil))

	original, err := FromView(r.store, (*View).Pair)
	r.must(err)
	note, err := FromView(r.store, (*View).PairNote)
	r.must(err)
	fields.WantAllSet(t, note, "Restores") // the region has not been restored before
	deleted := map[string][]UserRevocation{"before the takeover": {{User: "bob", Fate: StatusDeleted}}}
	for name, restored := range backups {
		r.must(restored.store.ForceNewCluster(&NewClusterConfig{
			DataEpoch: []byte("data epoch 00002"), Index: r.index + 1, Term: 2, At: timeFromMs(r.timestamp + 1000),
			Roster: new(storepb.Roster), Pair: note, Lockouts: deleted[name],
		}))
		got, err := FromView(restored.store, (*View).Pair)
		r.must(err)
		want := proto.CloneOf(original)
		want.State = storepb.Pair_RESTORED
		want.SinceMs = r.timestamp + 1000
		want.KeepsName = false     // a suspended region gives it up
		want.Settled = got.Settled // a position in the backup's own outbox
		if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
			t.Errorf("the pair, restored from %s (-want +got):\n%s", name, diff)
		}
		again, err := FromView(restored.store, (*View).PairNote)
		r.must(err)
		if diff := cmp.Diff(note, again, cmpopts.IgnoreFields(PairNote{}, "KeyRegions", "Restores", "Revoked")); diff != "" {
			t.Errorf("the next list's note on the pair, restored from %s (-want +got):\n%s", name, diff)
		}
	}
}
