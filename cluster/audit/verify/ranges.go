package verify

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// recordRange is an inclusive range of record numbers.
type recordRange struct{ first, last uint64 }

func (s recordRange) count() uint64 { return s.last + 1 - s.first }

func (s recordRange) String() string {
	if s.first == s.last {
		return fmt.Sprintf("line %d", s.first)
	}
	return fmt.Sprintf("lines %d-%d", s.first, s.last)
}

// missingRanges is the sorted ranges of records that have not been found yet. The last range is open-ended.
type missingRanges []recordRange

func allMissing() missingRanges { return missingRanges{{1, math.MaxUint64 - 1}} }

// fill marks the records of s as found. It returns the parts of s that were missing, and the parts that had already
// been found.
func (g *missingRanges) fill(s recordRange) (filled, duplicates []recordRange) {
	var remaining missingRanges
	next := s.first
	for _, gap := range *g {
		overlap := recordRange{max(gap.first, s.first), min(gap.last, s.last)}
		if overlap.first > overlap.last {
			remaining = append(remaining, gap)
			continue
		}
		if gap.first < overlap.first {
			remaining = append(remaining, recordRange{gap.first, overlap.first - 1})
		}
		if overlap.last < gap.last {
			remaining = append(remaining, recordRange{overlap.last + 1, gap.last})
		}
		if next < overlap.first {
			duplicates = append(duplicates, recordRange{next, overlap.first - 1})
		}
		filled = append(filled, overlap)
		next = overlap.last + 1
	}
	*g = remaining
	if next <= s.last {
		duplicates = append(duplicates, recordRange{next, s.last})
	}
	return filled, duplicates
}

// deduplicate marks the runs as found, and splits them into first occurrences and repetitions. If a record is in two
// runs, the longer run has the first occurrence. unique keeps the order of runs.
func (g *missingRanges) deduplicate(runs []recordRun) (unique, repeated []recordRun) {
	order := make([]int, len(runs))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(runs[b].count(), runs[a].count()) })
	parts := make([][]recordRun, len(runs))
	for _, i := range order {
		filled, duplicates := g.fill(runs[i].recordRange)
		parts[i] = runs[i].split(filled)
		repeated = append(repeated, runs[i].split(duplicates)...)
	}
	return slices.Concat(parts...), repeated
}

// split returns the parts of the run that the given subranges select.
func (r recordRun) split(spans []recordRange) (parts []recordRun) {
	for _, s := range spans {
		part := recordRun{s, r.path, r.after}
		if s.first > r.first {
			part.after = s.first - 1
		}
		parts = append(parts, part)
	}
	return parts
}

// findMoved returns the runs that are out of order. It keeps the ascending subsequence with the most records, so that
// as few records as possible are reported.
func findMoved(runs []recordRun) (out []recordRun) {
	weight := make([]uint64, len(runs)) // records in the best subsequence that ends with each run
	previous := make([]int, len(runs))  // the preceding run of that subsequence, or -1
	best := -1
	for i, r := range runs {
		weight[i] = r.count()
		previous[i] = -1
		for j := range i {
			if runs[j].last < r.first && weight[j]+r.count() > weight[i] {
				weight[i] = weight[j] + r.count()
				previous[i] = j
			}
		}
		if best < 0 || weight[i] > weight[best] {
			best = i
		}
	}
	for i, r := range slices.Backward(runs) {
		if i == best {
			best = previous[i]
		} else {
			out = append(out, r)
		}
	}
	return out
}
