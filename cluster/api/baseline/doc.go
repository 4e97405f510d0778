// Package baseline is a minimal key service that benchmarks compare Meridian with. Its [Handler] parses a request,
// verifies one HMAC-SHA1 (signature V1), encrypts one plaintext with XAES-256-GCM and responds in JSON. It has no
// replay protection, policies, key lookup, leases, audit log or metrics, so the ratio of the two throughputs shows the
// cost of those features.
//
// The handler is ordinary, careful net/http code without buffer pools. It must never serve anything but a benchmark.
// The only project package that it imports is crypto.
package baseline
