// Package crypto implements a region's cryptography. It does not depend on storage, the network or the clock.
//
// Keys form a hierarchy. A root key, which a provider in package seal keeps outside the region's data, wraps the
// region's [Keyring] of key-encryption keys (KEKs). A KEK wraps the material of each key version, and a [Binding] ties
// the wrapped material to that version. Depending on the version's [Algorithm], the material becomes a [Cipher], which
// encrypts a caller's data into a [Blob] under an encryption [Context], or a [PrivateKey], which signs and decrypts. As
// in crypto/cipher, methods named Seal and Open perform authenticated encryption and decryption.
//
// The keyring, XAES-256-GCM, RSA and ECDSA on NIST P-256 use only the Go Cryptographic Module, so they work with
// GODEBUG=fips140=only. SM2, SM3 and SM4 (github.com/emmansun/gmsm) and secp256k1 (github.com/decred/dcrd) are outside
// that module. In FIPS 140-only mode they fail with [ErrNotApproved], as do OAEP with SHA-1 and PKCS #1 v1.5
// encryption.
package crypto
