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
// The keyring, XAES-256-GCM, RSA, ECDSA on the NIST curves, Ed25519, ML-DSA and ML-KEM work with GODEBUG=fips140=only.
// Their primitives come from the Go Cryptographic Module, but this package derives the subkeys of XAES, outside that module.
// Version 1.0.0 of the module lacks ML-DSA, which then fails with [ErrNotInBuild]. SM2, SM3 and SM4
// (github.com/emmansun/gmsm) and secp256k1 (github.com/decred/dcrd) fail in that mode with [ErrNotApproved], as do OAEP
// with SHA-1 and PKCS #1 v1.5 encryption. docs/design/cryptography.md describes all constructions and their limits.
//
// # How to add a key spec
//
// The tables algorithms and signatureSchemes are the only lists of key specs and of signature schemes. Other packages
// ask what a spec or a scheme can do.
//
//  1. Add an [Algorithm] with the next number, and its row, at a new feature level (see docs/CONTRIBUTING.md). Give
//     each new signature scheme a row too. Another NIST curve needs no other code.
//  2. A new family of key pairs is one file, such as mldsa.go, that implements pairFamily. For imports it also
//     implements pkcs8Converter, and for a digest that depends on the key, keyHasher.
//  3. Remove the spec from unsupportedSpecs in cluster/api/internal/aws/names.go, if it is there. Another RSA size
//     needs a reserve in cluster/api/actions/key_pair_pool.go. A new MessageType of AWS needs code in
//     cluster/api/internal/aws/signing.go, and new options of Go's crypto.Signer in cluster/api/client/signer.go.
//  4. Add the spec to this package's tests, with the standard's test vectors, to cluster/api/testdata/actions.json, to
//     the lists store/testdata/apply-*.txt, to the script key_types.txt, and to approvedSpecs in
//     cluster/api/tests/actions/fips_test.go if FIPS 140-3 approves it.
//  5. Update the help of "meridian sign", docs/guides/keys.md, docs/reference/aws.md and the generated files.
//
// A new usage also needs its actions, a value of --usage, a keyword of --allow, and a check in the backup drill
// (drill_keys.go).
package crypto
