// Package crypto implements a region's cryptography. It does not depend on storage, the network or the clock.
//
// Start with [SealBlob] to encrypt, and with [ParseBlob] and [Blob.Open] to decrypt. [NewCipher] makes their cipher
// from key material, which [Keyring.Wrap] protects at rest.
//
// Keys form a hierarchy. A root key, which a provider in package seal keeps outside the region's data, wraps the
// region's [Keyring] of key-encryption keys (KEKs). A KEK wraps the material of each key version, and a [Binding] ties
// the wrapped material to that version. Depending on the version's [Algorithm], the material becomes a [Cipher], which
// encrypts a caller's data into a [Blob] under an encryption [Context], or a [PrivateKey], which signs and decrypts. As
// in crypto/cipher, methods named Seal and Open perform authenticated encryption and decryption.
//
// The keyring, XAES-256-GCM, RSA and ECDSA on the NIST curves work with GODEBUG=fips140=only. Their primitives come
// from the Go Cryptographic Module, but this package derives the subkeys of XAES, outside that module. SM2, SM3 and SM4
// (github.com/emmansun/gmsm) and secp256k1 (github.com/decred/dcrd) fail in that mode with [ErrNotApproved], as do OAEP
// with SHA-1 and PKCS #1 v1.5 encryption. docs/design/cryptography.md describes all constructions and their limits.
//
// # How to add a key spec
//
// The table algorithms in algorithm.go is the only list of key specs. Other code asks what a key can do.
//
//  1. Add an [Algorithm] with the next number, and its row, at a new feature level (see docs/contributing/formats.md).
//     Another NIST curve needs no other code. Another RSA size needs a reserve in cluster/api/actions/key_pair_pool.go,
//     and a new family of key pairs implements pairFamily.
//  2. Add each new signature scheme to signatureSchemes, and its AWS name to cluster/api/internal/aws/names.go. For a new hash,
//     import its package here, and update the digest's description in cluster/api/actions/crypt/asymmetric.go. A scheme
//     also needs its entries in cluster/api/client/signer.go, and a new length of signatures or MACs belongs in
//     cmd/meridian/internal/command/crypt/proof.go.
//  3. Add the spec to this package's tests, with the standard's test vectors, to cluster/api/testdata/actions.json, to
//     the script key_types.txt, and to ApprovedSpecs if FIPS 140-3 approves it.
//  4. Update docs/guides/keys.md, docs/reference/aws.md and the generated files.
//
// A new usage also needs its actions, a value of --usage, a keyword of --allow, and a check in the backup drill
// (drill_keys.go).
package crypto
