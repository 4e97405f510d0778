// Package crypt implements the cryptographic actions: symmetric encryption and data keys, asymmetric encryption and
// signatures, exports of data keys, the batch actions that move data keys between regions, and random passwords.
//
// All of them run on the local node and change no state. A symmetric action parses its input into the call's
// [actions.CryptoCall], and then checks the permission and the key's state and does the work on a single view. That is
// the server's hot path, so its handlers must not allocate needlessly. Asymmetric and batch actions are slow and run
// in a bounded queue. Plaintext is kept in scratch space or in a crypto.Secret, and is wiped after use.
package crypt
