// Package rowfile reads and writes rows that hold a ciphertext, as JSON lines, CSV or TSV, optionally compressed. It
// accepts the variants that spreadsheets, editors and database exports produce.
//
// A [Format] returns one [Row] at a time and encodes each row again with its [Outcome]. Fields that it does not
// interpret are copied byte for byte, and a malformed row is returned with a [RowError], so no row is ever dropped.
// Directories and database tables use the same Row type.
//
// The package knows nothing about regions or runs, and imports only crypto and its subpackages.
package rowfile
