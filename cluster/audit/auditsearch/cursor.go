package auditsearch

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/audit/auditlog"
)

// MaxCursorBytes is the maximum length of an encoded cursor. It is enough for a few hundred chains.
const MaxCursorBytes = 16 << 10

// Cursor is a reader's position in all audit streams of a region.
//
// Its string form is a comma-separated list. Each chain has an entry CHAIN:CHANGES:USES, followed by ":gone" if no
// member has the chain. A last entry since=TIME is present until every node has responded.
type Cursor struct {
	// Positions has the number of the last record that the reader has passed in each stream.
	Positions map[auditlog.Stream]uint64
	// Gone marks the chains that no member has. Their positions are kept, because a chain comes back when its host
	// rejoins, and must not be read twice.
	Gone map[string]bool
	// Since is where streams without a position start. If it is zero, they start at their first record.
	Since time.Time
}

// ErrInvalidCursor is returned by [ParseCursor] for a malformed cursor.
var ErrInvalidCursor = errors.New("not a valid audit log cursor")

const sincePrefix, GoneSuffix = "since=", ":gone"

// MaxGoneChains is the maximum number of gone chains that a cursor remembers.
const MaxGoneChains = 8

// String encodes the cursor for [ParseCursor].
func (c Cursor) String() string {
	chains := make([]string, 0, 16) // constant capacities stay on the stack: a shipper calls this for each record
	for s := range c.Positions {
		chains = append(chains, s.Chain)
	}
	slices.Sort(chains)
	b := make([]byte, 0, 512)
	for _, chain := range slices.Compact(chains) {
		b = append(append(b, ','), chain...)
		for _, kind := range auditlog.Kinds {
			b = append(b, ':')
			if n, ok := c.Positions[auditlog.Stream{Chain: chain, Kind: kind}]; ok {
				b = strconv.AppendUint(b, n, 10)
			}
		}
		if c.Gone[chain] {
			b = append(b, GoneSuffix...)
		}
	}
	if !c.Since.IsZero() {
		b = c.Since.UTC().AppendFormat(append(b, ","+sincePrefix...), auditlog.TimeLayout)
	}
	return strings.TrimPrefix(string(b), ",")
}

// ParseCursor parses a cursor. It accepts only the exact form that [Cursor.String] returns. The empty string is the
// position before all records.
func ParseCursor(text string) (Cursor, error) {
	if len(text) > MaxCursorBytes {
		return Cursor{}, ErrInvalidCursor
	}
	c := Cursor{}.Clone()
	// Malformed entries are skipped here, and caught by the comparison after the loop.
	for entry := range strings.SplitSeq(text, ",") {
		entry, gone := strings.CutSuffix(entry, GoneSuffix)
		if timestamp, ok := strings.CutPrefix(entry, sincePrefix); ok {
			c.Since, _ = time.Parse(auditlog.TimeLayout, timestamp)
			continue
		}
		fields := strings.Split(entry, ":")
		if len(fields) == 1+len(auditlog.Kinds) && auditlog.NodeOf(fields[0]) != "" {
			c.Gone[fields[0]] = gone
			for i, kind := range auditlog.Kinds {
				if n, err := strconv.ParseUint(fields[1+i], 10, 63); err == nil {
					c.Positions[auditlog.Stream{Chain: fields[0], Kind: kind}] = n
				}
			}
		}
	}
	if c.String() != text {
		return Cursor{}, ErrInvalidCursor
	}
	return c, nil
}

// Clone returns a deep copy whose maps are not nil.
func (c Cursor) Clone() Cursor {
	clone := Cursor{map[auditlog.Stream]uint64{}, map[string]bool{}, c.Since}
	maps.Copy(clone.Positions, c.Positions)
	maps.Copy(clone.Gone, c.Gone)
	return clone
}

// TrimGone drops the oldest gone chains and their positions until at most MaxGoneChains are left. It modifies c's maps
// in place.
func (c Cursor) TrimGone() {
	maps.DeleteFunc(c.Gone, func(_ string, gone bool) bool { return !gone })
	gone := slices.SortedFunc(maps.Keys(c.Gone), func(a, b string) int {
		return cmp.Or(auditlog.ChainStart(a).Compare(auditlog.ChainStart(b)), strings.Compare(a, b))
	})
	for _, chain := range gone[:max(len(gone)-MaxGoneChains, 0)] {
		maps.DeleteFunc(c.Positions, func(s auditlog.Stream, _ uint64) bool { return s.Chain == chain })
		delete(c.Gone, chain)
	}
}
