package rowfile

import (
	"bytes"
	"fmt"
	"io"
	"slices"

	"meridian/store/textfile"
)

// ErrNoField is the [ErrHeader] of JSON lines. Only the first rows were examined, so the caller may still read the
// input.
var ErrNoField = fmt.Errorf("%w: none of the first rows has", ErrHeader)

// fieldNames collects the field names of some rows.
type fieldNames struct {
	object object
	names  map[string]string // by [textfile.FoldName]
}

// add collects the field names of a line. It ignores a line that is not a valid JSON object.
func (n *fieldNames) add(line []byte) {
	if n.object.split(TrimLineEnding(bytes.TrimPrefix(line, []byte(byteOrderMark)))) != "" {
		return
	}
	if n.names == nil {
		n.names = map[string]string{}
	}
	for _, m := range n.object.fields {
		n.names[textfile.FoldName(string(m.name))] = string(m.name)
	}
}

func (n *fieldNames) has(name string) bool { return n.names[textfile.FoldName(name)] != "" }

// HasFields reports whether each of the names appears in some row of the JSON lines in r, in any spelling. It may read
// all of r, since a field that few rows need can first appear late. A read error counts as the end of the input.
func HasFields(r io.Reader, names []string) bool {
	input := feedOf(r)
	missing := slices.Clone(names)
	var seen fieldNames
	for {
		line, err := input.line()
		seen.add(line)
		missing = slices.DeleteFunc(missing, seen.has)
		if len(missing) == 0 || err != nil {
			return len(missing) == 0
		}
		clear(seen.names) // keep memory bounded
		input.commit()
	}
}
