package statecheck

import "testing"

func TestJudgeStates(t *testing.T) {
	a, b, c := [32]byte{'a'}, [32]byte{'b'}, [32]byte{'c'}
	says := func(h [32]byte) peerHash { return peerHash{known: true, hash: h} }
	silent := peerHash{}
	tests := []struct {
		name    string
		others  []peerHash // of a node that has a
		want    verdict
		differs bool
	}{
		{"alone", nil, agreed, false},
		{"three agree", []peerHash{says(a), says(a)}, agreed, false},
		{"two of three", []peerHash{says(a), silent}, agreed, false},
		{"another of three differs", []peerHash{says(a), says(b)}, agreed, true},
		{"outvoted by two", []peerHash{says(b), says(b)}, outvoted, true},
		{"one of three silent, the other differs", []peerHash{silent, says(b)}, unsettled, true},
		{"all differ", []peerHash{says(b), says(c)}, unsettled, true},
		{"nobody answers", []peerHash{silent, silent}, unsettled, false},
		{"two nodes", []peerHash{says(b)}, unsettled, true},
		{"two of five outvoted by three", []peerHash{says(a), says(b), says(b), says(b)}, outvoted, true},
		{"two against two of five", []peerHash{says(a), says(b), says(b), silent}, unsettled, true},
		{"half of four", []peerHash{says(a), says(b), says(b)}, unsettled, true},
	}
	for _, test := range tests {
		if v, differs := compareHashes(a, test.others); v != test.want || differs != test.differs {
			t.Errorf("%s: %v, %v; want %v, %v", test.name, v, differs, test.want, test.differs)
		}
	}
}
