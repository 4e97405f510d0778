// Package api answers the KMS API of 2016-01-20 over HTTP: requests are signed forms, answers are JSON or XML.
//
// A [Server] leads each request through four packages, and counts the memory that it holds on the way:
//
//	conns: whose connection -> wire: what it says -> auth: who signed it -> actions: the work -> wire: the answer
//
// Requests carry plaintext, in the query too: no query is ever logged, and no panic logs its arguments.
package api
