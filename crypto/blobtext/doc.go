// Package blobtext parses ciphertexts in the text forms that databases, editors and shells produce. It writes a
// replacement ciphertext in the same form, so that the application that reads it finds the form that it expects. The
// forms are:
//
//   - standard or URL-safe Base64, with or without padding
//   - hexadecimal: bare (at least 64 digits), PostgreSQL's \x..., MySQL's and SQL Server's 0x..., and SQLite's X'...'
//   - Vault's vault:v1:..., which is returned as it is, and replaced with standard Base64
//   - any of these split into lines, in double quotes, or surrounded by whitespace
//
// [Parse] reads a single value. [ParseFile] reads a file that holds one ciphertext, which may also be binary or UTF-16.
// All readers of ciphertexts use one of these functions, so every command accepts the same forms. The package imports
// only the standard library.
package blobtext
