// Package join defines the protocol by which a host becomes a node, and implements the host's side of it. The host
// sends one [Request] and receives one [Response], as JSON over TLS on the cluster listener of any member.
//
// The member authenticates with a node certificate from the CA whose fingerprint is in the [Token]. The host
// authenticates with the token's secret. Its TLS certificate serves as a certificate request, because it proves that
// the host has the private key.
//
// Instead of a token, both sides may have the join secret (see package joinsecret). A [Starter] then finds out from the
// other hosts whether to join their region or to found it.
//
// The package may import authority, joinsecret, roster and transport. It does not depend on node.Node.
package join
