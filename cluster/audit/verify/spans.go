package verify

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// span is the lines from one to another.
type span struct{ first, last uint64 }

func (s span) count() uint64 { return s.last + 1 - s.first }

func (s span) String() string {
	if s.first == s.last {
		return fmt.Sprintf("line %d", s.first)
	}
	return fmt.Sprintf("lines %d-%d", s.first, s.last)
}

// gaps are the lines that were not found yet, in their order. The last has no end.
type gaps []span

func allLines() gaps { return gaps{{1, math.MaxUint64 - 1}} }

// fill takes a span out, and returns its parts that were still wanted, and the others.
func (g *gaps) fill(s span) (wanted, twice []span) {
	var left gaps
	next := s.first
	for _, gap := range *g {
		both := span{max(gap.first, s.first), min(gap.last, s.last)}
		if both.first > both.last {
			left = append(left, gap)
			continue
		}
		if gap.first < both.first {
			left = append(left, span{gap.first, both.first - 1})
		}
		if both.last < gap.last {
			left = append(left, span{both.last + 1, gap.last})
		}
		if next < both.first {
			twice = append(twice, span{next, both.first - 1})
		}
		wanted = append(wanted, both)
		next = both.last + 1
	}
	*g = left
	if next <= s.last {
		twice = append(twice, span{next, s.last})
	}
	return wanted, twice
}

// once parts runs into the lines that count and those that are there again. Of two, that in the longer run counts.
func (g *gaps) once(runs []run) (once, again []run) {
	order := make([]int, len(runs))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(runs[b].count(), runs[a].count()) })
	parts := make([][]run, len(runs))
	for _, i := range order {
		wanted, twice := g.fill(runs[i].span)
		parts[i], again = runs[i].parts(wanted), append(again, runs[i].parts(twice)...)
	}
	return slices.Concat(parts...), again
}

func (r run) parts(spans []span) (parts []run) {
	for _, s := range spans {
		part := run{s, r.path, r.after}
		if s.first > r.first {
			part.after = s.first - 1
		}
		parts = append(parts, part)
	}
	return parts
}

// moved returns the fewest lines without which the runs are in order.
func moved(runs []run) (out []run) {
	weight := make([]uint64, len(runs))
	before := make([]int, len(runs)) // of the heaviest order that ends in each
	best := -1
	for i, r := range runs {
		weight[i], before[i] = r.count(), -1
		for j := range i {
			if runs[j].last < r.first && weight[j]+r.count() > weight[i] {
				weight[i], before[i] = weight[j]+r.count(), j
			}
		}
		if best < 0 || weight[i] > weight[best] {
			best = i
		}
	}
	for i, r := range slices.Backward(runs) {
		if i == best {
			best = before[i]
		} else {
			out = append(out, r)
		}
	}
	return out
}
