// Package oidc verifies the JSON Web Tokens that Kubernetes and CI systems give to workloads, and keeps the public keys
// of their issuers up to date. It accepts the algorithms RS256 and ES256. Verifying a token never uses the network.
//
// The leader polls each issuer's URL once a minute, and writes only changes. The usable keys of any well-formed set
// replace the stored ones, even if there are none, so a withdrawn key always stops working. A failed fetch changes
// nothing.
//
// A token that no stored key verifies makes its node poll early, at most every five seconds for each issuer, and the
// exchange waits for that poll.
package oidc
