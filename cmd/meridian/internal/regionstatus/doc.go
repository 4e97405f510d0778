// Package regionstatus fetches and evaluates the health of a region, for `meridian status` and the console.
//
// [Target.Fetch] builds a [Status] from the best source that responds. The ops listener of any node reports on all
// members. Without one, it asks the API endpoints for the same report, and probes them in case the caller is denied it.
// If this host's own node is down, it asks the other members on their cluster ports. [Describe] only asks the API for
// the report, and returns the error if that fails.
//
// Health is evaluated from a caller's point of view: which nodes serve reads and cryptographic calls, whether writes
// are accepted, and how many more nodes may fail.
package regionstatus
