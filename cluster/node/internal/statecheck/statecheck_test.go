package statecheck

import "testing"

// A node compares the hash of its state with those of its peers. The verdict is "agreed" if a majority of all members
// has the node's hash, "outvoted" if a majority has another hash, and "unsettled" if no hash has a majority.
func TestMajorityOfHashesDecidesWhichStateIsRight(t *testing.T) {
	a, b, c := [32]byte{'a'}, [32]byte{'b'}, [32]byte{'c'}
	says := func(h [32]byte) peerHash { return peerHash{known: true, hash: h} }
	unreachable := peerHash{}
	tests := []struct {
		name    string
		others  []peerHash // the hashes of the peers' states; the node's own is always hash "a"
		want    verdict
		differs bool // at least one peer has another hash
	}{
		{"alone", nil, agreed, false},
		{"three agree", []peerHash{says(a), says(a)}, agreed, false},
		{"two of three", []peerHash{says(a), unreachable}, agreed, false},
		{"another of three differs", []peerHash{says(a), says(b)}, agreed, true},
		{"outvoted by two", []peerHash{says(b), says(b)}, outvoted, true},
		{"one of three unreachable, the other differs", []peerHash{unreachable, says(b)}, unsettled, true},
		{"all differ", []peerHash{says(b), says(c)}, unsettled, true},
		{"no peer responds", []peerHash{unreachable, unreachable}, unsettled, false},
		{"two nodes", []peerHash{says(b)}, unsettled, true},
		{"two of five outvoted by three", []peerHash{says(a), says(b), says(b), says(b)}, outvoted, true},
		{"two against two of five", []peerHash{says(a), says(b), says(b), unreachable}, unsettled, true},
		{"half of four", []peerHash{says(a), says(b), says(b)}, unsettled, true},
	}
	for _, test := range tests {
		if v, differs := compareHashes(a, test.others); v != test.want || differs != test.differs {
			t.Errorf("%s: %v, %v; want %v, %v", test.name, v, differs, test.want, test.differs)
		}
	}
}
