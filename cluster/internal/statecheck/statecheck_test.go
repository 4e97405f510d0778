package statecheck

import "testing"

func TestJudgeStates(t *testing.T) {
	a, b, c := [32]byte{'a'}, [32]byte{'b'}, [32]byte{'c'}
	says := func(h [32]byte) stateAt { return stateAt{known: true, hash: h} }
	silent := stateAt{}
	tests := []struct {
		name    string
		others  []stateAt // of a node that has a
		want    verdict
		differs bool
	}{
		{"alone", nil, agreed, false},
		{"three agree", []stateAt{says(a), says(a)}, agreed, false},
		{"two of three", []stateAt{says(a), silent}, agreed, false},
		{"another of three differs", []stateAt{says(a), says(b)}, agreed, true},
		{"outvoted by two", []stateAt{says(b), says(b)}, outvoted, true},
		{"one of three silent, the other differs", []stateAt{silent, says(b)}, unsettled, true},
		{"all differ", []stateAt{says(b), says(c)}, unsettled, true},
		{"nobody answers", []stateAt{silent, silent}, unsettled, false},
		{"two nodes", []stateAt{says(b)}, unsettled, true},
		{"two of five outvoted by three", []stateAt{says(a), says(b), says(b), says(b)}, outvoted, true},
		{"two against two of five", []stateAt{says(a), says(b), says(b), silent}, unsettled, true},
		{"half of four", []stateAt{says(a), says(b), says(b)}, unsettled, true},
	}
	for _, test := range tests {
		if v, differs := judge(a, test.others); v != test.want || differs != test.differs {
			t.Errorf("%s: %v, %v; want %v, %v", test.name, v, differs, test.want, test.differs)
		}
	}
}
