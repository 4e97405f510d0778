// Package key implements the actions that manage keys: creation, listing, state changes, versions and rotation,
// imported material, aliases, tags and key policies. The actions that use keys are in package crypt.
//
// A write handler validates its parameters, checks the permission on the key and proposes a command. The state machine
// then decides whether the key exists and whether its state and the limits allow the change. A handler that checks
// these earlier does so to avoid wasted work. Key material enters a command only in wrapped form.
package key
