package store

import (
	"cmp"
	"slices"
)

// maxRecentHashes is the number of recent entries whose state hash is kept in memory. Two nodes whose applied indexes
// are closer than this have an index at which they can compare hashes.
const maxRecentHashes = 4096

// indexHash is the state hash after the entry at an index.
type indexHash struct {
	index uint64
	hash  [32]byte
}

// HashAt returns the state hash after the entry at index. Nodes of a region have equal hashes at equal indexes. HashAt
// returns false if the entry is not applied yet or its hash is no longer kept. The store keeps the hashes of the last
// few thousand entries, going back at most to the state that it opened or restored.
func (s *Store) HashAt(index uint64) (hash [32]byte, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i, ok := slices.BinarySearchFunc(s.hashes, index, func(e indexHash, index uint64) int {
		return cmp.Compare(e.index, index)
	})
	if !ok {
		return hash, false
	}
	return s.hashes[i].hash, true
}
