package auth

import (
	"iter"
	"math/bits"
)

// nonceTable is an open-addressing hash table with linear probing. Slots are never cleared. Expired nonces are dropped
// when the table fills up and is rebuilt, which costs a few copied slots per request on average.
type nonceTable struct {
	slots []nonceSlot
	used  int
}

// nonceSlot stores a nonce in 12 bytes. Half of a rebuilt table's slots are free, so a live nonce costs 24 bytes.
type nonceSlot struct {
	high, low uint32 // halves of the nonce's hash
	expiry    uint32 // the last Unix second in which the nonce is live; zero in a free slot
}

// minSlots is the size of an empty table.
const minSlots = 16

func newNonceSlot(hash uint64, expiry int64) nonceSlot {
	return nonceSlot{high: uint32(hash >> 32), low: uint32(hash), expiry: uint32(expiry)}
}

func (s nonceSlot) hash() uint64 { return uint64(s.high)<<32 | uint64(s.low) }

// tableIndex returns the index of the table that stores the nonce, which is the top bits of its hash.
func (s nonceSlot) tableIndex() uint32 { return s.high >> (32 - nonceTableBits) }

// newNonceTable returns a table for the given number of nonces. It can take 50% more before it is full.
func newNonceTable(nonces int) nonceTable {
	return nonceTable{slots: make([]nonceSlot, 2*nonces+minSlots)}
}

// has reports whether the table holds an unexpired nonce with this hash.
func (t *nonceTable) has(hash uint64, now int64) bool {
	if len(t.slots) == 0 {
		return false
	}
	for i := t.firstProbe(hash); t.slots[i].expiry != 0; i = t.nextProbe(i) {
		if t.slots[i].hash() == hash && int64(t.slots[i].expiry) >= now {
			return true
		}
	}
	return false
}

// isFull reports whether the table is three quarters full, and so must be rebuilt before the next add.
func (t *nonceTable) isFull() bool { return t.used >= len(t.slots)/4*3 }

// add inserts a nonce. The table must not be full.
func (t *nonceTable) add(s nonceSlot) {
	i := t.firstProbe(s.hash())
	for t.slots[i].expiry != 0 {
		i = t.nextProbe(i)
	}
	t.slots[i] = s
	t.used++
}

// rebuild replaces the table with one that is sized for its unexpired nonces. It reports whether it dropped any expired
// ones.
func (t *nonceTable) rebuild(now int64) (dropped bool) {
	live := 0
	for range t.live(now) {
		live++
	}
	fresh := newNonceTable(live)
	for s := range t.live(now) {
		fresh.add(s)
	}
	dropped = fresh.used < t.used
	*t = fresh
	return dropped
}

// live yields the unexpired nonces.
func (t *nonceTable) live(now int64) iter.Seq[nonceSlot] {
	return func(yield func(nonceSlot) bool) {
		for _, s := range t.slots {
			if s.expiry != 0 && int64(s.expiry) >= now && !yield(s) {
				return
			}
		}
	}
}

// firstProbe returns the slot at which the search for a hash starts. It ignores the bits that selected the table.
func (t *nonceTable) firstProbe(hash uint64) int {
	at, _ := bits.Mul64(hash<<nonceTableBits, uint64(len(t.slots)))
	return int(at)
}

// nextProbe returns the index of the slot after i, wrapping around at the end of the table.
func (t *nonceTable) nextProbe(i int) int {
	i++
	if i < len(t.slots) {
		return i
	}
	return 0
}
