package store

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/testcmd"
)

// baseTimestamp is the time at which test regions start: 2026-11-24T00:00:00Z.
const baseTimestamp = 1795478400000

const dayMs = 24 * 60 * 60 * 1000

// testRegion is a store under test, with the log index, command id and timestamp for building commands.
type testRegion struct {
	t         testing.TB
	store     *Store
	path      string
	index     uint64
	ids       uint64
	timestamp int64
}

// emptyStore opens a new state file.
func emptyStore(t testing.TB) *testRegion {
	t.Helper()
	return openedStore(t, nil)
}

// openedStore opens a state file with the given content, or a new one if file is nil.
func openedStore(t testing.TB, file []byte) *testRegion {
	t.Helper()
	r := &testRegion{t: t, path: filepath.Join(memdir.New(t), "state.db"), timestamp: baseTimestamp}
	if file != nil {
		if err := os.WriteFile(r.path, file, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r.open(Config{})
	t.Cleanup(func() { r.store.Close() })
	return r
}

// newRegion opens a new state file and initializes a region in it.
func newRegion(t testing.TB) *testRegion {
	t.Helper()
	r := emptyStore(t)
	r.mustApply(initRegion())
	return r
}

func (r *testRegion) open(cfg Config) {
	r.t.Helper()
	cfg.Path = r.path
	s, err := Open(cfg)
	if err != nil {
		r.t.Fatal(err)
	}
	r.store = s
	r.setSync(false)
}

// setSync sets whether commits are synced to disk. Most tests do not need that, because none simulates a power loss.
func (r *testRegion) setSync(on bool) { r.store.db.NoSync, r.store.db.NoGrowSync = !on, !on }

func (r *testRegion) reopen() {
	r.t.Helper()
	if err := r.store.Close(); err != nil {
		r.t.Fatal(err)
	}
	r.open(Config{})
}

// command returns a command with the given body and a new id.
func (r *testRegion) command(body any) *storepb.Command {
	r.ids++
	c := &storepb.Command{
		Version:     CommandVersion,
		Id:          binary.BigEndian.AppendUint64(make([]byte, 8), r.ids),
		StampUnixMs: r.timestamp,
		Origin:      &storepb.Origin{Node: "n1", RequestId: "request", Principal: "acs:ram::1:root"},
	}
	setBody(c, body)
	return c
}

// entry encodes a command as the next log entry.
func (r *testRegion) entry(c *storepb.Command) Entry {
	r.t.Helper()
	data, err := proto.Marshal(c)
	if err != nil {
		r.t.Fatal(err)
	}
	r.index++
	return Entry{Index: r.index, Term: 1, Data: data}
}

// apply applies one command.
func (r *testRegion) apply(c *storepb.Command) *storepb.Result {
	r.t.Helper()
	results, err := r.store.Apply([]Entry{r.entry(c)})
	if err != nil {
		r.t.Fatal(err)
	}
	return results[0]
}

// applyBody applies a new command with the given body.
func (r *testRegion) applyBody(body any) *storepb.Result {
	r.t.Helper()
	return r.apply(r.command(body))
}

// mustApply applies a command and fails the test unless the result is OK.
func (r *testRegion) mustApply(body any) *storepb.Result {
	r.t.Helper()
	result := r.applyBody(body)
	if result.Code != storepb.Code_OK {
		r.t.Fatalf("%T: got %s %s, want OK", body, result.Code, result.What)
	}
	return result
}

// mustReject applies a command and fails the test unless the result has the given code.
func (r *testRegion) mustReject(code storepb.Code, body any) *storepb.Result {
	r.t.Helper()
	result := r.applyBody(body)
	if result.Code != code {
		r.t.Fatalf("%T: %s %s; want %s", body, result.Code, result.What, code)
	}
	return result
}

// view opens a view for the rest of the test.
func (r *testRegion) view() *View {
	r.t.Helper()
	v, err := r.store.View()
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(v.Close)
	return v
}

// read calls the given function with a read-only view of the store.
func (r *testRegion) read(f func(v *View)) {
	r.t.Helper()
	v, err := r.store.View()
	if err != nil {
		r.t.Fatal(err)
	}
	defer v.Close()
	f(v)
}

// key returns a key, and fails the test if the key does not exist.
func (r *testRegion) key(id crypto.KeyID) (k *Key) {
	r.t.Helper()
	r.read(func(v *View) {
		var err error
		if k, err = v.Key(id); err != nil {
			r.t.Fatal(err)
		}
	})
	return k
}

func (r *testRegion) hash() (h [32]byte) {
	r.t.Helper()
	r.read(func(v *View) { h = v.stateHash() })
	return h
}

// check fails the test unless the store passes its full integrity check.
func (r *testRegion) check() {
	r.t.Helper()
	if err := r.store.Check(r.t.Context()); err != nil {
		r.t.Fatal(err)
	}
}

// wantEqual fails the test unless the two values are equal. The parameter subject names the value in the failure
// message.
func wantEqual[T any](t testing.TB, subject string, got, want T) {
	t.Helper()
	if !cmp.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", subject, got, want)
	}
}

func setBody(c *storepb.Command, body any) {
	switch b := body.(type) {
	case *storepb.InitRegion:
		c.Body = &storepb.Command_InitRegion{InitRegion: b}
	case *storepb.RegisterNode:
		c.Body = &storepb.Command_RegisterNode{RegisterNode: b}
	case *storepb.CreateKey:
		c.Body = &storepb.Command_CreateKey{CreateKey: b}
	case *storepb.EnableKey:
		c.Body = &storepb.Command_EnableKey{EnableKey: b}
	case *storepb.DisableKey:
		c.Body = &storepb.Command_DisableKey{DisableKey: b}
	case *storepb.ScheduleKeyDeletion:
		c.Body = &storepb.Command_ScheduleKeyDeletion{ScheduleKeyDeletion: b}
	case *storepb.CancelKeyDeletion:
		c.Body = &storepb.Command_CancelKeyDeletion{CancelKeyDeletion: b}
	case *storepb.UpdateKeyDescription:
		c.Body = &storepb.Command_UpdateKeyDescription{UpdateKeyDescription: b}
	case *storepb.CreateAlias:
		c.Body = &storepb.Command_CreateAlias{CreateAlias: b}
	case *storepb.UpdateAlias:
		c.Body = &storepb.Command_UpdateAlias{UpdateAlias: b}
	case *storepb.DeleteAlias:
		c.Body = &storepb.Command_DeleteAlias{DeleteAlias: b}
	case *storepb.AddKeyVersion:
		c.Body = &storepb.Command_AddKeyVersion{AddKeyVersion: b}
	case *storepb.SwitchPrimary:
		c.Body = &storepb.Command_SwitchPrimary{SwitchPrimary: b}
	case *storepb.SetDeletionProtection:
		c.Body = &storepb.Command_SetDeletionProtection{SetDeletionProtection: b}
	case *storepb.UpdateRotationPolicy:
		c.Body = &storepb.Command_UpdateRotationPolicy{UpdateRotationPolicy: b}
	case *storepb.SetKeyPolicy:
		c.Body = &storepb.Command_SetKeyPolicy{SetKeyPolicy: b}
	case *storepb.TagKeys:
		c.Body = &storepb.Command_TagKeys{TagKeys: b}
	case *storepb.UntagKeys:
		c.Body = &storepb.Command_UntagKeys{UntagKeys: b}
	case *storepb.CreateImportToken:
		c.Body = &storepb.Command_CreateImportToken{CreateImportToken: b}
	case *storepb.UseImportToken:
		c.Body = &storepb.Command_UseImportToken{UseImportToken: b}
	case *storepb.ImportKeyMaterial:
		c.Body = &storepb.Command_ImportKeyMaterial{ImportKeyMaterial: b}
	case *storepb.DeleteKeyMaterial:
		c.Body = &storepb.Command_DeleteKeyMaterial{DeleteKeyMaterial: b}
	case *storepb.ExpireKeyMaterial:
		c.Body = &storepb.Command_ExpireKeyMaterial{ExpireKeyMaterial: b}
	case *storepb.AddTransportKey:
		c.Body = &storepb.Command_AddTransportKey{AddTransportKey: b}
	case *storepb.RaiseFeatureLevel:
		c.Body = &storepb.Command_RaiseFeatureLevel{RaiseFeatureLevel: b}
	case *storepb.SetRoster:
		c.Body = &storepb.Command_SetRoster{SetRoster: b}
	case *storepb.UseNonce:
		c.Body = &storepb.Command_UseNonce{UseNonce: b}
	case *storepb.TrustRegion:
		c.Body = &storepb.Command_TrustRegion{TrustRegion: b}
	case *storepb.UntrustRegion:
		c.Body = &storepb.Command_UntrustRegion{UntrustRegion: b}
	case *storepb.DestroyKeys:
		c.Body = &storepb.Command_DestroyKeys{DestroyKeys: b}
	case *storepb.PurgeKeys:
		c.Body = &storepb.Command_PurgeKeys{PurgeKeys: b}
	case *storepb.UndeleteKey:
		c.Body = &storepb.Command_UndeleteKey{UndeleteKey: b}
	case *storepb.RevokeNode:
		c.Body = &storepb.Command_RevokeNode{RevokeNode: b}
	case *storepb.SetUser:
		c.Body = &storepb.Command_SetUser{SetUser: b}
	case *storepb.SetIssuer:
		c.Body = &storepb.Command_SetIssuer{SetIssuer: b}
	case *storepb.SetLockOuts:
		c.Body = &storepb.Command_SetLockOuts{SetLockOuts: b}
	case *storepb.SetNamedPolicy:
		c.Body = &storepb.Command_SetNamedPolicy{SetNamedPolicy: b}
	case *storepb.LinkRegion:
		c.Body = &storepb.Command_LinkRegion{LinkRegion: b}
	case *storepb.AddReplica:
		c.Body = &storepb.Command_AddReplica{AddReplica: b}
	case *storepb.RemoveReplica:
		c.Body = &storepb.Command_RemoveReplica{RemoveReplica: b}
	case *storepb.SetPrimaryRegion:
		c.Body = &storepb.Command_SetPrimaryRegion{SetPrimaryRegion: b}
	case *storepb.GiveOrder:
		c.Body = &storepb.Command_GiveOrder{GiveOrder: b}
	case *storepb.ConfirmDeletion:
		c.Body = &storepb.Command_ConfirmDeletion{ConfirmDeletion: b}
	case *storepb.SyncReplicas:
		c.Body = &storepb.Command_SyncReplicas{SyncReplicas: b}
	case *storepb.SetKeyring:
		c.Body = &storepb.Command_SetKeyring{SetKeyring: b}
	case *storepb.RewrapSecrets:
		c.Body = &storepb.Command_RewrapSecrets{RewrapSecrets: b}
	case *storepb.ChangePair:
		c.Body = &storepb.Command_ChangePair{ChangePair: b}
	case *storepb.ConvertPair:
		c.Body = &storepb.Command_ConvertPair{ConvertPair: b}
	case *storepb.ChangeHandover:
		c.Body = &storepb.Command_ChangeHandover{ChangeHandover: b}
	case *storepb.SyncPair:
		c.Body = &storepb.Command_SyncPair{SyncPair: b}
	case *storepb.RecordPairContact:
		c.Body = &storepb.Command_RecordPairContact{RecordPairContact: b}
	case *storepb.RecordPartner:
		c.Body = &storepb.Command_RecordPartner{RecordPartner: b}
	default:
		panic("no such body")
	}
}

// initRegion returns the command that initializes the test region, at the first feature level.
func initRegion() *storepb.InitRegion {
	initial := testcmd.InitRegion(1).GetInitRegion()
	initial.Region = "eu-test-1"
	initial.Account = "1234567890123456"
	return initial
}

// id returns the id of key n. Its last byte is n.
func id(n int) crypto.KeyID {
	var k crypto.KeyID
	binary.BigEndian.PutUint64(k[:], uint64(n)*0x9e3779b97f4a7c15) // spread, as random ids are
	k[15] = byte(n)
	return k
}

// version returns the id of version n.
func version(n int) crypto.VersionID {
	v := crypto.VersionID(id(n))
	v[14] = 0xff
	return v
}

func idOf(n int) []byte      { k := id(n); return k[:] }
func versionOf(n int) []byte { v := version(n); return v[:] }

// material returns a fake wrapped key of 77 bytes, the length that a keyring produces.
func material(n int) []byte {
	b := make([]byte, 77)
	binary.BigEndian.PutUint64(b, uint64(n))
	return b
}

// createKey returns a command that creates key n with version n.
func createKey(n int) *storepb.CreateKey {
	return &storepb.CreateKey{
		KeyId: idOf(n), VersionId: versionOf(n), Algorithm: uint32(crypto.AlgorithmXAES256GCM), Wrapped: material(n),
		Spec: "Aliyun_AES_256", Usage: "ENCRYPT/DECRYPT", Origin: "Aliyun_KMS", ProtectionLevel: "SOFTWARE",
		Creator: "1234567890123456",
	}
}

// importKey returns a command that creates key n without material.
func importKey(n int) *storepb.CreateKey {
	return &storepb.CreateKey{KeyId: idOf(n), Origin: "EXTERNAL", Creator: "1234567890123456"}
}

// stateHash returns the hash of all records. Nodes of a region have the same hash at the same index.
func (v *View) stateHash() [32]byte { return [32]byte(v.state.StateHash) }

// hasTombstone reports whether a key version was destroyed. The zero version
// stands for a key that was destroyed without ever having material.
func (v *View) hasTombstone(id crypto.KeyID, version crypto.VersionID) (bool, error) {
	return v.loadRecord(record.Tombstones, record.VersionKey(id, version), new(storepb.Tombstone))
}
