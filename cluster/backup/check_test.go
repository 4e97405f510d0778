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
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// A backup file is damaged in three ways: it is truncated at each possible length, a bit is flipped in each byte in
// turn, and a byte is appended. Every damaged copy must be rejected with an error that names the kind of damage.
func TestEveryCutAndEveryFlippedBitIsFound(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	r := newRegion(t)
	r.key(1, "r1")
	whole := r.backup()
	c, err := r.check(whole, nil)
	r.ok(err)
	r.ok(c.UnwrapError())
	if c.Keys != 1 || string(c.Settings.RootSecret) != rootSecret {
		t.Fatalf("the intact backup has %d keys and the root secret %q; want 1 and %q",
			c.Keys, c.Settings.RootSecret, rootSecret)
	}
	for at := range whole {
		if _, err := r.check(whole[:at], nil); !isInvalidFile(err, "is truncated") {
			t.Fatalf(`cut at %d: %v; want an invalid-file error with "is truncated"`, at, err)
		}
		for i := range tier.Size(1, 8) {
			bit := (at + i) % 8
			whole[at] ^= 1 << bit
			err := readWithoutKey(t, whole)
			isNotBackup := at < len(magicStem) && err == errNotBackup
			if !isInvalidFile(err, "corrupt") && !isNotBackup {
				t.Fatalf("with bit %d of byte %d flipped, reading returned %v; want it to find the corruption",
					bit, at, err)
			}
			whole[at] ^= 1 << bit
		}
	}
	if _, err := r.check(append(whole, 0), nil); !isInvalidFile(err, "extra data after its end") {
		t.Errorf(`a byte more: %v; want an invalid-file error with "extra data after its end"`, err)
	}
}

// readWithoutKey reads a backup without the root key. That verifies the backup's checksums, but cannot detect a
// forgery.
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

// wantInvalidFile expects an InvalidFileError whose message is one line and contains the given words.
func wantInvalidFile(t *testing.T, err error, words string) {
	t.Helper()
	if !isInvalidFile(err, words) {
		t.Errorf("got the error %v; want an invalid-file error that contains %q", err, words)
	}
}

func TestForgedAndForeignBackupsAreRejected(t *testing.T) {
	r := newRegion(t)
	key := r.key(1, "r1")
	before := r.backup()
	r.disable(key)
	after := r.backup()

	// The forgery has the old backup's content, the new backup's keyed fingerprint, and a correct checksum.
	const trailer = crypto.FingerprintBytes + sha256.Size
	forged := slices.Concat(before[:len(before)-trailer], after[len(after)-trailer:len(after)-sha256.Size])
	sum := sha256.Sum256(forged)
	forged = append(forged, sum[:]...)
	r.ok(readWithoutKey(t, forged))
	otherRegion := newRegion(t)
	fromLaterBuild := r.backup(func(m *Manifest) {
		m.FeatureLevel = store.FeatureLevel + 1
		m.Build = "9.9"
	})

	t.Run("a forgery with correct checksums", func(t *testing.T) {
		if _, err := r.check(forged, nil); err != errForged {
			t.Errorf("got the error %v; want %v", err, errForged)
		}
	})
	t.Run("another root key", func(t *testing.T) {
		_, err := otherRegion.check(after, nil)
		wantInvalidFile(t, err, "needs the root key with id "+r.manifest().RootKeys())
	})
	t.Run("a backup from a later build", func(t *testing.T) {
		_, err := r.check(fromLaterBuild, nil)
		wantInvalidFile(t, err, "use build 9.9")
	})
	t.Run("a file that is swapped between check and load", func(t *testing.T) {
		into := must.Get(store.Open(store.Config{Path: filepath.Join(t.TempDir(), "state.db")}))
		defer into.Close()
		checked := must.Get(r.check(after, nil))
		wantInvalidFile(t, checked.Load(t.Context(), bytes.NewReader(forged), into), "changed after it was checked")
	})
}

func TestMalformedClusterIDIsRejected(t *testing.T) {
	r := newRegion(t)
	// Each suffix spoils a correct cluster id. A parser that stopped before the suffix would accept the backup.
	for _, suffix := range []string{"0", "zz"} {
		file := r.backup(func(m *Manifest) { m.ClusterID += suffix })
		if err := readWithoutKey(t, file); err != errForged {
			t.Errorf("with %q after the cluster id: %v, want %v", suffix, err, errForged)
		}
	}
}

func TestBackupContainsNoPlaintextSecretAndNoDestroyedMaterial(t *testing.T) {
	r := newRegion(t)
	key := r.key(1, "r1")
	versions := must.Get(store.FromView(r.state, func(v *store.View) ([]*store.Version, error) { return v.Versions(key) }))
	wrapped := versions[0].Wrapped
	before := r.backup()
	r.destroy(key)
	if !bytes.Contains(before, wrapped) {
		t.Error("the backup lacks the wrapped material of a live key")
	}
	if bytes.Contains(r.backup(), wrapped) {
		t.Error("the backup contains the wrapped material of a destroyed key")
	}
	manifest := must.Get(r.check(before, nil)).Manifest
	if bytes.Contains(manifest.Settings, base64.StdEncoding.AppendEncode(nil, []byte(rootSecret))) {
		t.Error("the manifest contains root's secret in plaintext")
	}
}

// One key's material is wrapped for another region, so it cannot be unwrapped in this one.
func TestCheckNamesAKeyWhoseMaterialCannotBeUnwrapped(t *testing.T) {
	r := newRegion(t)
	r.key(1, "r1")
	bad := r.key(2, "another")
	wantInvalidFile(t, must.Get(r.check(r.backup(), nil)).UnwrapError(), "of key "+bad.String()+" (1 in total)")
}

// The revocation list names the keys that were disabled or destroyed, so that restoring a backup does not revive them.
func TestCheckOfABackupWithARevocationList(t *testing.T) {
	r := newRegion(t)
	r.key(1, "r1")
	disabled := r.key(2, "r1")
	destroyed := r.key(3, "r1")
	backup := r.backup()
	r.disable(disabled)
	r.destroy(destroyed)
	list := r.listFile()
	listTime := r.now
	otherClustersList := newRegion(t).listFile()
	r.enable(disabled)
	newerBackup := r.backup()

	withBOMAndCRLF := append([]byte("\ufeff"), bytes.ReplaceAll(list, []byte("\n"), []byte("\r\n"))...)
	for name, saved := range map[string][]byte{"as written": list, "as saved on Windows": withBOMAndCRLF} {
		t.Run("a list "+name+" gives the changes since the backup", func(t *testing.T) {
			c := must.Get(r.check(backup, saved))
			want := Changes{Destroyed: []crypto.KeyID{destroyed}, Disabled: []crypto.KeyID{disabled}, keyCountDelta: -1}
			if !reflect.DeepEqual(c.Changes, want) {
				t.Errorf("the changes are %+v; want %+v", c.Changes, want)
			}
			if !c.Sequel.Known.Equal(listTime) {
				t.Errorf("revocations are known until %v; want %v", c.Sequel.Known, listTime)
			}
		})
	}
	t.Run("a truncated or corrupt list is rejected", func(t *testing.T) {
		for at := range len(list) - 1 {
			flipped := bytes.Clone(list)
			flipped[at] ^= 1 << (at % 8)
			for _, bad := range [][]byte{list[:at], flipped} {
				if _, err := r.check(backup, bad); !isInvalidFile(err, "") {
					t.Fatalf("got the error %v for\n%s\nwant an invalid-file error", err, bad)
				}
			}
		}
	})
	t.Run("another cluster's list is rejected", func(t *testing.T) {
		_, err := r.check(backup, otherClustersList)
		wantInvalidFile(t, err, "the data belongs to region r1, cluster")
	})
	t.Run("a list that is older than the backup is ignored", func(t *testing.T) {
		c := must.Get(r.check(newerBackup, list))
		if c.Sequel.Index != 0 || c.Changes.Disabled != nil {
			t.Errorf("the list counts up to index %d and disables %v; want 0 and no keys",
				c.Sequel.Index, c.Changes.Disabled)
		}
	})
}

func TestDiffOfKeysVersionsAndAliases(t *testing.T) {
	r := newRegion(t)
	destroyed := r.key(1, "r1")
	r.key(2, "r1")
	disabled := r.key(3, "r1")
	alias := &storepb.CreateAlias{Name: "alias/a", KeyId: destroyed[:]}
	r.apply(&storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: alias}})
	before := r.backup()
	r.destroy(destroyed)
	r.disable(disabled)
	created := r.key(4, "r1").String()
	read := func(file []byte) *Reader { return must.Get(NewReader(t.Context(), bytes.NewReader(file))) }

	// Each row has the kind of item, its name, its value in the older backup, and its value in the newer one.
	want := []Difference{
		{"key", destroyed.String(), "Enabled", ""},
		{"key", disabled.String(), "Enabled", "Disabled"},
		{"key", created, "", "Enabled"},
		{"version", destroyed.String() + "/" + destroyed.String(), "there", ""},
		{"version", created + "/" + created, "", "there"},
		{"alias", "alias/a", destroyed.String(), ""},
	}
	if got := must.Get(Diff(read(before), read(r.backup()))); !slices.Equal(got, want) {
		t.Errorf("Diff returned %v; want %v", got, want)
	}

	got, err := Diff(read(before), read(before[:len(before)-1]))
	wantInvalidFile(t, err, "truncated")
	if len(got) > 0 {
		t.Errorf("with a truncated backup, Diff returned %+v; want no differences", got)
	}
}

// FuzzFiles reads the same bytes as a backup and as a revocation list. Any error must be an InvalidFileError.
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

// Every build must read the first release's backup and revocation list. Never regenerate the files in testdata.
func TestFirstFormatsStayReadable(t *testing.T) {
	file := func(name string) []byte { return must.Get(os.ReadFile(filepath.Join("testdata", name))) }
	r := &region{TB: t, root: must.Get(seal.OpenCopy("root.key", file("root.key")))}
	c := must.Get(r.check(file("first.backup"), file("first.destroyed")))
	into := must.Get(store.Open(store.Config{Path: filepath.Join(t.TempDir(), "state.db")}))
	defer into.Close()
	r.ok(errors.Join(
		c.UnwrapError(),
		c.Load(t.Context(), bytes.NewReader(file("first.backup")), into),
		into.Check(t.Context()),
	))
	for name, count := range map[string]struct{ got, want int }{
		"keys":                {int(c.Keys), 6},
		"disabled keys":       {len(c.Changes.Disabled), 1},
		"cancelled deletions": {len(c.Changes.Cancelled), 1},
		"members":             {len(c.Sequel.Members), 3},
	} {
		if count.got != count.want {
			t.Errorf("got %d %s; want %d", count.got, name, count.want)
		}
	}
	if c.Roster.Api == nil {
		t.Error("the API's CA is missing")
	}
	if c.Settings.RootSecret == nil {
		t.Error("root's secret is missing")
	}
}
