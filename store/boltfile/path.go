package boltfile

import (
	"bytes"
	"sort"

	"go.etcd.io/bbolt"
)

// maxDepth is far more than the depth of any tree, because a branch page has at least two children.
const maxDepth = 64

// CheckPath verifies the pages that bbolt reads to find key in b and to move a cursor one step from there, and those
// that it frees when it changes that key. With siblings, it also verifies the adjacent pages, which a deletion may
// merge with them. It returns the last key of the leaf, up to which a cursor needs no further check, or nil.
func (p *Pages) CheckPath(b *bbolt.Bucket, key []byte, siblings bool) (last []byte, err error) {
	if b.Root() == 0 { // an inline bucket
		return nil, nil
	}
	err = Guard(func() error {
		var before, after childRef // the nearest subtrees on each side of the path
		leaf, err := p.descend(uint64(b.Root()), nil, func(branch page) (int, error) {
			i := sort.Search(branch.count()-1, func(i int) bool { return bytes.Compare(branch.key(i+1), key) > 0 })
			if i > 0 {
				before = childRef{branch, i - 1}
			}
			if i+1 < branch.count() {
				after = childRef{branch, i + 1}
			}
			for j := max(i-1, 0); siblings && j < min(i+2, branch.count()); j++ {
				sibling, err := p.treePage(branch.child(j), branch.key(j))
				if err != nil {
					return 0, err
				}
				if p.leafGrowth > 0 && j+1 < branch.count() && !sibling.isOrdered(branch.key(j+1)) {
					return 0, corruptf("page %d has invalid keys", branch.child(j))
				}
			}
			return i, nil
		})
		if err != nil {
			return err
		}
		if leaf.count() > 0 {
			last = leaf.key(leaf.count() - 1)
		}
		// A deletion brings another key closer to the edge of its leaf than the committed page shows.
		checksBothSides := siblings || leaf.count() == 0
		if checksBothSides || bytes.Compare(key, leaf.key(0)) <= 0 {
			err = p.checkEdge(before, lastChild)
		}
		if err == nil && (checksBothSides || bytes.Compare(key, last) >= 0) {
			err = p.checkEdge(after, firstChild)
		}
		return err
	})
	return last, err
}

// CheckOrder is like CheckPath, but also verifies the order of the keys in each leaf that would split if it grew by
// growth bytes. A split can copy a misplaced key into a branch page, which hides the intact keys after it.
func (p *Pages) CheckOrder(b *bbolt.Bucket, key []byte, siblings bool, growth uint64) error {
	strict := *p
	strict.leafGrowth = growth
	_, err := strict.CheckPath(b, key, siblings)
	return err
}

// CheckLast verifies the pages that bbolt reads to find the last key of b.
func (p *Pages) CheckLast(b *bbolt.Bucket) error {
	if b.Root() == 0 {
		return nil
	}
	return Guard(func() error {
		_, err := p.descend(uint64(b.Root()), nil, lastChild)
		return err
	})
}

// A childRef names one child of a branch page. The zero value names none.
type childRef struct {
	branch page
	index  int
}

// A childSelector returns the index of the child through which a path continues.
type childSelector func(branch page) (int, error)

func firstChild(page) (int, error)       { return 0, nil }
func lastChild(branch page) (int, error) { return branch.count() - 1, nil }

// checkEdge verifies the path to the first or the last leaf of a subtree.
func (p *Pages) checkEdge(subtree childRef, edge childSelector) error {
	if subtree.branch == nil {
		return nil
	}
	_, err := p.descend(subtree.branch.child(subtree.index), subtree.branch.key(subtree.index), edge)
	return err
}

// descend verifies one path from a page down to a leaf, and returns that leaf. first is as in treePage.
func (p *Pages) descend(id uint64, first []byte, selectChild childSelector) (page, error) {
	for range maxDepth {
		page, err := p.treePage(id, first)
		if err != nil || page.kind() == leafType {
			return page, err
		}
		i, err := selectChild(page)
		if err != nil {
			return nil, err
		}
		id = page.child(i)
		first = page.key(i)
	}
	return nil, corruptf("page %d leads back to itself", id)
}
