package journal

// groupIndex numbers the groups that a journal has mentioned, from 0 in order of first mention.
type groupIndex struct {
	named   []groupKey
	numbers map[groupKey]int
}

// numberedCounts holds the counts of a group that an earlier journal line has named.
type numberedCounts struct {
	Number  int   `json:"n"`
	Moved   int64 `json:"moved,omitempty"`
	Kept    int64 `json:"kept,omitempty"`
	Failed  int64 `json:"failed,omitempty"`
	Skipped int64 `json:"skipped,omitempty"`
}

// add gives a group the next number, unless it already has one.
func (n *groupIndex) add(g groupKey) {
	if n.numbers == nil {
		n.numbers = map[groupKey]int{}
	}
	if _, named := n.numbers[g]; !named {
		n.numbers[g] = len(n.named)
		n.named = append(n.named, g)
	}
}

// compact moves the groups that already have a number from e.Groups to e.Counted. It numbers the new groups, which stay
// in e.Groups.
func (n *groupIndex) compact(e *entry) {
	var fresh []GroupCount
	for _, c := range e.Groups {
		g := groupKey{c.Source, c.Target}
		if number, named := n.numbers[g]; named {
			e.Counted = append(e.Counted, numberedCounts{number, c.Moved, c.Kept, c.Failed, c.Skipped})
			continue
		}
		n.add(g)
		fresh = append(fresh, c)
	}
	e.Groups = fresh
}

// expand numbers the groups that an entry names, and appends those of e.Counted to e.Groups with their names. It leaves
// e.Counted filled and does not restore the order that the groups had before compact. It returns false if the entry
// uses an undefined number.
func (n *groupIndex) expand(e *entry) bool {
	for _, c := range e.Groups {
		n.add(groupKey{c.Source, c.Target})
	}
	for _, c := range e.Counted {
		if c.Number < 0 || c.Number >= len(n.named) {
			return false
		}
		g := n.named[c.Number]
		e.Groups = append(e.Groups, GroupCount{g.source, g.target, Counts{
			Moved: c.Moved, Kept: c.Kept, Failed: c.Failed, Skipped: c.Skipped,
		}})
	}
	return true
}
