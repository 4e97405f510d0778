// Package replicas holds the client-side procedures for keys that are in several regions, which `meridian key replica`,
// `key promote` and `region takeover` share.
//
// A [Promotion] makes a region the primary region of keys. It calls their other regions through [Sessions], and uses a
// [CopyCheck] to find revocations that those regions have missed. [ForEach] works on many keys concurrently.
package replicas
