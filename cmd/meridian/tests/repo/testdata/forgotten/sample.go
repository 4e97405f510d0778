// Package forgotten is the input of TestAnalysisFindsForgottenFields.
package forgotten

import (
	"encoding/json"
	"sync"
)

type counter struct {
	mu    sync.Mutex // set by its methods
	id    [4]byte    // set through a slice
	count int
	limit int    // never set
	name  string // never read
}

func count(id []byte) bool {
	c := &counter{name: "requests"}
	c.mu.Lock()
	defer c.mu.Unlock()
	copy(c.id[:], id)
	c.count++
	return c.count < c.limit
}

type stored struct{ ID, Owner, Expires string }

type shown struct{ ID, Owner, Expires string }

func decode(text []byte) (s stored, err error) { return s, json.Unmarshal(text, &s) }

func encode(s shown) ([]byte, error) { return json.Marshal(s) }

func convert(from stored) shown { return shown{ID: from.ID, Owner: from.Owner} }

func assign(to *shown, from stored) {
	to.ID = from.ID
	to.Owner = from.Owner
}

func convertInSteps(from stored) shown {
	to := shown{ID: from.ID, Owner: from.Owner}
	to.Expires = from.Expires
	return to
}
