package migrate

import (
	"hash/maphash"
	"math/bits"
	"unsafe"

	"golang.org/x/sys/unix"

	"meridian/cluster/migrate/rowfile"
)

// DefaultMaxIDs is the default number of ids that are remembered to detect duplicates. They take about 90 MiB.
const DefaultMaxIDs = 8_000_000

// Unique is a format that rejects a row with [rowfile.CodeDuplicate] if an earlier row has the same id. Rows without an
// id are not checked.
//
// Unique stores a keyed hash of the first maxIDs ids, using at most 12 bytes per id plus 4 MiB. Later ids are compared
// only with those, and are counted in Untracked. A hash has 63 bits, so about one in 200,000 runs over ten million rows
// has a collision. The affected row fails; it is not lost.
type Unique struct {
	rowfile.Format
	shard  Shard
	maxIDs int64
	seed   maphash.Seed
	seen   hashSet
	// Untracked is the number of ids that were not stored because the limit was reached.
	Untracked int64
}

// NewUnique returns a format that detects duplicate ids among the rows of a shard. Close frees its memory.
func NewUnique(rows rowfile.Format, shard Shard, maxIDs int64) *Unique {
	return &Unique{Format: rows, shard: shard, maxIDs: maxIDs, seed: maphash.MakeSeed()}
}

// Next returns the next row, with Err set if its id is a duplicate. Rows of other shards are returned unchecked.
func (u *Unique) Next() (*rowfile.Row, error) {
	row, err := u.Format.Next()
	if err != nil || row.ID == "" || !u.shard.Has(row) {
		return row, err
	}
	switch result, err := u.seen.add(maphash.String(u.seed, row.ID), u.seen.size < u.maxIDs); {
	case err != nil:
		return nil, err
	case result == idDuplicate:
		row.Reject(rowfile.CodeDuplicate, "an earlier row has the same id")
	case result == idUntracked:
		u.Untracked++
	}
	return row, nil
}

// Header returns the output header of the underlying format, if it has one.
func (u *Unique) Header() []byte {
	if h, ok := u.Format.(rowfile.HeaderFormat); ok {
		return h.Header()
	}
	return nil
}

// UseLegacyLayout forwards to the underlying format, if that has a header.
func (u *Unique) UseLegacyLayout() {
	if h, ok := u.Format.(rowfile.HeaderFormat); ok {
		h.UseLegacyLayout()
	}
}

// Close frees the stored hashes.
func (u *Unique) Close() error { return u.seen.close() }

// hashSet is a set of 64-bit hashes in mmapped memory, which the garbage collector does not count. It is split into
// parts that grow separately, so growing needs little extra memory.
type hashSet struct {
	parts [256]hashPart
	size  int64
}

// hashPart is a hash table with open addressing. Zero marks an empty slot.
type hashPart struct {
	mapped []byte
	slots  []uint64
	used   int
}

// initialSlots is the initial size of a part: four memory pages.
const initialSlots = 2048

// Results of hashSet.add.
const (
	idNew = iota
	idDuplicate
	idUntracked
)

// add looks up a hash, and inserts it if it is new and remember is true.
func (s *hashSet) add(hash uint64, remember bool) (int, error) {
	part := &s.parts[hash>>56]
	key := hash | 1 // never zero, at the cost of one bit
	at, found := part.find(key)
	switch {
	case found:
		return idDuplicate, nil
	case !remember:
		return idUntracked, nil
	}
	if part.used >= len(part.slots)*17/20 {
		if err := part.grow(); err != nil {
			return 0, err
		}
		at, _ = part.find(key)
	}
	part.slots[at] = key
	part.used++
	s.size++
	return idNew, nil
}

// find returns the slot that holds key, or else the empty slot where it belongs.
func (p *hashPart) find(key uint64) (at int, found bool) {
	n := len(p.slots)
	if n == 0 {
		return 0, false
	}
	first, _ := bits.Mul64(key<<8, uint64(n)) // the top byte has selected the part
	for at = int(first); p.slots[at] != 0; {
		if p.slots[at] == key {
			return at, true
		}
		at++
		if at == n {
			at = 0
		}
	}
	return at, false
}

// grow enlarges the table by a quarter.
func (p *hashPart) grow() error {
	n := max(initialSlots, len(p.slots)/4*5)
	mapped, err := unix.Mmap(-1, 0, n*8, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	old := *p
	*p = hashPart{mapped: mapped, slots: unsafe.Slice((*uint64)(unsafe.Pointer(&mapped[0])), n), used: old.used}
	for _, key := range old.slots {
		if key != 0 {
			at, _ := p.find(key)
			p.slots[at] = key
		}
	}
	return old.release()
}

// release unmaps the part's memory, if it is mapped.
func (p *hashPart) release() error {
	if p.mapped == nil {
		return nil
	}
	return unix.Munmap(p.mapped)
}

// close releases the memory of all parts and leaves the set empty.
func (s *hashSet) close() error {
	for i := range s.parts {
		if err := s.parts[i].release(); err != nil {
			return err
		}
		s.parts[i] = hashPart{}
	}
	s.size = 0
	return nil
}
