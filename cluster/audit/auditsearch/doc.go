// Package auditsearch holds the parts of an audit search that servers and clients share: the names of events and
// outcomes, the translation of filter values, and the [Cursor] from which a search resumes. It does not depend on the
// server.
package auditsearch
