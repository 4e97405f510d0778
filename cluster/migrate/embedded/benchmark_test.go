package embedded

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/crypto"
)

// prose returns at least size bytes of words in random order.
func (g generator) prose(size int) []byte {
	words := strings.Fields("The customer asked for a refund, because the order of 12 May had not arrived at her café. " +
		"We offered to send it again with another carrier and she accepted")
	var text []byte
	for len(text) < size {
		text = fmt.Append(text, words[g.IntN(len(words))], " ")
	}
	return text
}

// documents returns at least size bytes of JSON.
func (g generator) documents(size int) []byte {
	var text []byte
	for len(text) < size {
		text = fmt.Appendf(text, `{"id": %d, "trace": "%x", "active": true, "note": "%s\n"}`,
			g.Uint32(), g.uuid(), g.prose(60))
	}
	return text
}

// BenchmarkValues searches the ordinary values of a database, one after the other.
func BenchmarkValues(b *testing.B) {
	const total = 1 << 20
	g := newGenerator(6)
	inputs := map[string][]byte{
		"prose":   g.prose(total),
		"JSON":    g.documents(total),
		"binary":  g.bytes(total),
		"numbers": encoder(b, "Buffer in JSON")(g.bytes(total)),
		"escapes": encoder(b, "bytes of Python")(g.bytes(total)),
		"Base64":  []byte(standard(g.bytes(total))),
	}
	for name, data := range inputs {
		for _, size := range []int{128, 2048, total} {
			b.Run(fmt.Sprint(name, "/", size), func(b *testing.B) {
				s := NewScanner(func(h crypto.Header) { b.Errorf("found %v", h) })
				values := slices.Collect(slices.Chunk(bytes.Clone(data[:total]), size))
				b.SetBytes(total)
				for b.Loop() {
					for _, value := range values {
						s.ScanValue(value)
					}
				}
			})
		}
	}
}
