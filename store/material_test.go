package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/storepb"
)

func TestDeleteKeyMaterial(t *testing.T) {
	r := newRegion(t)
	for n := 1; n <= 3; n++ {
		r.imported(n, n)
		r.reimport(n, n, func(c *storepb.ImportKeyMaterial) { c.ExpiresMs = r.timestamp + 30*dayMs })
	}
	r.mustApply(importKey(4))
	r.mustApply(createKey(5))
	r.mustApply(&storepb.DisableKey{KeyId: idOf(2)})
	r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(3), Days: 7})
	deletion := r.key(id(3)).DeleteAt
	for n, state := range map[int]KeyState{1: PendingImport, 2: PendingImport, 3: PendingDeletion, 4: PendingImport} {
		for range 2 { // the second time there is nothing to do
			result := r.mustApply(&storepb.DeleteKeyMaterial{KeyId: idOf(n)})
			k, ok := KeyOf(result)
			if !ok || k.State != state || !k.PrimaryVersion.IsZero() || k.Versions != 0 || !k.MaterialExpires.IsZero() {
				t.Errorf("key %d: KeyOf returned %+v; "+
					"want ok = true, State = %v, a zero PrimaryVersion, Versions = 0 and a zero MaterialExpires",
					n, k, state)
			}
		}
	}
	if k := r.key(id(3)); !k.DeleteAt.Equal(deletion) || k.StateChangedBy == "" {
		t.Errorf(`pending deletion: %+v; want DeleteAt = %v and StateChangedBy != ""`, k, deletion)
	}
	r.mustReject(storepb.Code_UNSUPPORTED_ORIGIN, &storepb.DeleteKeyMaterial{KeyId: idOf(5)})
	r.mustReject(storepb.Code_KEY_NOT_FOUND, &storepb.DeleteKeyMaterial{KeyId: idOf(9)})
	r.read(func(v *View) {
		if ids, err := v.DueExpiries(time.UnixMilli(maxTimestampMs), 10); err != nil || len(ids) != 0 {
			t.Errorf("due: %v, %v; want none and no error", ids, err)
		}
	})
	r.check()
	r.mustApply(&storepb.CancelKeyDeletion{KeyId: idOf(3)})
	if k := r.key(id(3)); k.State != PendingImport {
		t.Errorf("deletion cancelled without material: %s; want PendingImport", k.State)
	}
	for n := 1; n <= 3; n++ {
		r.reimport(n, n, nil)
		if k := r.key(id(n)); k.State != Enabled {
			t.Errorf("key %d is %s; want Enabled", n, k.State)
		}
	}
	r.check()
}

func TestExpireKeyMaterial(t *testing.T) {
	r := newRegion(t)
	for n := 1; n <= 5; n++ {
		r.imported(n, n)
		if n < 5 { // that of 5 stays for ever
			r.reimport(n, n, func(c *storepb.ImportKeyMaterial) { c.ExpiresMs = baseTimestamp + int64(n)*dayMs })
		}
	}
	r.mustApply(&storepb.DisableKey{KeyId: idOf(2)})
	r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(3), Days: 30})
	due := func(atMs int64, limit int) string {
		t.Helper()
		var out []int
		r.read(func(v *View) {
			ids, err := v.DueExpiries(time.UnixMilli(baseTimestamp+atMs), limit)
			if err != nil {
				t.Fatal(err)
			}
			for _, k := range ids {
				out = append(out, int(k[15]))
			}
		})
		return fmt.Sprint(out)
	}
	for _, c := range []struct {
		at    int64
		limit int
		want  string
	}{{dayMs - 1, 9, "[]"}, {dayMs, 9, "[1]"}, {3 * dayMs, 9, "[1 2 3]"}, {3 * dayMs, 2, "[1 2]"}, {3 * dayMs, 0, "[]"}, {999 * dayMs, 9, "[1 2 3 4]"}} {
		if got := due(c.at, c.limit); got != c.want {
			t.Errorf("at %d ms, at most %d: %s; want %s", c.at, c.limit, got, c.want)
		}
	}
	all := &storepb.ExpireKeyMaterial{KeyIds: [][]byte{idOf(1), idOf(2), idOf(3), idOf(4), idOf(5), idOf(9)}}
	r.timestamp = baseTimestamp + dayMs - 1
	if result := r.mustReject(storepb.Code_NOT_DUE, all); len(result.NotDue) != 5 || len(result.Expired) != 0 {
		t.Errorf("not due %x, expired %x", result.NotDue, result.Expired)
	}
	r.timestamp = baseTimestamp + 3*dayMs
	result := r.mustApply(all)
	if fmt.Sprintf("%x", result.Expired) != fmt.Sprintf("%x", all.KeyIds[:3]) || fmt.Sprintf("%x", result.NotDue) != fmt.Sprintf("%x", all.KeyIds[3:5]) {
		t.Errorf("expired %x, not due %x", result.Expired, result.NotDue)
	}
	for n, state := range map[int]KeyState{1: PendingImport, 2: PendingImport, 3: PendingDeletion, 4: Enabled, 5: Enabled} {
		if k := r.key(id(n)); k.State != state || (n <= 3) != k.PrimaryVersion.IsZero() {
			t.Errorf("key %d is %+v; want the state %v, and no primary version exactly for the keys up to 3",
				n, k, state)
		}
	}
	r.read(func(v *View) {
		if _, err := v.Version(id(1), version(1)); !errors.Is(err, ErrVersionNotFound) {
			t.Errorf("expired material: %v; want ErrVersionNotFound", err)
		}
	})
	if result := r.mustReject(storepb.Code_NOT_DUE, all); len(result.NotDue) != 5 {
		t.Errorf("again: not due %x", result.NotDue)
	}
	r.check()
	r.reimport(1, 1, nil)
	r.check()
}

// Material that has expired counts for nothing, also before it is taken out.
func TestExpiredMaterialDoesNotCount(t *testing.T) {
	r := newRegion(t)
	for n := 1; n <= 3; n++ {
		r.imported(n, n)
		r.reimport(n, n, func(c *storepb.ImportKeyMaterial) { c.ExpiresMs = baseTimestamp + dayMs })
	}
	r.mustApply(&storepb.DisableKey{KeyId: idOf(2)})
	r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(3), Days: 7})
	r.timestamp = baseTimestamp + dayMs - 1
	r.mustApply(&storepb.EnableKey{KeyId: idOf(1)})
	r.timestamp++
	for n, state := range map[int]storepb.KeyState{1: storepb.KeyState_PENDING_IMPORT, 2: storepb.KeyState_PENDING_IMPORT, 3: storepb.KeyState_PENDING_DELETION} {
		for _, body := range []any{
			&storepb.EnableKey{KeyId: idOf(n)}, &storepb.DisableKey{KeyId: idOf(n)}, rotateKey(n, n, 100),
			&storepb.UpdateRotationPolicy{KeyId: idOf(n), IntervalMs: 7 * dayMs},
		} {
			if result := r.mustReject(storepb.Code_KEY_STATE, body); result.State != state {
				t.Errorf("key %d, %T: refused for %s; want %s", n, body, result.State, state)
			}
		}
		if k := r.key(id(n)); k.StateAt(time.UnixMilli(r.timestamp)) != KeyState(state) || k.StateAt(time.UnixMilli(r.timestamp-1)) != k.State {
			t.Errorf("key() returned %+v; want k.StateAt(time.UnixMilli(r.timestamp)) = KeyState(state) and "+
				"k.StateAt(time.UnixMilli(r.timestamp-1)) = %v", k, k.State)
		}
	}
	for n := 1; n <= 2; n++ { // as if it had been taken out
		r.reimport(n, n, nil)
		if k := r.key(id(n)); k.State != Enabled || !k.MaterialExpires.IsZero() {
			t.Errorf("key() returned %+v; want State = Enabled and a zero MaterialExpires", k)
		}
	}
	r.check()
}

// A key that is destroyed takes a version in waiting, an expiry and what was
// known of an import with it. Its tombstones are those of all that it ever had.
func TestDestroyedKeyLeavesNothing(t *testing.T) {
	r := newRegion(t)
	r.mustApply(createKey(1))
	r.mustApply(rotateKey(1, 1, 100)) // and no switch
	for n := 2; n <= 3; n++ {
		r.imported(n, n)
		r.reimport(n, n, func(c *storepb.ImportKeyMaterial) { c.ExpiresMs = baseTimestamp + 365*dayMs })
	}
	r.mustApply(&storepb.DeleteKeyMaterial{KeyId: idOf(3)})
	var all [][]byte
	for n := 1; n <= 3; n++ {
		r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(n), Days: 7})
		all = append(all, idOf(n))
	}
	r.timestamp += 7 * dayMs
	if result := r.mustApply(&storepb.DestroyKeys{KeyIds: all}); len(result.Destroyed) != 3 {
		t.Fatalf("destroyed %x; want length 3", result.Destroyed)
	}
	r.read(func(v *View) {
		for _, name := range []versionRef{{id(1), version(1)}, {id(1), version(100)}, {id(2), version(2)}, {id(3), version(3)}} {
			if there, err := v.hasTombstone(name.key, name.version); err != nil || !there {
				t.Errorf("tombstone of %v: %v, %v; want true and no error", name, there, err)
			}
		}
		forEver := time.UnixMilli(maxTimestampMs)
		switches, err := v.DueSwitches(forEver, 9)
		expiries, err2 := v.DueExpiries(forEver, 9)
		if err != nil || err2 != nil || len(switches)+len(expiries) != 0 {
			t.Errorf("due: %v, %v; %v, %v; want len(switches)+len(expiries) = 0 and no error",
				switches, err, expiries, err2)
		}
		if v.state.Versions != 0 || v.state.Keys != 0 {
			t.Errorf("got %d keys, %d versions; want state.Versions = 0 and state.Keys = 0",
				v.state.Keys, v.state.Versions)
		}
	})
	r.check()
}

const tokenMs = dayMs

// tokenHash builds hashes that are easy to tell apart.
func tokenHash(token int) [16]byte {
	hash := [16]byte{0: 0x70}
	binary.BigEndian.PutUint64(hash[8:], uint64(token))
	return hash
}

func hashOf(token int) []byte { h := tokenHash(token); return h[:] }

// createToken makes a token for a key.
func createToken(key, token int) *storepb.CreateImportToken {
	return &storepb.CreateImportToken{
		KeyId: idOf(key), TokenHash: hashOf(token), Wrapped: material(token), Scheme: "RSAES_OAEP_SHA_256", TtlMs: tokenMs,
	}
}

// importMaterial brings a key its material: version and fingerprint are numbered
// like the key.
func importMaterial(key, token int) *storepb.ImportKeyMaterial {
	return &storepb.ImportKeyMaterial{
		KeyId: idOf(key), TokenHash: hashOf(token), VersionId: versionOf(key), Algorithm: uint32(crypto.AlgorithmXAES256GCM),
		Wrapped: material(key), Fingerprint: fingerprint(key),
	}
}

func fingerprint(n int) []byte { return material(n)[:37] }

// imported makes a key with imported material, by a token.
func (r *testRegion) imported(key, token int) {
	r.t.Helper()
	r.mustApply(importKey(key))
	r.mustApply(createToken(key, token))
	r.mustApply(importMaterial(key, token))
}

// reimport brings a key the same material again.
func (r *testRegion) reimport(key, token int, change func(*storepb.ImportKeyMaterial)) {
	r.t.Helper()
	r.mustApply(createToken(key, token))
	c := importMaterial(key, token)
	if change != nil {
		change(c)
	}
	r.mustApply(c)
}

func TestImportKeyMaterial(t *testing.T) {
	r := newRegion(t)
	r.mustApply(importKey(1))
	r.timestamp += 1000
	result := r.mustApply(createToken(1, 5))
	if want := r.timestamp + tokenMs; result.ExpiresMs != want {
		t.Errorf("the token expires at %d; want %d", result.ExpiresMs, want)
	}
	r.read(func(v *View) {
		token, err := v.ImportToken(tokenHash(5))
		want := &ImportToken{KeyID: id(1), Wrapped: material(5), Scheme: "RSAES_OAEP_SHA_256", Expires: time.UnixMilli(r.timestamp + tokenMs).UTC()}
		if err != nil || !reflect.DeepEqual(token, want) {
			t.Errorf("token: %+v, %v; want %+v", token, err, want)
		}
	})
	r.timestamp += 1000
	created := time.UnixMilli(r.timestamp).UTC()
	c := importMaterial(1, 5)
	c.ExpiresMs = r.timestamp + 1
	result = r.mustApply(c)
	fromResult, _ := KeyOf(result)
	for where, k := range map[string]*Key{"result": fromResult, "view": r.key(id(1))} {
		if k.State != Enabled || k.PrimaryVersion != version(1) || k.Versions != 1 || k.ImportVersion != version(1) ||
			!reflect.DeepEqual(k.ImportFingerprint, fingerprint(1)) || !k.MaterialExpires.Equal(created.Add(time.Millisecond)) {
			t.Errorf("%s: k = %+v; want State = Enabled, PrimaryVersion = %v, Versions = 1, ImportVersion = %v, "+
				"ImportFingerprint = fingerprint(1) and MaterialExpires = %v",
				where, k, version(1), version(1), created.Add(time.Millisecond))
		}
	}
	if string(result.VersionId) != string(versionOf(1)) {
		t.Errorf("the result names version %x; want %q", result.VersionId, string(versionOf(1)))
	}
	r.read(func(v *View) {
		ver, err := v.Version(id(1), version(1))
		if err != nil || string(ver.Wrapped) != string(material(1)) || !ver.Created.Equal(created) {
			t.Errorf("version: %+v, %v; want Wrapped = string(material(1)), Created = %v and no error",
				ver, err, created)
		}
		if _, err := v.ImportToken(tokenHash(5)); !errors.Is(err, ErrTokenNotFound) {
			t.Errorf("the token that was used: %v; want ErrTokenNotFound", err)
		}
	})
	r.mustReject(storepb.Code_TOKEN_UNKNOWN, importMaterial(1, 5))
	r.check()
	r.reopen()
	r.check()
}

// The same material only, for ever, as the same version.
func TestDeletedMaterialComesBack(t *testing.T) {
	r := newRegion(t)
	r.imported(1, 1)
	created := r.key(id(1)).StateChanged
	r.timestamp += dayMs
	r.mustApply(&storepb.DeleteKeyMaterial{KeyId: idOf(1)})
	r.read(func(v *View) {
		if _, err := v.Version(id(1), version(1)); !errors.Is(err, ErrVersionNotFound) {
			t.Errorf("deleted material: %v; want ErrVersionNotFound", err)
		}
		if versions, err := v.Versions(id(1)); err != nil || len(versions) != 0 {
			t.Errorf("versions: %v, %v; want none and no error", versions, err)
		}
	})
	k := r.key(id(1))
	if k.State != PendingImport || !k.PrimaryVersion.IsZero() || k.Versions != 0 || k.ImportVersion != version(1) || len(k.ImportFingerprint) == 0 {
		t.Errorf("deleted: %+v; want State = PendingImport, a zero PrimaryVersion, Versions = 0, ImportVersion = %v "+
			"and ImportFingerprint not to be empty", k, version(1))
	}
	r.check()

	r.mustApply(createToken(1, 2))
	other := importMaterial(1, 2)
	other.Fingerprint = fingerprint(9)
	r.mustReject(storepb.Code_MATERIAL_DIFFERS, other)
	other = importMaterial(1, 2)
	other.VersionId = versionOf(9) // whoever made this did not know that there was an import
	r.mustReject(storepb.Code_PRIMARY_CHANGED, other)
	r.timestamp += dayMs - 1
	r.mustApply(importMaterial(1, 2)) // the token is good still
	if k := r.key(id(1)); k.State != Enabled || k.PrimaryVersion != version(1) || k.Versions != 1 {
		t.Errorf("imported again: %+v; want State = Enabled, PrimaryVersion = %v and Versions = 1", k, version(1))
	}
	r.read(func(v *View) {
		if ver, err := v.Version(id(1), version(1)); err != nil || !ver.Created.Equal(created) {
			t.Errorf("version: %+v, %v; want it of %s", ver, err, created)
		}
	})
	r.check()
}

// Material that is there can be imported again, for another expiry.
func TestImportSetsTheExpiryAnew(t *testing.T) {
	r := newRegion(t)
	r.imported(1, 1)
	expires := func(ms int64) {
		t.Helper()
		r.reimport(1, 2, func(c *storepb.ImportKeyMaterial) { c.ExpiresMs = ms })
		k := r.key(id(1))
		if k.Versions != 1 || k.PrimaryVersion != version(1) || (ms == 0) != k.MaterialExpires.IsZero() {
			t.Errorf("the key is %+v; want version 1 as its only version, and an expiry unless %d is 0", k, ms)
		}
		r.read(func(v *View) {
			due, err := v.DueExpiries(time.UnixMilli(maxTimestampMs), 10)
			if want := ms != 0; err != nil || (len(due) == 1) != want {
				t.Errorf("the due keys are %v, %v; want due = %t and no error", due, err, want)
			}
		})
		r.check()
	}
	expires(r.timestamp + 10*dayMs)
	expires(r.timestamp + 5*dayMs)
	expires(maxTimestampMs)
	expires(0)
	r.mustApply(&storepb.DisableKey{KeyId: idOf(1)})
	expires(r.timestamp + 1)
	if k := r.key(id(1)); k.State != Disabled {
		t.Errorf("an import made a disabled key %s; want Disabled", k.State)
	}
}

// What is wrong first is said first.
func TestImportIsRefused(t *testing.T) {
	r := newRegion(t)
	r.imported(1, 1)
	r.mustApply(importKey(2))
	r.mustApply(createToken(2, 2))
	r.mustApply(createKey(3))
	r.imported(4, 3)
	r.mustApply(createToken(4, 4))
	r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(4), Days: 30})
	r.mustApply(createToken(1, 5))
	r.mustApply(importKey(6))
	for _, tt := range []struct {
		name string
		code storepb.Code
		key  int
		with int // token
		more func(*storepb.ImportKeyMaterial)
	}{
		{"no such key", storepb.Code_KEY_NOT_FOUND, 9, 2, nil},
		{"a key with material of its own", storepb.Code_UNSUPPORTED_ORIGIN, 3, 2, nil},
		{"a key that is to be deleted", storepb.Code_KEY_STATE, 4, 4, nil},
		{"the same, and the token unknown", storepb.Code_KEY_STATE, 4, 99, nil},
		{"expired material", storepb.Code_IN_PAST, 2, 2, func(c *storepb.ImportKeyMaterial) { c.ExpiresMs = r.timestamp }},
		{"no such token", storepb.Code_TOKEN_UNKNOWN, 2, 99, nil},
		{"another key's token", storepb.Code_TOKEN_UNKNOWN, 6, 2, nil},
		{"a used token", storepb.Code_TOKEN_UNKNOWN, 1, 1, nil},
		{"another key's token, other material", storepb.Code_TOKEN_UNKNOWN, 1, 2, func(c *storepb.ImportKeyMaterial) { c.Fingerprint = fingerprint(8) }},
		{"other material", storepb.Code_MATERIAL_DIFFERS, 1, 5, func(c *storepb.ImportKeyMaterial) { c.Fingerprint = fingerprint(8) }},
		{"another version", storepb.Code_PRIMARY_CHANGED, 1, 5, func(c *storepb.ImportKeyMaterial) { c.VersionId = versionOf(8) }},
		{"another algorithm", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.Algorithm = uint32(crypto.AlgorithmXSM4GCM) }},
		{"no algorithm", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.Algorithm = 0 }},
		{"an algorithm too large", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.Algorithm = 256 }},
		{"a short token hash", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.TokenHash = c.TokenHash[:15] }},
		{"half a version id", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.VersionId = c.VersionId[:8] }},
		{"a version id of zeros", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.VersionId = make([]byte, 16) }},
		{"no material", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.Wrapped = nil }},
		{"no fingerprint", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.Fingerprint = nil }},
		{"an expiry before time began", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.ExpiresMs = -1 }},
		{"an expiry after its end", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.ExpiresMs = maxTimestampMs + 1 }},
		{"no key id", storepb.Code_INVALID, 2, 2, func(c *storepb.ImportKeyMaterial) { c.KeyId = nil }},
	} {
		c := importMaterial(tt.key, tt.with)
		if tt.more != nil {
			tt.more(c)
		}
		if result := r.applyBody(c); result.Code != tt.code {
			t.Errorf("%s: %s %s; want %s", tt.name, result.Code, result.What, tt.code)
		}
	}
	if k := r.key(id(2)); k.State != PendingImport || !k.ImportVersion.IsZero() {
		t.Errorf("a refused import changed the key: %+v; want State = PendingImport and a zero ImportVersion", k)
	}
	r.check()
	r.mustApply(importMaterial(2, 2)) // no refusal used the tokens up
	r.mustApply(importMaterial(1, 5))
	r.mustApply(&storepb.CancelKeyDeletion{KeyId: idOf(4)})
	r.mustApply(importMaterial(4, 4))
	r.check()
}

// An import that comes again has the answer of the first time, though its token
// is used up.
func TestImportIsAppliedOnce(t *testing.T) {
	r := newRegion(t)
	r.mustApply(importKey(1))
	r.mustApply(createToken(1, 1))
	c := r.command(importMaterial(1, 1))
	first, again := r.apply(c), r.apply(c)
	if first.Code != storepb.Code_OK || !proto.Equal(first, again) {
		t.Errorf("%v, then %v", first, again)
	}
	r.check()
}
