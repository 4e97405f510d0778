package backup

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/testing/protocmp"

	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// fill gives every exported field in a value, at any depth, a value other than zero.
func fill(v reflect.Value) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i))
		}
	case v.Kind() == reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf("x"), value)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	default: // an array; Index panics for a kind that fill cannot set
		fill(v.Index(0))
	}
}

func wantNoZeroField(t *testing.T, record any) {
	t.Helper()
	for field, value := range reflect.ValueOf(record).Fields() {
		if value.IsZero() {
			t.Errorf("%T.%s is zero, want a value", record, field.Name)
		}
	}
}

func wantSame(t *testing.T, subject string, want, got any) {
	t.Helper()
	if diff := cmp.Diff(want, got, protocmp.Transform(), cmpopts.IgnoreUnexported(RevocationList{})); diff != "" {
		t.Errorf("%s has changed (-want +got):\n%s", subject, diff)
	}
}

// The fields that ManifestOf leaves to its caller are set here. All must be set in the end, and must survive the file.
func TestBackupKeepsEveryFieldOfItsManifest(t *testing.T) {
	r := newRegion(t)
	key := r.key(1, "r1")
	alias := &storepb.CreateAlias{Name: "alias/a", KeyId: key[:]}
	r.apply(&storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: alias}})
	var want Manifest
	file := r.backup(func(m *Manifest) {
		// The fixture's keyring has the first format, which leaves m.Keyring empty.
		for _, field := range []any{&m.StaleSince, &m.Node, &m.Build, &m.Members, &m.Keyring} {
			fill(reflect.ValueOf(field).Elem())
		}
		want = *m
	})
	wantNoZeroField(t, want)
	wantNoZeroField(t, want.Origin)
	wantSame(t, "the manifest", want, must.Get(NewReader(t.Context(), bytes.NewReader(file))).Manifest)
}

// Every field of a list must survive its file, and the merging of lists for a restore.
func TestRevocationListKeepsEveryField(t *testing.T) {
	r := newRegion(t)
	list := new(RevocationList)
	fill(reflect.ValueOf(list).Elem())
	var written bytes.Buffer
	r.ok(new(RevocationFile).write(&written, list, r.ring))
	file := must.Get(parseRevocationFile("list", written.Bytes()))
	wantSame(t, "the list", list, file.lists[0])

	// The same list comes once from the backup's data epoch, and once from a later one.
	merged := must.Get(file.RevocationsSince(list.Origin, r.ring))
	merged.add(list, Origin{})
	wantNoZeroField(t, merged)
	wantSame(t, "the list of keys", list.KeyRevocations, merged.Keys())
	wantSame(t, "the list of key holders", list.KeyHolders, merged.KeyHolders)
	list.Pair.Revoked["x"] = "x,x" // the revocations of both lists
	wantSame(t, "the note on the pair", list.Pair, merged.Pair)
	inUse := store.KeyRevocation{Key: list.KeyRevocations[0].Key}
	wantSame(t, "a key that a later list only names", list.KeyRevocations[0], mergeEntries(list.KeyRevocations[0], inUse))
}
