// Package auth authenticates API requests and protects against replays.
//
// A [Verifier] checks a request's V1 or V3 signature, its Host header and its timestamp, and returns the [Caller].
// [Nonces] then rejects a request whose nonce was used before. A node never accepts a request twice: if it may have
// lost nonces, as after a crash, it rejects the affected requests by their timestamps.
package auth
