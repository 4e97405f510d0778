package keys

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/testcmd"
)

// cacheFixture is an empty cache, with a store that has one key with one version.
type cacheFixture struct {
	cache   *cipherCache
	ring    *crypto.Keyring
	view    *store.View
	key     crypto.KeyID
	version crypto.VersionID
}

// specOf has the API's name of each algorithm.
var specOf = map[crypto.Algorithm]string{
	crypto.AlgorithmXAES256GCM: "Aliyun_AES_256",
	crypto.AlgorithmXSM4GCM:    "Aliyun_SM4",
	crypto.AlgorithmRSA2048:    "RSA_2048",
	crypto.AlgorithmRSA3072:    "RSA_3072",
	crypto.AlgorithmECP256:     "EC_P256",
	crypto.AlgorithmECP256K:    "EC_P256K",
	crypto.AlgorithmSM2:        "EC_SM2",
}

func newCacheFixture(t testing.TB, algorithm crypto.Algorithm) *cacheFixture {
	t.Helper()
	ring, err := crypto.GenerateKeyring()
	must.OK(t, err)
	t.Cleanup(ring.Close)
	key := crypto.NewKeyID()
	version := crypto.NewVersionID()
	material := crypto.NewMaterial(algorithm)
	if algorithm.Kind() != crypto.KindCipher {
		pair, err := crypto.GenerateKey(algorithm)
		must.OK(t, err)
		material, err = pair.Marshal()
		must.OK(t, err)
	}
	wrapped, err := ring.Wrap(crypto.MaterialBinding("r1", key, version, algorithm), material)
	must.OK(t, err)
	s, err := store.Open(store.Config{Path: filepath.Join(t.TempDir(), "state.db"), InitialMmapSize: 1 << 20})
	must.OK(t, err)
	t.Cleanup(func() { _ = s.Close() })
	id := func(first byte) []byte { return append([]byte{first}, make([]byte, 15)...) }
	var entries []store.Entry
	for i, c := range []*storepb.Command{
		testcmd.InitRegion(store.FeatureLevel),
		{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
			KeyId:     key[:],
			VersionId: version[:],
			Spec:      specOf[algorithm],
			Algorithm: uint32(algorithm),
			Wrapped:   wrapped,
			Creator:   "1",
		}}},
	} {
		c.Version = store.CommandVersion
		c.Id = id(byte(10 + i))
		c.StampUnixMs = time.Now().UnixMilli()
		c.Origin = &storepb.Origin{Node: "a"}
		data, err := proto.Marshal(c)
		must.OK(t, err)
		entries = append(entries, store.Entry{Index: uint64(i + 1), Term: 1, Data: data})
	}
	results, err := s.Apply(entries)
	must.OK(t, err)
	for _, r := range results {
		if r.Code != storepb.Code_OK {
			t.Fatalf("a command of the fixture returned %v, want OK", r)
		}
	}
	v, err := s.View()
	must.OK(t, err)
	t.Cleanup(v.Close)
	c, err := newCipherCache("r1")
	must.OK(t, err)
	t.Cleanup(c.close)
	return &cacheFixture{cache: c, ring: ring, view: v, key: key, version: version}
}

func (f *cacheFixture) cipher() (crypto.Cipher, error) {
	cached, err := f.cache.getKind(f.ring, f.view, f.key, f.version, crypto.KindCipher)
	return cached.cipher, err
}

func (f *cacheFixture) privateKey() (*crypto.PrivateKey, error) {
	cached, err := f.cache.getKind(f.ring, f.view, f.key, f.version, crypto.KindKeyPair)
	return cached.private, err
}

func (f *cacheFixture) mustCipher(t testing.TB) crypto.Cipher {
	t.Helper()
	cipher, err := f.cipher()
	if err != nil {
		t.Fatal(err)
	}
	return cipher
}

func (f *cacheFixture) wantNotCached(t *testing.T) {
	t.Helper()
	if _, ok := f.cache.cache.GetIfPresent(f.key); ok {
		t.Error("the key's material is cached again after its invalidation")
	}
}

func TestCipherIsCachedUntilItsKeyIsInvalidated(t *testing.T) {
	f := newCacheFixture(t, crypto.AlgorithmXAES256GCM)
	first := f.mustCipher(t)
	if f.mustCipher(t) != first {
		t.Error("the second call returned a new cipher, want the cached one")
	}
	f.cache.invalidate(f.view.Index(), crypto.NewKeyID())
	if f.mustCipher(t) != first {
		t.Error("invalidating another key has evicted the cipher")
	}
	f.cache.invalidate(f.view.Index(), f.key)
	if f.mustCipher(t) == first {
		t.Error("the cipher is still cached after its key was invalidated")
	}
	f.version = crypto.NewVersionID()
	if _, err := f.cipher(); !errors.Is(err, store.ErrVersionNotFound) {
		t.Errorf("an unknown version returned %v, want ErrVersionNotFound", err)
	}
}

// A reader unwraps a key's material, the key is invalidated, and only then does the reader insert the material. The
// cache must ignore that insert, because the material may be stale.
func TestInsertAfterAnInvalidationIsIgnored(t *testing.T) {
	f := newCacheFixture(t, crypto.AlgorithmXAES256GCM)
	invalidationsBefore := f.cache.invalidations.Load()
	cipher := f.mustCipher(t)
	f.cache.invalidate(f.view.Index(), f.key)
	f.cache.insert(invalidationsBefore, f.key, cachedVersion{id: f.version, cipher: cipher})
	f.wantNotCached(t)
}

// A reader's view of the store may be older than the last cache invalidation of a key. That reader still gets the key's
// cipher, but the cipher must not be cached.
func TestCipherFromAnOlderViewIsNotCached(t *testing.T) {
	f := newCacheFixture(t, crypto.AlgorithmXAES256GCM)
	f.cache.invalidate(f.view.Index()+1, f.key)
	f.mustCipher(t)
	f.wantNotCached(t)
}

// With the wrong keyring, loading a cipher fails with errMaterial. That error must not also be store.ErrCorrupt, which
// would stop the node. With a closed keyring, the error is ErrSealed.
func TestMaterialDoesNotUnwrapWithAnotherOrAClosedKeyring(t *testing.T) {
	f := newCacheFixture(t, crypto.AlgorithmXAES256GCM)
	other, err := crypto.GenerateKeyring()
	if err != nil {
		t.Fatal(err)
	}
	f.ring = other
	if _, err := f.cipher(); !errors.Is(err, errMaterial) || errors.Is(err, store.ErrCorrupt) {
		t.Errorf("with another keyring: got %v, want errMaterial and not ErrCorrupt", err)
	}
	other.Close()
	if _, err := f.cipher(); !errors.Is(err, ErrSealed) {
		t.Errorf("with a closed keyring: got %v, want ErrSealed", err)
	}
}

// The node is sealed after a request has begun, but before the key material is unwrapped. The error must be ErrSealed,
// and not errMaterial, which would report the stored material as damaged.
func TestSealedNodeDoesNotReportMaterialAsDamaged(t *testing.T) {
	f := newCacheFixture(t, crypto.AlgorithmXAES256GCM)
	sealed := new(Material) // has no keyring
	_, err := f.cache.getKind(sealed, f.view, f.key, f.version, crypto.KindCipher)
	if !errors.Is(err, ErrSealed) || errors.Is(err, errMaterial) {
		t.Errorf("got the error %v, want ErrSealed and not errMaterial", err)
	}
}

// A key version has an algorithm that this build does not know. The error must name the key, the version and the
// algorithm. It must not be store.ErrCorrupt, which would stop the node.
func TestUnknownAlgorithmIsReportedWithoutStoppingTheNode(t *testing.T) {
	f := newCacheFixture(t, crypto.AlgorithmXAES256GCM)
	unknown := &store.Version{KeyID: f.key, ID: f.version, Algorithm: 99, Wrapped: []byte("wrapped")}
	_, err := f.cache.unwrapVersion(f.ring, unknown)
	if !errors.Is(err, errAlgorithm) || errors.Is(err, store.ErrCorrupt) {
		t.Fatalf("got %v, want errAlgorithm and not ErrCorrupt", err)
	}
	for _, want := range []string{f.key.String(), f.version.String(), "algorithm 99"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %q, want it to contain %q", err, want)
		}
	}
}

// The cache treats symmetric ciphers and asymmetric key pairs alike, also when it invalidates them. Asking for a cipher
// from an asymmetric key, or the reverse, is an error.
func TestVersionsOfEveryAlgorithm(t *testing.T) {
	for _, a := range []crypto.Algorithm{
		crypto.AlgorithmXAES256GCM, crypto.AlgorithmXSM4GCM, crypto.AlgorithmRSA2048, crypto.AlgorithmRSA3072,
		crypto.AlgorithmECP256, crypto.AlgorithmECP256K, crypto.AlgorithmSM2,
	} {
		t.Run(a.String(), func(t *testing.T) {
			f := newCacheFixture(t, a)
			if a.Kind() == crypto.KindCipher {
				wantCached(t, a, f.cipher)
				if _, err := f.privateKey(); !errors.Is(err, errAlgorithm) {
					t.Errorf("asking for a key pair returned %v, want errAlgorithm", err)
				}
			} else {
				if _, err := f.cipher(); !errors.Is(err, errAlgorithm) {
					t.Errorf("asking for a cipher returned %v, want errAlgorithm", err)
				}
				wantCached(t, a, f.privateKey)
			}
			// Invalidate the key at a later log index than the view's. A further read from that view must not cache the
			// key again.
			f.cache.invalidate(f.view.Index()+1, f.key)
			if _, err := f.cache.get(f.ring, f.view, f.key, f.version); err != nil {
				t.Fatal(err)
			}
			f.wantNotCached(t)
		})
	}
}

type unwrappedKey interface {
	comparable
	Algorithm() crypto.Algorithm
}

// wantCached requires that get returns a key of the given algorithm, and the same one when it is called again.
func wantCached[K unwrappedKey](t *testing.T, algorithm crypto.Algorithm, get func() (K, error)) {
	t.Helper()
	first, err := get()
	if err != nil {
		t.Fatal(err)
	}
	if got := first.Algorithm(); got != algorithm {
		t.Fatalf("got a key of %v, want %v", got, algorithm)
	}
	if again, err := get(); err != nil || again != first {
		t.Errorf("the second call did not return the cached key; its error is %v", err)
	}
}

func TestMisplacedOrInvalidMaterialIsRejected(t *testing.T) {
	for _, a := range []crypto.Algorithm{crypto.AlgorithmXSM4GCM, crypto.AlgorithmECP256} {
		f := newCacheFixture(t, a)
		record, err := f.view.Version(f.key, f.version)
		if err != nil {
			t.Fatal(err)
		}
		misplaced := *record
		misplaced.ID = crypto.NewVersionID()
		if _, err := f.cache.unwrapVersion(f.ring, &misplaced); !errors.Is(err, errMaterial) {
			t.Errorf("%v, with the material of another version: got %v, want errMaterial", a, err)
		}

		// This material unwraps, but is not a key of the version's algorithm.
		invalid := *record
		invalid.Wrapped, err = f.ring.Wrap(crypto.MaterialBinding("r1", f.key, f.version, a), []byte("no material"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.cache.unwrapVersion(f.ring, &invalid); !errors.Is(err, errMaterial) {
			t.Errorf("%v, with invalid material: got %v, want errMaterial", a, err)
		}
	}
}

// BenchmarkCipher measures a cache hit, which is on the path of every cryptographic call.
func BenchmarkCipher(b *testing.B) {
	f := newCacheFixture(b, crypto.AlgorithmXAES256GCM)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := f.cipher(); err != nil {
			b.Fatal(err)
		}
	}
}

// interruptedRing calls a function before it unwraps.
type interruptedRing struct {
	*crypto.Keyring
	interrupt func()
}

func (r interruptedRing) Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error) {
	r.interrupt()
	return r.Keyring.Unwrap(b, wrapped)
}

func TestKeyThatIsInvalidatedWhileItIsUnwrappedIsNotCached(t *testing.T) {
	f := newCacheFixture(t, crypto.AlgorithmXAES256GCM)
	ring := interruptedRing{f.ring, func() { f.cache.invalidate(f.view.Index(), f.key) }}
	must.Get(f.cache.get(ring, f.view, f.key, f.version))
	f.wantNotCached(t)
}

// interruptedTable calls a function after it has evicted a key.
type interruptedTable struct {
	cipherTable
	interrupt func()
}

func (c interruptedTable) Invalidate(id crypto.KeyID) (*keyCiphers, bool) {
	defer c.interrupt()
	return c.cipherTable.Invalidate(id)
}

// A key has just been evicted, but its invalidation has not returned yet. Neither a reader that began before the
// invalidation, nor one with an older view, may put the key back.
func TestKeyIsNotCachedAgainDuringItsInvalidation(t *testing.T) {
	f := newCacheFixture(t, crypto.AlgorithmXAES256GCM)
	invalidationsBefore := f.cache.invalidations.Load()
	f.cache.cache = interruptedTable{f.cache.cache, func() {
		f.cache.insert(invalidationsBefore, f.key, cachedVersion{id: f.version})
		f.mustCipher(t)
	}}
	f.cache.invalidate(f.view.Index()+1, f.key)
	f.wantNotCached(t)
}

func TestCachingAVersionKeepsTheOtherVersionsOfItsKey(t *testing.T) {
	f := newCacheFixture(t, crypto.AlgorithmXAES256GCM)
	first := f.mustCipher(t)
	f.cache.insert(f.cache.invalidations.Load(), f.key, cachedVersion{id: crypto.NewVersionID()})
	if f.mustCipher(t) != first {
		t.Error("the first version is no longer cached")
	}
}

// A parsed ML-DSA key takes over 100 KB, so 10,000 of them would need a gigabyte.
func TestCacheHoldsFewerLargeKeys(t *testing.T) {
	c, err := newCipherCache("r1")
	must.OK(t, err)
	t.Cleanup(c.close)
	for range 1000 {
		c.insert(0, crypto.NewKeyID(), cachedVersion{algorithm: crypto.AlgorithmMLDSA44})
	}
	table := c.cache.(interface {
		CleanUp()
		EstimatedSize() int
	})
	table.CleanUp()
	if got := table.EstimatedSize(); got == 0 || got > 400 {
		t.Errorf("the cache holds %d keys, want 1 to 400", got)
	}
}
