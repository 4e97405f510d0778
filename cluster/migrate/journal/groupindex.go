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

func (n *groupIndex) add(g groupKey) {
	if n.numbers == nil {
		n.numbers = map[groupKey]int{}
	}
	if _, named := n.numbers[g]; !named {
		n.numbers[g] = len(n.named)
		n.named = append(n.named, g)
	}
}

// compact replaces the names of known groups in an entry with their numbers, and numbers the new groups.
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

// expand reverses compact. It returns false if the entry uses a number that no earlier line has defined.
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
