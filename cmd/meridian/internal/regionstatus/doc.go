// Package regionstatus fetches and evaluates the health of a region, for `meridian status` and the console.
//
// [Target.Fetch] builds a [Status] from the best source that responds. The ops listener of any node reports on all
// members. Without one, it probes the API endpoints, which show less. If this host's own node is down, it asks the other
// members on their cluster ports. [Describe] gets the report of an ops listener through the API instead.
//
// Health is evaluated from a caller's point of view: which nodes serve reads and cryptographic calls, whether writes
// are accepted, and how many more nodes may fail.
package regionstatus
