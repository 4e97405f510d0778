// Package authority issues the certificates of a region: those by which its nodes know each other, and those of its API.
//
// The nouns: an [Authority] signs for a [Subject]; a [Renewer] keeps a node's certificate files fresh. A key is made once, on its
// host, and never leaves it: a renewal is a new certificate for the same key. The package knows neither node nor network.
package authority
