package backup

import (
	"bytes"
	"crypto/rand"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/keys"
	"meridian/cluster/membership/join"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/testcmd"
)

const rootSecret = "the secret of the root's access key"

// region is a store and its keyring, without a node.
type region struct {
	testing.TB
	state *store.Store
	root  seal.Provider
	ring  *crypto.Keyring
	now   time.Time
}

func (r *region) ok(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

func newRegion(t testing.TB) *region {
	r, dir := &region{TB: t, now: time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)}, memdir.New(t)
	r.ok(seal.GenerateFile(filepath.Join(dir, "root.key")))
	r.root = must.Get(seal.OpenFile(filepath.Join(dir, "root.key")))
	r.state = must.Get(store.Open(store.Config{Path: filepath.Join(dir, "state.db")}))
	command := testcmd.InitRegion(1)
	initial := command.GetInitRegion()
	initial.ClusterId = random(16)
	initial.DataEpoch = random(16)
	w, canary, err := keys.Generate(t.Context(), r.root, "r1", initial.ClusterId)
	initial.Keyrings = []*storepb.WrappedKeyring{{Provider: w.Provider, KeyId: w.KeyID, Ciphertext: w.Ciphertext}}
	initial.Canary = must.Get(canary, err)
	r.apply(command)
	r.ring = must.Get(r.manifest().OpenKeyring(t.Context(), r.root)).Keyring
	t.Cleanup(func() { r.ring.Close(); r.ok(r.state.Close()) })
	return r
}

func (r *region) apply(c *storepb.Command) {
	r.Helper()
	r.now = r.now.Add(time.Second)
	c.Version, c.Id, c.StampUnixMs = store.CommandVersion, random(16), r.now.UnixMilli()
	index, _ := r.state.Applied()
	result := must.Get(r.state.Apply([]store.Entry{{Index: index + 1, Term: 1, Data: must.Get(proto.Marshal(c))}}))[0]
	if result.Code != storepb.Code_OK {
		r.Fatalf("the command returned %+v; want OK", result)
	}
}

// key creates a key whose id begins with the byte n, and whose only version has the same id. The material is wrapped
// for the given region name. The fixture's region is "r1", so any other name makes the material impossible to unwrap.
func (r *region) key(n byte, wrappedFor string) crypto.KeyID {
	id := crypto.KeyID{n}
	binding := crypto.MaterialBinding(wrappedFor, id, crypto.VersionID(id), crypto.AlgorithmXAES256GCM)
	r.apply(&storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
		KeyId: id[:], VersionId: id[:], Algorithm: uint32(crypto.AlgorithmXAES256GCM),
		Wrapped: must.Get(r.ring.Wrap(binding, random(32))),
	}}})
	return id
}

// keyWithDescription is key for region r1, with a description that sets the size of its record.
func (r *region) keyWithDescription(n byte, description string) {
	id := r.key(n, "r1")
	r.apply(&storepb.Command{Body: &storepb.Command_UpdateKeyDescription{
		UpdateKeyDescription: &storepb.UpdateKeyDescription{KeyId: id[:], Description: description},
	}})
}

func (r *region) disable(id crypto.KeyID) {
	r.apply(&storepb.Command{Body: &storepb.Command_DisableKey{DisableKey: &storepb.DisableKey{KeyId: id[:]}}})
}

func (r *region) destroy(id crypto.KeyID) {
	schedule := &storepb.ScheduleKeyDeletion{KeyId: id[:], Days: 7}
	r.apply(&storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{ScheduleKeyDeletion: schedule}})
	r.now = r.now.AddDate(0, 0, 7)
	r.apply(&storepb.Command{Body: &storepb.Command_DestroyKeys{DestroyKeys: &storepb.DestroyKeys{KeyIds: [][]byte{id[:]}}}})
}

func (r *region) manifest() *Manifest {
	v := must.Get(r.state.View())
	defer v.Close()
	return ManifestOf(v, r.now)
}

func (r *region) backup(edits ...func(*Manifest)) []byte {
	v, m := must.Get(r.state.View()), r.manifest()
	defer v.Close()
	r.ok(m.SetSettings(r.ring, join.Settings{RootSecret: []byte(rootSecret)}))
	for _, edit := range edits {
		edit(m)
	}
	var b bytes.Buffer
	r.ok(Write(&b, m, v, r.ring))
	return b.Bytes()
}

func (r *region) list() *RevocationList {
	return must.Get(store.FromView(r.state, func(v *store.View) (*RevocationList, error) { return NewRevocationList(v, r.now) }))
}

func (r *region) listFile() []byte {
	var b bytes.Buffer
	r.ok(new(RevocationFile).write(&b, r.list(), r.ring))
	return b.Bytes()
}

// check runs Check on the contents of a backup and of a revocation file. The second may be nil.
func (r *region) check(backup, list []byte) (_ *Checked, err error) {
	var l *RevocationFile
	if list != nil {
		if l, err = parseRevocationFile("list", list); err != nil {
			return nil, err
		}
	}
	c, err := Check(r.Context(), bytes.NewReader(backup), r.root, l)
	if err == nil {
		c.Close()
	}
	return c, err
}

func isInvalidFile(err error, words string) bool {
	return errors.As(err, new(InvalidFileError)) && strings.Contains(err.Error(), words) && !strings.Contains(err.Error(), "\n")
}
