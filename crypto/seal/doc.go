// Package seal keeps a region's root key separate from the region's data. A [Provider] uses the root key to wrap and
// unwrap the region's keyring, and the root key encrypts nothing else. The provider in this package reads the root key
// from a file.
//
// Within the project, the package may import only crypto and the file helpers under store.
package seal
