package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"meridian/crypto"
	"meridian/crypto/seal"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

func TestEveryCutAndEveryFlippedBitIsFound(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	r := newRegion(t)
	r.key(1, "r1")
	whole := r.backup()
	if c, err := r.check(whole, nil); err != nil || c.Keys != 1 || string(c.Settings.RootSecret) != rootSecret || c.UnwrapError() != nil {
		t.Fatalf("check() returned %+v, %v; "+
			"want Keys = 1, Settings.RootSecret = %v, c.UnwrapError() = nil and no error", c, err, rootSecret)
	}
	for at := range whole {
		if _, err := r.check(whole[:at], nil); !isInvalidFile(err, "is truncated") {
			t.Fatalf(`cut at %d: %v; want an invalid-file error with "is truncated"`, at, err)
		}
		for i := range tier.Size(1, 8) {
			bit := (at + i) % 8
			whole[at] ^= 1 << bit
			if err := readWithoutKey(t, whole); !isInvalidFile(err, "corrupt") && (at >= len(magicStem) || err != errNotBackup) {
				t.Fatalf("bit %d of byte %d: %v", bit, at, err)
			}
			whole[at] ^= 1 << bit
		}
	}
	if _, err := r.check(append(whole, 0), nil); !isInvalidFile(err, "extra data after its end") {
		t.Errorf(`a byte more: %v; want an invalid-file error with "extra data after its end"`, err)
	}
}

func readWithoutKey(t *testing.T, file []byte) error {
	r, err := NewReader(t.Context(), bytes.NewReader(file))
	if err != nil {
		return err
	}
	return r.Each(func(record store.Record) error {
		if _, err := record.Decode(); err != nil {
			return errForged
		}
		return nil
	})
}

func TestOnlyTheRegionMakesABackup(t *testing.T) {
	r := newRegion(t)
	key := r.key(1, "r1")
	before := r.backup()
	r.disable(key)
	after := r.backup()
	const trailer = crypto.FingerprintBytes + sha256.Size
	forged := slices.Concat(before[:len(before)-trailer], after[len(after)-trailer:len(after)-sha256.Size])
	sum := sha256.Sum256(forged)
	forged = append(forged, sum[:]...)
	r.ok(readWithoutKey(t, forged))
	if _, err := r.check(forged, nil); err != errForged {
		t.Errorf("with all sums right: %v; want the error %v", err, errForged)
	}
	if _, err := newRegion(t).check(after, nil); !isInvalidFile(err, "needs the root key with id "+r.manifest().RootKeys()) {
		t.Errorf("another root key: %v", err)
	}
	if _, err := r.check(r.backup(func(m *Manifest) { m.FeatureLevel, m.Build = store.FeatureLevel+1, "9.9" }), nil); !isInvalidFile(err, "use build 9.9") {
		t.Errorf("of a later build: %v", err)
	}
	into := must(store.Open(store.Config{Path: filepath.Join(t.TempDir(), "state.db")}))
	defer into.Close()
	if err := must(r.check(after, nil)).Load(t.Context(), bytes.NewReader(forged), into); !isInvalidFile(err, "changed after it was checked") {
		t.Errorf("exchanged after the check: %v", err)
	}
}

func TestMalformedClusterIDIsRejected(t *testing.T) {
	r := newRegion(t)
	for _, suffix := range []string{"0", "zz"} { // the valid prefix alone would open the keyring
		file := r.backup(func(m *Manifest) { m.ClusterID += suffix })
		if err := readWithoutKey(t, file); err != errForged {
			t.Errorf("with %q after the cluster id: %v, want %v", suffix, err, errForged)
		}
	}
}

func TestBackupShowsNoSecretAndNothingDestroyed(t *testing.T) {
	r := newRegion(t)
	key := r.key(1, "r1")
	wrapped := must(store.FromView(r.state, func(v *store.View) ([]*store.Version, error) { return v.Versions(key) }))[0].Wrapped
	before := r.backup()
	r.destroy(key)
	if !bytes.Contains(before, wrapped) || bytes.Contains(r.backup(), wrapped) {
		t.Error("the wrapped material is not in a backup just as long as its key lives")
	}
	if m := must(r.check(before, nil)).Manifest; bytes.Contains(m.Settings, base64.StdEncoding.AppendEncode(nil, []byte(rootSecret))) {
		t.Error("the access key is in clear")
	}
}

func TestVersionThatDoesNotOpenIsNamed(t *testing.T) {
	r := newRegion(t)
	r.key(1, "r1")
	bad := r.key(2, "another")
	if err := must(r.check(r.backup(), nil)).UnwrapError(); !isInvalidFile(err, "of key "+bad.String()+" (1 in total)") {
		t.Errorf("UnwrapError returned %v; want an invalid-file error with %q",
			err, "of key "+bad.String()+" (1 in total)")
	}
}

func TestList(t *testing.T) {
	r := newRegion(t)
	_, off, gone := r.key(1, "r1"), r.key(2, "r1"), r.key(3, "r1")
	backup := r.backup()
	r.disable(off)
	r.destroy(gone)
	list, want := r.listFile(), Changes{Destroyed: []crypto.KeyID{gone}, Disabled: []crypto.KeyID{off}, keyCountDelta: -1}
	for _, saved := range [][]byte{list, append([]byte("\ufeff"), bytes.ReplaceAll(list, []byte("\n"), []byte("\r\n"))...)} {
		if c := must(r.check(backup, saved)); !reflect.DeepEqual(c.Changes, want) || !c.Sequel.Known.Equal(r.now) {
			t.Errorf("%+v, known until %v; want Changes = %+v and Sequel.Known = %v",
				c.Changes, c.Sequel.Known, want, r.now)
		}
	}
	for at := range len(list) - 1 {
		flipped := bytes.Clone(list)
		flipped[at] ^= 1 << (at % 8)
		for _, bad := range [][]byte{list[:at], flipped} {
			if _, err := r.check(backup, bad); !isInvalidFile(err, "") {
				t.Fatalf("got the error %v for\n%s\nwant an invalid-file error", err, bad)
			}
		}
	}
	if _, err := r.check(backup, newRegion(t).listFile()); !isInvalidFile(err, "the data belongs to region r1, cluster") {
		t.Errorf("of another cluster: %v", err)
	}
	r.apply(&storepb.Command{Body: &storepb.Command_EnableKey{EnableKey: &storepb.EnableKey{KeyId: off[:]}}})
	if c := must(r.check(r.backup(), list)); c.Sequel.Index != 0 || c.Changes.Disabled != nil {
		t.Errorf("older than the backup: %+v; want c.Sequel.Index = 0 and c.Changes.Disabled = nil", c.Changes)
	}
}

func TestDiff(t *testing.T) {
	r := newRegion(t)
	gone, _, off := r.key(1, "r1"), r.key(2, "r1"), r.key(3, "r1")
	r.apply(&storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: &storepb.CreateAlias{Name: "alias/a", KeyId: gone[:]}}})
	before := r.backup()
	r.destroy(gone)
	r.disable(off)
	g, made := gone.String(), r.key(4, "r1").String()
	read := func(file []byte) *Reader { return must(NewReader(t.Context(), bytes.NewReader(file))) }
	if got := must(Diff(read(before), read(r.backup()))); !slices.Equal(got, []Difference{
		{"key", g, "Enabled", ""}, {"key", off.String(), "Enabled", "Disabled"}, {"key", made, "", "Enabled"},
		{"version", g + "/" + g, "there", ""}, {"version", made + "/" + made, "", "there"}, {"alias", "alias/a", g, ""},
	}) {
		t.Errorf("Diff returned %v; want a removed key with its version and alias, a disabled key, and a new key "+
			"with its version", got)
	}
	if got, err := Diff(read(before), read(before[:len(before)-1])); len(got) > 0 || !isInvalidFile(err, "truncated") {
		t.Errorf(`Diff returned %+v, %v; want none and an invalid-file error with "truncated"`, got, err)
	}
}

// FuzzFiles reads the same bytes as a backup and as a list.
func FuzzFiles(f *testing.F) {
	r := newRegion(f)
	r.disable(r.key(1, "r1"))
	f.Add(r.backup())
	f.Add(r.listFile())
	f.Fuzz(func(t *testing.T, file []byte) {
		_, errList := parseRevocationFile("list", file)
		for _, err := range []error{readWithoutKey(t, file), errList} {
			if err != nil && !isInvalidFile(err, "") {
				t.Errorf("the error is %v; want no error or an invalid-file error", err)
			}
		}
	})
}

// The files in testdata are never made anew: every later build has to read them.
func TestFirstFormatsStayReadable(t *testing.T) {
	file := func(name string) []byte { return must(os.ReadFile(filepath.Join("testdata", name))) }
	r := &region{TB: t, root: must(seal.OpenCopy("root.key", file("root.key")))}
	c := must(r.check(file("first.backup"), file("first.destroyed")))
	into := must(store.Open(store.Config{Path: filepath.Join(t.TempDir(), "state.db")}))
	defer into.Close()
	r.ok(errors.Join(c.UnwrapError(), c.Load(t.Context(), bytes.NewReader(file("first.backup")), into), into.Check(t.Context())))
	if c.Keys != 6 || len(c.Changes.Disabled) != 1 || len(c.Changes.Cancelled) != 1 || len(c.Sequel.Members) != 3 || c.Roster.Api == nil || c.Settings.RootSecret == nil {
		t.Errorf("got %d keys, %+v, %+v; "+
			"want Keys = 6, len(c.Changes.Disabled) = 1, len(c.Changes.Cancelled) = 1, len(c.Sequel.Members) = 3, "+
			"c.Roster.Api != nil and c.Settings.RootSecret != nil", c.Keys, c.Changes, c.Sequel)
	}
}
