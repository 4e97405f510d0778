// Package seal keeps the keys that open a region's keyring separate from the region's data.
//
// A [Key] comes from a key file. In a keyring of format 1 it is the root key, and wraps the keyring itself. In format 2
// a random generation key encrypts the keyring, and is encrypted to the [Holder] of each Key. A [NodeKey] is the Key of
// one node, which a [Protector] such as Vault or an HSM can encrypt on disk.
//
// Within the project, the package may import only crypto and the file helpers under store.
package seal
