package wire

import (
	"slices"
	"strings"
)

// Param is one decoded parameter of a request.
//
// During a cryptographic action, Name and Value point into a buffer that is wiped and reused after the action returns.
// Use strings.Clone on a string that must live longer. Other kinds of actions get their own copies.
type Param struct {
	Name, Value string
	Form        bool // the parameter came from the body, which V3 signs only through its hash
}

// Params holds a request's query and form parameters, sorted by name. Names are unique. If [Request.Parse] failed,
// neither may hold, and the methods can miss a parameter.
type Params []Param

// Sort sorts the parameters by name, and returns a name that occurs twice, if there is one.
func (p Params) Sort() (duplicate string, found bool) {
	slices.SortFunc(p, func(a, b Param) int { return strings.Compare(a.Name, b.Name) })
	for i := 1; i < len(p); i++ {
		if p[i].Name == p[i-1].Name {
			return p[i].Name, true
		}
	}
	return "", false
}

// Get returns the value of a parameter, and whether it was sent.
func (p Params) Get(name string) (string, bool) {
	for i := range p { // faster than a binary search, because few names even have the right length
		if p[i].Name == name {
			return p[i].Value, true
		}
	}
	return "", false
}

func compareParamName(p Param, name string) int { return strings.Compare(p.Name, name) }

// Value returns the value of a parameter, or "" if it was not sent.
func (p Params) Value(name string) string {
	v, _ := p.Get(name)
	return v
}

// Prefix returns the parameters whose names start with prefix, in order.
func (p Params) Prefix(prefix string) Params {
	from, _ := slices.BinarySearchFunc(p, prefix, compareParamName)
	to := from
	for to < len(p) && strings.HasPrefix(p[to].Name, prefix) {
		to++
	}
	return p[from:to]
}
