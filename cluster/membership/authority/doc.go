// Package authority is the region's certificate authority (CA). It issues the certificates with which nodes
// authenticate to each other, and the TLS certificates of the API.
//
// A [CA] signs certificates for a [Subject], and a [Renewer] renews a node's certificate files. A node's private key is
// generated once on its host and never leaves it: a renewal issues a new certificate for the same key. The package does
// not use the network and does not depend on node.Node.
package authority
