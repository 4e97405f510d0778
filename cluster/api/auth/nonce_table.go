package auth

import (
	"iter"
	"math/bits"
)

// nonceTable is an open hash table with linear probing. Slots are only ever filled; what is over is left out when the
// table is full and made anew. That costs its requests a few copied slots each.
type nonceTable struct {
	slots []nonceSlot
	used  int
}

// nonceSlot is 12 bytes: 24 for each live nonce, as half of the slots of a new table are free.
type nonceSlot struct {
	high, low uint32 // halves of the nonce's hash
	end       uint32 // the last second at which the nonce counts, in Unix time; zero: a free slot
}

// leastSlots is the size of a table without nonces.
const leastSlots = 16

func newNonceSlot(hash uint64, end int64) nonceSlot {
	return nonceSlot{high: uint32(hash >> 32), low: uint32(hash), end: uint32(end)}
}

func (s nonceSlot) hash() uint64 { return uint64(s.high)<<32 | uint64(s.low) }

// table is which table a nonce belongs to.
func (s nonceSlot) table() uint32 { return s.high >> (32 - nonceTableBits) }

// newNonceTable makes a table with room for as many nonces and half as many again.
func newNonceTable(nonces int) nonceTable {
	return nonceTable{slots: make([]nonceSlot, 2*nonces+leastSlots)}
}

// has reports whether the table holds a nonce that counts now.
func (t *nonceTable) has(hash uint64, now int64) bool {
	if len(t.slots) == 0 {
		return false
	}
	for i := t.home(hash); t.slots[i].end != 0; i = t.after(i) {
		if t.slots[i].hash() == hash && int64(t.slots[i].end) >= now {
			return true
		}
	}
	return false
}

// full reports whether the table has to be made anew before it takes another nonce.
func (t *nonceTable) full() bool { return t.used >= len(t.slots)/4*3 }

// add puts a nonce in. The table must not be full.
func (t *nonceTable) add(s nonceSlot) {
	i := t.home(s.hash())
	for t.slots[i].end != 0 {
		i = t.after(i)
	}
	t.slots[i] = s
	t.used++
}

// renew makes room and leaves out what is over. It reports whether there was any.
func (t *nonceTable) renew(now int64) (dropped bool) {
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

// live yields the nonces that count now.
func (t *nonceTable) live(now int64) iter.Seq[nonceSlot] {
	return func(yield func(nonceSlot) bool) {
		for _, s := range t.slots {
			if s.end != 0 && int64(s.end) >= now && !yield(s) {
				return
			}
		}
	}
}

// home is where a hash is looked for first. The bits that chose the table are left out.
func (t *nonceTable) home(hash uint64) int {
	at, _ := bits.Mul64(hash<<nonceTableBits, uint64(len(t.slots)))
	return int(at)
}

func (t *nonceTable) after(i int) int {
	i++
	if i < len(t.slots) {
		return i
	}
	return 0
}
