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
//
// # Holders
//
// Every change produces the next generation, encrypted under a new random generation key. Each holder's key file yields
// an HPKE key pair and an authentication key. The keyring lists the public key and the authentication key of each
// holder, so a node can give a new generation key to a recovery key that stays offline. Each holder's copy of that key
// has a MAC under its authentication key. A node that cannot open the generation in its state is sealed.
//
// A region that has only root.key uses format 1, which has no holders. The first added holder or rotation converts it.
//
// The region secret is the HKDF-Extract of the first KEK. It unwraps nothing and never changes. Audit checkpoints,
// context digests, fingerprints of imported material, join tokens and the MACs of issuers, backups and revocation lists
// derive from it, so they outlast rotations. Pagination tokens do not.
//
// # Why a rotation is safe
//
// Removing a holder or a node, or replacing a lost node key, adds a KEK in the same command and starts the rotation
// over. So does a second request to rotate, without the extra KEK. A sealed leader hands over to an unsealed voter.
//
//   - No write fails. If a write's secret was wrapped just before step 2, its node rewraps it and proposes it again. For
//     that, a node keeps retired KEKs in memory for a minute.
//   - No secret is stranded. From step 2 on, the state rejects any new secret under another KEK. Secrets under old KEKs
//     can therefore only become fewer, and before step 4 the leader unwraps every secret on one view to prove that none
//     is left. store/secrets.go lists all kinds of secrets, and a test compares it with the schema.
//   - A rewrap changes no revision, and skips a secret that has changed.
//   - No node loses its key. A node writes its new key beside the old one, reads it back through its provider, and then
//     proposes it. It deletes the old key only after it has applied that change. After a crash it tries both, and
//     proposes the same new key again.
//
// # Erasure
//
// Each holder records the log index at which the oldest KEK that it was ever given became current. Material that was
// destroyed up to that index is erased for that holder. A rotation renews this index for all node keys. The keyring also
// lists former holders: keys that were removed, and node keys that were lost instead of being deleted.
package custody
