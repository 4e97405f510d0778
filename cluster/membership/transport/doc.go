// Package transport carries all traffic between the nodes of one region over a single listener: Raft's streams and the
// internode RPCs.
//
// Every connection uses mutual TLS 1.3. A peer is authenticated by the key that the region has pinned for it, or else
// by the region's CA. A certificate names its node in one URI:
//
//	spiffe://meridian/<region>/<node id>
//
// The ALPN value selects the protocol, with no fallback: meridian-raft/1 for Raft streams, meridian-rpc/1 for gRPC, and
// meridian-join/1 for a joining host, which has a token instead of a certificate. Apart from the join request, nothing
// that a peer sends is parsed before its certificate has been verified. Unauthenticated connections are bounded in
// bytes, time and number.
//
// A [Transport] is the listener with its connections, and a [CA] issues certificates for development and tests. The
// package may import authority, clusterpb, fairshare, store and crypto. It depends on neither node.Node nor HTTP.
package transport
