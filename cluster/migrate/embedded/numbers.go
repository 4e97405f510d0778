package embedded

import (
	"cmp"
	"math"
	"slices"
)

// maxSortedItems bounds the items of one list that are put in the order of their indexes.
const maxSortedItems = 1 << 16

// isInList is true for the characters between the brackets of a list of numbers.
var isInList = func() (table [256]bool) {
	for _, c := range "0123456789-, \t\r\n\"':=>" {
		table[c] = true
	}
	return table
}()

// numbers decodes lists of signed or unsigned bytes in decimal, such as [1, 2, -3] or {"0":1,"1":2}.
type numbers struct {
	next       layer
	number     int
	hasDigits  bool
	isNegative bool
	isComplete bool // a separator has followed the digits, but a colon can still make them an index
	index      int
	hasIndex   bool
	items      []item // of the current list, which a serializer may have sorted as text: "0", "1", "10", "100"
	decoded    []byte
}

type item struct {
	index int32
	value byte
}

func (n *numbers) write(text []byte) {
	for at := 0; at < len(text); at = nextRun(text, at+1, &isInList) {
		for ; at < len(text) && isInList[text[at]]; at++ {
			n.read(text[at])
		}
		if at < len(text) {
			n.endList()
		}
	}
	n.flush()
}

func (n *numbers) read(c byte) {
	switch {
	case c-'0' < 10:
		if n.isComplete {
			n.endNumber()
		}
		n.number = min(n.number*10+int(c-'0'), math.MaxInt32/16)
		n.hasDigits = true
	case c == '-':
		n.endNumber()
		n.isNegative = true
	case !n.hasDigits: // as after the dash of an item in YAML
		n.isNegative = false
	case c == ':' || c == '=':
		index := n.number
		n.hasDigits = false
		n.endNumber()
		n.index = index
		n.hasIndex = true
	default:
		n.isComplete = true
	}
}

// endNumber adds the current number to the list, if it is a byte.
func (n *numbers) endNumber() {
	if n.isNegative {
		n.number = -n.number
	}
	if n.hasDigits && n.number >= math.MinInt8 && n.number <= math.MaxUint8 {
		if n.hasIndex {
			n.items = append(n.items, item{int32(n.index), byte(n.number)})
		} else {
			n.decoded = append(n.decoded, byte(n.number))
		}
	}
	if len(n.items) == maxSortedItems {
		n.sortItems()
	}
	n.hasIndex = n.hasIndex && !n.hasDigits
	n.number = 0
	n.hasDigits = false
	n.isNegative = false
	n.isComplete = false
}

func (n *numbers) endList() {
	n.endNumber()
	n.hasIndex = false
	n.sortItems()
}

func (n *numbers) sortItems() {
	slices.SortFunc(n.items, func(a, b item) int { return cmp.Compare(a.index, b.index) })
	for _, item := range n.items {
		n.decoded = append(n.decoded, item.value)
	}
	n.items = n.items[:0]
}

func (n *numbers) flush() {
	for chunk := range slices.Chunk(n.decoded, chunkBytes) {
		n.next.write(chunk)
	}
	n.decoded = n.decoded[:0]
}

func (n *numbers) end() {
	n.endList()
	n.flush()
	n.next.end()
}
