package usage

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// DayUsage is the number of calls that a principal made on one day.
type DayUsage struct {
	Date  time.Time // midnight in UTC
	Who   string    // empty for the sum of the principals that are not named
	Calls uint64
}

// Days returns the calls in r.Uses by day and principal, sorted in that order. Only the principals with the most calls
// keep their name, and named is their number. The result is empty unless the query had WithDays.
func (r *Report) Days(named int) (all []DayUsage) {
	busiest := slices.SortedFunc(slices.Values(r.Uses), func(a, b KeyUsage) int {
		return cmp.Or(cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.Who, b.Who))
	})
	sums := callsByDay{}
	for rank, use := range busiest {
		name := ""
		if rank < named {
			name = use.Who
		}
		for day, calls := range r.days[use.Who] {
			sums.add(name, day, calls)
		}
	}
	for who, days := range sums {
		for day, calls := range days {
			all = append(all, DayUsage{time.Unix(0, 0).UTC().AddDate(0, 0, int(day)), who, calls})
		}
	}
	slices.SortFunc(all, func(a, b DayUsage) int { return cmp.Or(a.Date.Compare(b.Date), cmp.Compare(a.Who, b.Who)) })
	return all
}

// callsByDay holds the calls of one key by principal, and then by day since 1970.
type callsByDay map[string]map[uint32]uint64

func (c callsByDay) add(who string, day uint32, calls uint64) {
	if calls == 0 {
		return
	}
	if c[who] == nil {
		c[who] = map[uint32]uint64{}
	}
	c[who][day] += calls
}

// dayTable is the form in which a node sends callsByDay. It repeats neither principals nor days, so that MaxRows
// principals who call every day fit into one message.
type dayTable struct {
	Days  []uint32
	Calls [][]uint64 // a row for each of queryResponse.Uses, with a column for each of Days
}

// table returns the table with a row for each of uses.
func (c callsByDay) table(uses []KeyUsage) *dayTable {
	seen := map[uint32]uint64{}
	for _, use := range uses {
		maps.Copy(seen, c[use.Who])
	}
	t := &dayTable{Days: slices.Sorted(maps.Keys(seen))}
	for _, use := range uses {
		row := make([]uint64, len(t.Days))
		for i, day := range t.Days {
			row[i] = c[use.Who][day]
		}
		t.Calls = append(t.Calls, row)
	}
	return t
}

// addTable adds the calls of a table that has a row for each of uses.
func (c callsByDay) addTable(t *dayTable, uses []KeyUsage) {
	for row, use := range uses {
		for i, day := range t.Days {
			c.add(use.Who, day, t.Calls[row][i])
		}
	}
}

// hasRows reports whether t is a table of n complete rows.
func (t *dayTable) hasRows(n int) bool {
	if len(t.Calls) != n {
		return false
	}
	return !slices.ContainsFunc(t.Calls, func(row []uint64) bool { return len(row) != len(t.Days) })
}
