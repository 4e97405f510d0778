// Package protocol defines the vocabulary that Meridian's servers and clients share: API versions, the names and kinds
// of actions, limits, error codes with their details, and the status that a node reports.
//
// It depends only on the standard library, so a client can use it without linking the server. Its string values and
// JSON field names appear on the wire and never change.
package protocol
