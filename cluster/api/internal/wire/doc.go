// Package wire parses HTTP requests into a [Request], and encodes a [Response] or an [Error] as JSON or XML. It knows
// no secrets and no actions. A request's [Claim] is only checked for completeness here; package auth verifies it.
//
// Requests and responses carry plaintexts, in the query as well as in the body. The package therefore keeps them in its
// own buffers, which are wiped before reuse, and strings that point into those buffers are valid only until then.
package wire
