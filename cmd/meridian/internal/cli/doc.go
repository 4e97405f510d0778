// Package cli is what the verbs of the command line share.
//
// A Verb has the flags of those that call the API, and runs them in a Session: with a
// Target to call, a Printer for the result, and stdin for questions. A Key is what such a
// verb finds, shows and changes. Fail and UsageError make errors that know their exit
// code. A ReadyFile describes running regions.
//
// It knows no verb and imports no package that has one; what only one of them needs is
// theirs.
package cli
