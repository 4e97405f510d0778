package rowfile

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
)

// ErrNoMember is the [ErrHeader] of JSON lines, of whose rows the first were looked at. They can be read all the same.
var ErrNoMember = fmt.Errorf("%w: none of the first rows has", ErrHeader)

// memberNames are those of some rows, without regard to letter case and blanks around them.
type memberNames struct {
	object object
	names  map[string]bool
}

func (n *memberNames) add(line []byte) {
	if n.object.split(TrimEnd(bytes.TrimPrefix(line, []byte(byteOrderMark)))) != "" {
		return
	}
	if n.names == nil {
		n.names = map[string]bool{}
	}
	for _, m := range n.object.members {
		n.names[strings.ToLower(strings.TrimSpace(string(m.name)))] = true
	}
}

func (n *memberNames) has(name string) bool { return n.names[strings.ToLower(strings.TrimSpace(name))] }

// HasMembers reads JSON lines until it has seen each of the names: a member that few rows need may first come far down.
func HasMembers(r io.Reader, names []string) bool {
	input := feedOf(r)
	missing := slices.Clone(names)
	var seen memberNames
	for {
		line, err := input.line()
		seen.add(line)
		missing = slices.DeleteFunc(missing, seen.has)
		if len(missing) == 0 || err != nil {
			return len(missing) == 0
		}
		clear(seen.names) // memory does not grow with the input
		input.settle()
	}
}
