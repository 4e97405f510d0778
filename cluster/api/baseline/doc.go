// Package baseline serves the least that a key service over HTTP can do, so that the cost of everything else can be
// told as a ratio: it parses a request, verifies one HMAC-SHA1 (signature V1), seals one plaintext with XAES-256-GCM and
// answers in JSON. There is no memory of nonces, no policy, no look-up of a key, no lease, no audit and no metrics. It
// is an ordinary net/http handler, written with care but without pools, and must never serve anyone but a benchmark.
//
// It imports crypto alone.
package baseline
