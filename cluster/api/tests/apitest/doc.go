// Package apitest is the harness for the tests of package api and of the suites in api/tests.
//
// A [Harness] is a whole server on a real store, without Raft and with a clock that stands still. It signs requests with
// its own code. It checks each response against the audit log, and against the errors in the table of actions. A [Peer]
// is such a region that others reach over TLS. [Fixtures] has a valid request for each action.
//
// A helper belongs here only if several suites use it.
package apitest
