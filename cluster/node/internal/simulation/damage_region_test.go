package simulation

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"meridian/cluster/base/disk"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/internal/snapshot"
	"meridian/cluster/node/raftlog"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// shortDay replaces the daily interval of snapshots and of integrity checks.
const shortDay = 4 * time.Second

// agedRegion is a region that has run for a while: it has every kind of record, and compacted logs. It has no backups.
type agedRegion struct {
	*region
	day      time.Duration
	blobs    [][]byte
	rebuilds int
}

func simulateAged(t *testing.T, nodes int, schedule func(*agedRegion)) {
	simulate(t, byInit, func(plain *region) {
		r := &agedRegion{region: plain, day: shortDay}
		first := r.nodes[0]
		r.destroyKey(first)
		if nodes == 3 {
			r.grownToThree()
		}
		for i := range 12 {
			r.addKey(first, fmt.Sprint("alias/", i))
		}
		for _, n := range r.nodes {
			n.configure = func(c *node.Config) {
				c.Timing.SnapshotMaxAge = r.day
				c.Timing.TrailingLogs = 4
			}
		}
		r.restart(r.nodes...)
		r.nextDay()
		schedule(r)
	})
}

func (r *agedRegion) propose(n *simNode, c *storepb.Command) {
	r.Helper()
	r.must(clustertest.ProposeWithRetry(r.Context(), n.open.Load(), c))
}

// destroyKey creates a key, deletes it and purges it, so that the state has a tombstone. The node is stopped while the
// clock passes the two waiting periods, before the deletion and before the purge.
func (r *agedRegion) destroyKey(n *simNode) {
	key, err := clustertest.CreateKey(r.Context(), n.open.Load(), regionName)
	r.must(err)
	r.propose(n, &storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{
		ScheduleKeyDeletion: &storepb.ScheduleKeyDeletion{KeyId: key[:], Days: 7},
	}})
	for _, c := range []*storepb.Command{
		{Body: &storepb.Command_DestroyKeys{DestroyKeys: &storepb.DestroyKeys{KeyIds: [][]byte{key[:]}}}},
		{Body: &storepb.Command_PurgeKeys{PurgeKeys: &storepb.PurgeKeys{KeyIds: [][]byte{key[:]}}}},
	} {
		r.kill(n)
		time.Sleep(8 * 24 * time.Hour)
		r.start(n)
		r.awaitService(n)
		r.propose(n, c)
	}
}

// addKey creates a key with tags, a policy, an alias and a ciphertext. It also creates an import token.
func (r *agedRegion) addKey(n *simNode, alias string) {
	open := n.open.Load()
	key, err := clustertest.CreateKeyWith(r.Context(), open, regionName, &storepb.CreateKey{
		Algorithm:          uint32(crypto.AlgorithmXAES256GCM),
		RotationIntervalMs: (30 * 24 * time.Hour).Milliseconds(),
		Tags:               []*storepb.Tag{{Key: "team", Value: "payments"}},
		Policy:             "{}",
	})
	r.must(err)
	r.propose(n, &storepb.Command{
		Nonce: &storepb.Nonce{AccessKeyId: "root", Nonce: rand.Text(), ExpiresUnixMs: time.Now().Add(10 * time.Minute).UnixMilli()},
		Body:  &storepb.Command_CreateAlias{CreateAlias: &storepb.CreateAlias{Name: alias, KeyId: key[:]}},
	})
	external := crypto.NewKeyID()
	r.propose(n, &storepb.Command{Body: &storepb.Command_CreateKey{
		CreateKey: &storepb.CreateKey{KeyId: external[:], Origin: "EXTERNAL", Creator: clustertest.Account},
	}})
	r.must(open.Read(r.Context(), func(v *store.View) error {
		k, cipher := r.cipher(n, v, key)
		header := crypto.Header{Algorithm: cipher.Algorithm(), Region: regionName, KeyID: key, VersionID: k.PrimaryVersion}
		blob, err := crypto.SealBlob(nil, cipher, header, crypto.Context{}, []byte("secret"))
		r.blobs = append(r.blobs, blob)
		return err
	}))
	binding := crypto.MaterialBinding(regionName, external, crypto.NewVersionID(), crypto.AlgorithmXAES256GCM)
	wrapped, err := clustertest.NewVersion(open, binding)
	r.must(err)
	r.propose(n, &storepb.Command{Body: &storepb.Command_CreateImportToken{CreateImportToken: &storepb.CreateImportToken{
		KeyId: external[:], TokenHash: key[:], Wrapped: wrapped,
		Scheme: string(crypto.RSAESOAEPSHA256), TtlMs: time.Hour.Milliseconds(),
	}}})
}

func (r *agedRegion) cipher(n *simNode, v *store.View, key crypto.KeyID) (*store.Key, crypto.Cipher) {
	k, err := v.Key(key)
	r.must(err)
	cipher, err := n.open.Load().Cipher(v, k, k.PrimaryVersion)
	r.must(err)
	return k, cipher
}

// checkDecrypts checks that each node serves, and decrypts every ciphertext.
func (r *agedRegion) checkDecrypts(nodes ...*simNode) {
	r.Helper()
	r.awaitService(nodes...)
	for _, n := range nodes {
		for _, data := range r.blobs {
			blob, err := crypto.ParseBlob(data)
			r.must(err)
			r.must(n.open.Load().Read(r.Context(), func(v *store.View) error {
				_, cipher := r.cipher(n, v, blob.KeyID)
				_, err := blob.Open(nil, cipher, crypto.Context{})
				return err
			}))
		}
	}
}

// supervise waits until all nodes serve and the given condition is true. Meanwhile it restarts any node that exits with
// a corrupt state, and counts those restarts in r.rebuilds.
func (r *agedRegion) supervise(what string, holds func() bool) {
	r.Helper()
	r.await(what, func() bool {
		for _, n := range r.nodes {
			if errors.Is(n.exitError(), store.ErrCorrupt) {
				r.rebuilds++
				r.restart(n)
			} else {
				r.must(n.exitError())
			}
		}
		return !slices.ContainsFunc(r.nodes, func(n *simNode) bool { return !n.serves() }) && holds()
	})
}

// nextDay creates a key, and waits until each node's daily snapshot includes that write.
func (r *agedRegion) nextDay() {
	r.Helper()
	r.supervise("a write", func() bool { return r.tryWrite(r.nodes[0], time.Second) == nil })
	written := r.nodes[0].status().Applied
	for _, n := range r.nodes {
		r.supervise("a snapshot", func() bool {
			_, index := r.newestSnapshot(n)
			return index >= written
		})
	}
}

func (r *agedRegion) newestSnapshot(n *simNode) (dir string, index uint64) {
	files, err := raft.NewFileSnapshotStoreWithLogger(n.dir, 1, hclog.NewNullLogger())
	r.must(err)
	list, err := files.List()
	r.must(err)
	if len(list) == 0 {
		return "", 0
	}
	return filepath.Join(n.dir, "snapshots", list[0].ID), list[0].Index
}

// records returns the bytes of a node's records, by bucket.
func (r *agedRegion) records(n *simNode) map[string][][]byte {
	synctest.Wait()
	path := r.file("copy.db")
	r.must(os.WriteFile(path, r.readStart(filepath.Join(n.dir, "state.db")), 0o600))
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
	r.must(err)
	defer db.Close()
	all := map[string][][]byte{}
	r.must(db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(key, value []byte) error {
				all[string(name)] = append(all[string(name)], slices.Concat(key, value))
				return nil
			})
		})
	}))
	return all
}

// readStart reads the first 4 MiB of a file. That skips most of the empty space that bbolt has preallocated.
func (r *agedRegion) readStart(path string) []byte {
	file, err := os.Open(path)
	r.must(err)
	defer file.Close()
	content := make([]byte, 4<<20)
	size, err := file.Read(content)
	r.must(err)
	return content[:size]
}

// flipRecord flips one bit of one record in a bucket.
func (r *agedRegion) flipRecord(n *simNode, bucket string, seed uint64) {
	records := r.records(n)[bucket]
	if len(records) == 0 {
		r.Fatalf("bucket %s is empty", bucket)
	}
	random := mathrand.New(mathrand.NewPCG(seed, 0))
	record := records[random.IntN(len(records))]
	r.flip(filepath.Join(n.dir, "state.db"), record, random.IntN(8*len(record)))
}

// flip flips the given bit in each occurrence of the given bytes in a file. It changes all occurrences, because it
// cannot tell the live record from old copies in bbolt's free pages.
func (r *agedRegion) flip(path string, text []byte, bit int) {
	content := r.readStart(path)
	if !bytes.Contains(content, text) {
		r.Fatalf("%s lacks %q", path, text)
	}
	changed := bytes.Clone(text)
	changed[bit/8] ^= 1 << (bit % 8)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	r.must(err)
	_, err = file.Write(bytes.ReplaceAll(content, text, changed))
	r.must(errors.Join(err, file.Close()))
}

// damageStateAndSnapshots kills a node, and flips a bit in one of its alias records. It then replaces the node's
// snapshots with a single snapshot of that corrupt state, as version 0.6.0 could have taken. The returned function
// repairs the state file, but not the snapshot.
func (r *agedRegion) damageStateAndSnapshots(n *simNode) (undo func()) {
	r.kill(n)
	path := filepath.Join(n.dir, "state.db")
	record := r.records(n)["aliases"][0]
	last := len(record) - 1
	r.flip(path, record, 8*last)
	record[last] ^= 1
	state, err := store.Open(store.Config{Path: path})
	r.must(err)
	defer state.Close()
	r.must(os.RemoveAll(filepath.Join(n.dir, "snapshots")))
	snapshots, err := raftlog.OpenSnapshots(n.dir, disk.Limits{Free: disk.FreeBytes}, hclog.NewNullLogger())
	r.must(err)
	r.must(snapshot.Create(r.Context(), state, snapshots, snapshot.Options{
		Idle:     func() bool { return true },
		OnDamage: func(error) error { return nil },
	}))
	return func() { r.flip(path, record, 8*last) }
}

// checkJoin joins a new node, and checks that all nodes decrypt every ciphertext.
func (r *agedRegion) checkJoin() {
	r.joinAndStart(r.newHost("new"), r.token(r.nodes[0]))
	r.checkDecrypts(r.nodes...)
}
