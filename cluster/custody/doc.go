// Package custody manages the keys that open a region's keyring, and rotates the keyring.
//
// The list of key holders and the progress of a rotation are part of the encrypted keyring. Every change is therefore
// one SetKeyring command for the next generation, which any unsealed node can propose, and which is built again if
// another change came first.
//
// Each node keeps its own node key up to date ([Custody.KeepNodeKey]). The leader runs rotations ([Custody.Lead]):
//
//  1. Every node replaces its node key. That shuts out a leaked node key.
//  2. A new KEK becomes current.
//  3. Every wrapped secret is rewrapped.
//  4. The old KEKs are retired.
//  5. Every node replaces its node key again, so that none remains that has ever opened an old KEK.
//
// The package may import keys and store. It knows nothing about Raft.
package custody
