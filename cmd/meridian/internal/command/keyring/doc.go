// Package keyring implements `meridian seal`: the commands that manage the keys that open a region's keyring, rotate
// the keyring, and show who can still open a destroyed key. The rules are in package custody, on the server.
package keyring
