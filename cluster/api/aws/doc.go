// Package aws is the wire format of the AWS KMS API, and of GetCallerIdentity of AWS STS.
//
// It has no key logic, authorization or audit of its own. An [Exchange] translates a request into one of Meridian's
// actions with its parameters, which then runs like any other request, and translates the response or the error back.
// Package auth checks the signature.
//
// Every field of a request is either translated or rejected by name. To add an operation, add an entry to the table in
// operations.go, and a case to the test in package api that compares both APIs.
package aws
