// Package report summarizes migrations and stored ciphertexts without calling a region.
//
// A [Report] describes a run from its journal and output, as JSON or Markdown. A [Census] counts ciphertexts by the key
// version in their headers. The JSON field names of both are part of the command line's stable output.
package report
