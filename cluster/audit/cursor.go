package audit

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

// MaxCursorBytes bounds the text of a cursor: that is some hundred chains.
const MaxCursorBytes = 16 << 10

// Cursor is how far a reader has come in all streams of a region. As a text it is, with commas between, CHAIN:CHANGES:USES for each
// chain, :gone behind one that no member has, and since=TIME while a node has not been heard yet.
type Cursor struct {
	Lines map[auditlog.Stream]uint64 // the last that was passed
	Gone  map[string]bool            // chains: one comes back with a host that rejoins, and must not be read again then
	Since time.Time                  // where a stream begins that it does not name; zero: with its first line
}

// ErrCursor says that a text is none.
var ErrCursor = errors.New("not a cursor of the audit trail")

const sincePrefix, goneSuffix = "since=", ":gone"

// maxGone is how many chains that are gone a cursor remembers.
const maxGone = 8

func (c Cursor) String() string {
	chains := map[string]bool{}
	for s := range c.Lines {
		chains[s.Chain] = true
	}
	var b []byte
	for _, chain := range slices.Sorted(maps.Keys(chains)) {
		b = append(append(b, ','), chain...)
		for _, kind := range auditlog.Kinds {
			b = append(b, ':')
			if n, ok := c.Lines[auditlog.Stream{Chain: chain, Kind: kind}]; ok {
				b = strconv.AppendUint(b, n, 10)
			}
		}
		if c.Gone[chain] {
			b = append(b, goneSuffix...)
		}
	}
	if !c.Since.IsZero() {
		b = c.Since.UTC().AppendFormat(append(b, ","+sincePrefix...), auditlog.TimeLayout)
	}
	return strings.TrimPrefix(string(b), ",")
}

// ParseCursor reads what String returns, and nothing else. The empty text is before all lines.
func ParseCursor(text string) (Cursor, error) {
	if len(text) > MaxCursorBytes {
		return Cursor{}, ErrCursor
	}
	c := Cursor{}.clone()
	for entry := range strings.SplitSeq(text, ",") { // what is not understood is missed at the end
		entry, gone := strings.CutSuffix(entry, goneSuffix)
		if stamp, ok := strings.CutPrefix(entry, sincePrefix); ok {
			c.Since, _ = time.Parse(auditlog.TimeLayout, stamp)
		} else if fields := strings.Split(entry, ":"); len(fields) == 1+len(auditlog.Kinds) && auditlog.NodeOf(fields[0]) != "" {
			c.Gone[fields[0]] = gone
			for i, kind := range auditlog.Kinds {
				if n, err := strconv.ParseUint(fields[1+i], 10, 63); err == nil {
					c.Lines[auditlog.Stream{Chain: fields[0], Kind: kind}] = n
				}
			}
		}
	}
	if c.String() != text {
		return Cursor{}, ErrCursor
	}
	return c, nil
}

func (c Cursor) clone() Cursor {
	clone := Cursor{map[auditlog.Stream]uint64{}, map[string]bool{}, c.Since}
	maps.Copy(clone.Lines, c.Lines)
	maps.Copy(clone.Gone, c.Gone)
	return clone
}

// forgetOldest bounds the chains that are gone.
func (c Cursor) forgetOldest() {
	maps.DeleteFunc(c.Gone, func(_ string, gone bool) bool { return !gone })
	gone := slices.SortedFunc(maps.Keys(c.Gone), func(a, b string) int {
		return cmp.Or(auditlog.Begun(a).Compare(auditlog.Begun(b)), strings.Compare(a, b))
	})
	for _, chain := range gone[:max(len(gone)-maxGone, 0)] {
		maps.DeleteFunc(c.Lines, func(s auditlog.Stream, _ uint64) bool { return s.Chain == chain })
		delete(c.Gone, chain)
	}
}
