// Package cli holds the code that the commands of the meridian binary share.
//
// An [APICommand] declares the flags of a command that calls the API. Package target decides where and as whom it
// calls. The command then runs in a [Session].
//
// The session embeds the typed client of package kms, and turns its errors into messages with exit codes.
// [ConfirmFlags] previews and confirms destructive changes.
//
// Commands wipe plaintext and key material after use. Copies can remain until the process exits, in Go's HTTP, TLS,
// JSON and YAML buffers and in strings, such as arguments, join tokens, database URLs and --explain-api output. So can
// the access key secret, the --root-key file, and the keys that init and join write.
//
// The subpackages hold exit codes (clierr), printing (cliout), --in and --out (dataio), process setup (process) and
// access to backup files (backupfile). None of these packages imports a command, and code that only one command needs
// belongs to that command.
package cli
