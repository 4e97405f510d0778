// Package join is how a host asks to become a node: one [Request] and one [Answer], as JSON over TLS on the cluster listener of
// any member.
//
// The member proves itself with a node's certificate of the authority that the [Token] names. The host proves itself with the token's
// secret; the certificate that it shows is its request for one, and proves that it has the key.
//
// The package may import authority, roster and transport, and knows no node.
package join
