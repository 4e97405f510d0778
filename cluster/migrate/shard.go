package migrate

import (
	"fmt"
	"hash/fnv"
	"strconv"
	"strings"

	"meridian/cluster/migrate/rowfile"
)

// MaxShards is the maximum number of shards of an input.
const MaxShards = 4096

// Shard selects the part of an input that one of several runs moves. The zero value selects every row.
//
// A row is assigned by the hash of its id, or by its number if it has no id. So every row, even a malformed one,
// belongs to exactly one shard, and duplicate ids land in the same shard, where they are detected. Each run reads the
// whole input, which is cheap compared with moving it.
type Shard struct{ Index, Count int } // Index runs from 1 to Count

// ParseShard parses I/N, from 1/1 to 4096/4096.
func ParseShard(text string) (Shard, error) {
	index, count, _ := strings.Cut(text, "/")
	i, err := strconv.Atoi(index)
	n, countErr := strconv.Atoi(count)
	if err != nil || countErr != nil || i < 1 || i > n || n > MaxShards {
		return Shard{}, fmt.Errorf("shard %q: want I/N with I from 1 to N, and N at most %d", text, MaxShards)
	}
	return Shard{i, n}, nil
}

// Has reports whether a row belongs to this shard.
func (s Shard) Has(row *rowfile.Row) bool {
	if s.Count <= 1 {
		return true
	}
	return shardHash(row)%uint64(s.Count) == uint64(s.Index-1)
}

// Rows returns a format that yields only the rows of this shard.
func (s Shard) Rows(all rowfile.Format) rowfile.Format { return &shardRows{all, s} }

type shardRows struct {
	rowfile.Format
	shard Shard
}

// Next returns the next row that belongs to the shard, skipping all others.
func (s *shardRows) Next() (*rowfile.Row, error) {
	for {
		if row, err := s.Format.Next(); err != nil || s.shard.Has(row) {
			return row, err
		}
	}
}

// shardHash spreads rows evenly over shards. It must be the same on every machine and in every release, because
// different programs may move the shards of one input.
func shardHash(row *rowfile.Row) uint64 {
	if row.ID == "" {
		return uint64(row.Number)
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(row.ID)) // it never fails
	n := h.Sum64()
	return n ^ n>>32 // the low bits alone are poorly distributed
}
