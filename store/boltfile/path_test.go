package boltfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"

	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

// tree is a file whose bucket "b" has one branch page above several leaves. Its pages are a copy that a test may
// damage, whereas bbolt sees the intact file.
type tree struct {
	*Pages
	tx     *bbolt.Tx
	bucket *bbolt.Bucket
	branch page
	leaves []page
}

const treeRecords = 100

func newTree(t *testing.T) *tree {
	db := open(t, filepath.Join(memdir.New(t), "db"), false)
	t.Cleanup(func() { must.OK(t, db.Close()) })
	must.OK(t, db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket([]byte("a"))
		must.OK(t, err)
		b, err := tx.CreateBucket([]byte("b"))
		for i := 0; i < treeRecords && err == nil; i++ {
			err = b.Put(fmt.Appendf(nil, "%03d", i), make([]byte, os.Getpagesize()/32))
		}
		return err
	}))
	tx, err := db.Begin(false)
	must.OK(t, err)
	t.Cleanup(func() { must.OK(t, tx.Rollback()) })
	tr := &tree{Pages: PagesOf(tx), tx: tx, bucket: tx.Bucket([]byte("b"))}
	tr.data = bytes.Clone(tr.data)
	tr.branch, err = tr.page(uint64(tr.bucket.Root()))
	must.OK(t, err)
	for i := range tr.branch.count() {
		leaf, err := tr.page(tr.branch.child(i))
		must.OK(t, err)
		tr.leaves = append(tr.leaves, leaf)
	}
	return tr
}

func wantCorrupt(t *testing.T, check string, err error, want bool) {
	t.Helper()
	if errors.Is(err, ErrCorrupt) != want {
		t.Errorf("%s returned %v; want ErrCorrupt: %t", check, err, want)
	}
}

// One leaf at a time is damaged. The check of a key must fail exactly if bbolt could read that leaf: because it has the
// key, because a cursor reaches it in one step, or because a deletion may merge it with the key's leaf.
func TestCheckOfAKeyFindsDamageWithinItsReach(t *testing.T) {
	for name, offset := range map[string]func(page) uint64{
		"page id": func(page) uint64 { return 0 },
		"first key": func(leaf page) uint64 {
			_, value, _ := leaf.span(0)
			return value - 1
		},
	} {
		tr := newTree(t)
		for damaged, damagedLeaf := range tr.leaves {
			damagedLeaf[offset(damagedLeaf)] ^= 0x20
			for i, leaf := range tr.leaves {
				for k := range leaf.count() {
					if i == damaged && k == 0 { // the damaged key may lead elsewhere
						continue
					}
					subject := fmt.Sprintf("wrong %s in leaf %d: the check of key %d of leaf %d", name, damaged, k, i)
					isOneStepAway := i == damaged+1 && k == 0 || i == damaged-1 && k == leaf.count()-1
					_, err := tr.CheckPath(tr.bucket, leaf.key(k), false)
					wantCorrupt(t, subject, err, i == damaged || isOneStepAway)
					_, err = tr.CheckPath(tr.bucket, leaf.key(k), true)
					wantCorrupt(t, subject+" with siblings", err, i >= damaged-1 && i <= damaged+1)
				}
			}
			wantCorrupt(t, "CheckLast", tr.CheckLast(tr.bucket), damaged == len(tr.leaves)-1)
			damagedLeaf[offset(damagedLeaf)] ^= 0x20
		}
	}
}

// A key in the middle of a leaf is out of order. That matters only to a write that would split the leaf.
func TestMisplacedKeyIsFoundOnlyBeforeASplit(t *testing.T) {
	tr := newTree(t)
	leaf := tr.leaves[1]
	leaf.key(2)[0] = '9'
	wantCorrupt(t, "the check before a split", tr.CheckOrder(tr.bucket, leaf.key(1), false, tr.pageSize), true)
	wantCorrupt(t, "the check before a small write", tr.CheckOrder(tr.bucket, leaf.key(1), false, 1), false)
	_, err := tr.CheckPath(tr.bucket, leaf.key(1), false)
	wantCorrupt(t, "the check before a read", err, false)
}

// The last key of a branch page is out of order. CheckWholeBranches must find that on the path to any key, each time.
func TestMisplacedKeyInABranchIsFoundByEveryCheck(t *testing.T) {
	tr := newTree(t)
	tr.branch.key(tr.branch.count() - 1)[0] = 0
	tr.CheckWholeBranches()
	for range 2 {
		_, err := tr.CheckPath(tr.bucket, tr.leaves[0].key(1), false)
		wantCorrupt(t, "CheckPath", err, true)
	}
}

// The free list also names a leaf that is in use, which the next write would overwrite.
func TestPageThatIsBothUsedAndFreeIsFound(t *testing.T) {
	tr := newTree(t)
	wantCorrupt(t, "the check of the intact file", tr.CheckBranches(), false)
	free, err := tr.freelistPage()
	must.OK(t, err)
	binary.NativeEndian.PutUint64(free[headerBytes:], tr.branch.child(2))
	wantCorrupt(t, "CheckBranches", tr.CheckBranches(), true)
}

func TestWalkOfOneBucketInACopyVisitsOnlyItsRecords(t *testing.T) {
	var file bytes.Buffer
	_, err := newTree(t).tx.WriteTo(&file)
	must.OK(t, err)
	pages, err := ReadPages(io.NewSectionReader(bytes.NewReader(file.Bytes()), 0, int64(file.Len())))
	must.OK(t, err)
	var got []string
	must.OK(t, pages.WalkBucket("b", func(bucket, key, _ []byte) error {
		got = append(got, fmt.Sprintf("%s/%s", bucket, key))
		return nil
	}))
	want := []string{"b/"}
	for i := range treeRecords {
		want = append(want, fmt.Sprintf("b/%03d", i))
	}
	if !slices.Equal(got, want) {
		t.Errorf("visited %q, want %q", got, want)
	}
}
