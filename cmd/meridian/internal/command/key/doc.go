// Package key implements the commands that create, change and use the keys of a region: `meridian key`, `alias`,
// `encrypt`, `decrypt`, `file`, `reencrypt`, `datakey`, `sign`, `verify`, `public-key` and `mac`. It also implements
// the plugin for age.
//
// A command that changes a key prints a changeResult, and so does its --dry-run; `key replica` and `key promote` have
// results of their own. A destructiveChange also needs confirmation.
//
// The cryptographic commands read from an argument, a file or stdin, and write to a file or stdout
// (dataFlags). Output files get mode 0600. With --batch, package batchrows streams the rows.
//
// The ciphertexts and signatures of an asymmetric key do not identify the key or its version. The user therefore names
// the key, and the command tries each version unless a flag selects one.
//
// Under --explain-api, requests are printed instead of sent, so responses are empty. Commands then put placeholders
// where a value from an earlier response belongs.
//
// The server decides whether an operation is allowed, so a dry run makes its writes through CheckOnlyIf. This package
// checks only its own input, and the conditions that a dry run or a preview cannot ask the server about.
package key
