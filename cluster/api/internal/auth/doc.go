// Package auth authenticates API requests and protects against replays.
//
// A [Verifier] checks a request's V1 or V3 signature, its Host header and its timestamp, and returns the [Caller].
// [Nonces] then rejects a request whose nonce was used before. A node never accepts a request twice: if it may have
// lost nonces, as after a crash, it rejects the affected requests by their timestamps.
//
// Clock errors allow one more replay. A node that has crashed rejects requests dated before its restart, but not one
// that a fast client clock dated later, or whose time recurs because the node's clock is set back. If a new leader's
// clock is over 31 minutes ahead of its predecessor's, a write can be replayed once, at another node or at one that was
// killed since.
package auth
