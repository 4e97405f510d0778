// Package report describes a migration from its journal and output, as JSON or Markdown, without calling a region.
// The JSON field names of a [Report] are part of the command line's stable output.
package report
