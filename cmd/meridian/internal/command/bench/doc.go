// Package bench is `meridian bench`: it puts load on a region and tells what came of it.
//
// A case is one action with its parameters; a run sends a mix of them, or alternates each
// with the ceiling, the least that such a server can do; a report has the figures.
//
// It decides what is called, package bench how fast: that sends, signs and counts, and
// knows nothing of verbs. Only main imports this one.
package bench
