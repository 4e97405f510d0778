package client

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"sync"
)

// batchCall collects the parameters of a batch action. It writes the items straight into a JSON array. Unlike
// encoding/json, it leaves no other copies, so wiping that array wipes every copy of a plaintext.
type batchCall struct {
	action   string
	defaults parameters
	items    []byte // the array, without the closing brackets of the last item and of itself
	added    int    // the number of items
	err      error  // the first parameter that could not be encoded
}

// itemBuffers holds wiped buffers for batchCall.items, because garbage collection is a large part of a batch's cost.
var itemBuffers = sync.Pool{New: func() any { return new([]byte) }}

func newBatchCall(action string) *batchCall {
	return &batchCall{action: action, defaults: parameters{}, items: *itemBuffers.Get().(*[]byte)}
}

// release wipes the array, and leaves its buffer to another call.
func (b *batchCall) release() {
	clear(b.items)
	itemBuffers.Put(new(b.items[:0]))
	b.items = nil
}

// reserve makes space for n more bytes.
func (b *batchCall) reserve(n int) {
	old := b.items
	if needed := len(old) + n; needed > cap(old) {
		b.items = append(make([]byte, 0, 2*needed), old...)
		clear(old)
	}
}

func (b *batchCall) write(text string) {
	b.reserve(len(text))
	b.items = append(b.items, text...)
}

// addItem starts an item, whose parameters the caller then sets.
func (b *batchCall) addItem() {
	b.added++
	if b.added == 1 {
		b.write("[{")
	} else {
		b.write("},{")
	}
}

// finish returns the complete array, which is valid until release.
func (b *batchCall) finish() []byte {
	if b.added == 0 {
		return []byte("[]")
	}
	b.write("}]")
	return b.items
}

func (b *batchCall) writeName(name string) {
	if b.items[len(b.items)-1] != '{' {
		b.write(",")
	}
	b.write(`"`)
	b.write(name)
	b.write(`":`)
}

// setBytes sets a parameter of the last item to the Base64 encoding of data.
func (b *batchCall) setBytes(name string, data []byte) {
	b.writeName(name)
	b.write(`"`)
	b.reserve(base64.StdEncoding.EncodedLen(len(data)))
	b.items = base64.StdEncoding.AppendEncode(b.items, data)
	b.write(`"`)
}

// setOptional sets a parameter of the last item unless its value is empty.
func (b *batchCall) setOptional(name, value string) {
	if value == "" {
		return
	}
	b.writeName(name)
	b.write(`"`)
	start := 0
	for i, c := range []byte(value) {
		if c < ' ' || c == '"' || c == '\\' {
			b.write(fmt.Sprintf(`%s\u%04x`, value[start:i], c))
			start = i + 1
		}
	}
	b.write(value[start:])
	b.write(`"`)
}

// setContext sets an encryption context of the last item, or the default if there is no item yet. An item's context
// that is empty but not nil is sent, because it overrides the default.
func (b *batchCall) setContext(name string, pairs map[string]string) {
	if pairs == nil || b.err != nil {
		return
	}
	if b.added == 0 {
		b.err = b.defaults.setContext(name, pairs)
		return
	}
	b.writeName(name)
	if b.writePlainContext(pairs) {
		return
	}
	encoded := parameters{name: "{}"}
	if err := encoded.setContext(name, pairs); err != nil {
		b.err = fmt.Errorf("%w (item %d)", err, b.added-1)
	}
	b.write(encoded[name])
}

// writePlainContext writes a context that needs no escapes, and reports whether it did. For items that each have their
// own context, encoding/json would be the client's largest cost.
func (b *batchCall) writePlainContext(pairs map[string]string) bool {
	sorted := make([][2]string, 0, 8)
	for name, value := range pairs {
		if name == "" || mayNeedEscapes(name) || mayNeedEscapes(value) {
			return false
		}
		sorted = append(sorted, [2]string{name, value})
	}
	slices.SortFunc(sorted, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	b.write("{")
	for _, pair := range sorted {
		b.writeName(pair[0])
		b.write(`"`)
		b.write(pair[1])
		b.write(`"`)
	}
	b.write("}")
	return true
}

func mayNeedEscapes(text string) bool {
	return strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' })
}
