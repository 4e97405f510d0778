package actions

import (
	"net/http"
	"strconv"

	"meridian/cluster/api/internal/wire"
	"meridian/cluster/node"
)

// By default a response reflects every acknowledged write. These request headers ask for stronger guarantees. They are
// headers and not API parameters so that existing SDKs can send them, and they can only make a response fresher.
const (
	// HeaderConsistency takes the value ConsistencyLinearizable, which makes the node ask the leader for the current
	// log index.
	HeaderConsistency = "X-Meridian-Consistency"
	// HeaderMinIndex takes the X-Meridian-Index of an earlier response. The response reflects at least that index.
	HeaderMinIndex = "X-Meridian-Min-Index"

	ConsistencyLinearizable = "linearizable"
)

// parseReadOptions parses both headers. They affect only reads, because a write always goes through the Raft log.
func parseReadOptions(h http.Header) (o node.ReadOptions, _ *wire.Error) {
	if values := h[HeaderConsistency]; len(values) > 0 {
		if len(values) > 1 || values[0] != ConsistencyLinearizable {
			return o, wire.Invalid(HeaderConsistency, "the only supported value is "+ConsistencyLinearizable)
		}
		o.Linearizable = true
	}
	if values := h[HeaderMinIndex]; len(values) > 0 {
		index, err := strconv.ParseUint(values[0], 10, 64)
		if len(values) > 1 || err != nil {
			return o, wire.Invalid(
				HeaderMinIndex, "it must be a single integer, taken from X-Meridian-Index of an earlier response",
			)
		}
		o.MinIndex = index
	}
	return o, nil
}
