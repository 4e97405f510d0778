// Package transport carries everything that the nodes of one region say to each
// other over a single listener: Raft's streams and the internode calls.
//
// Both sides of every connection prove themselves with a certificate of the
// region's own CA, under TLS 1.3 only. A certificate names its node in one URI:
//
//	spiffe://meridian/<region>/<node id>
//
// The ALPN value decides what a connection is for, with no fallback:
// meridian-raft/1 for Raft streams, meridian-rpc/1 for gRPC, meridian-join/1 for a
// host that has a token in place of a certificate. But for its one request, nothing
// that a peer sends is parsed before its certificate was checked, and what may arrive
// until then is bounded in bytes, time and number of connections.
//
// A [Transport] is the listener with its connections, and a [CA] issues certificates.
// It may import authority, clusterpb, store and crypto, and knows neither the node nor HTTP.
package transport
