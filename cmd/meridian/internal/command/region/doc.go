// Package region implements the commands for a region as a whole: `meridian status` (health), `meridian cluster`
// (members, certificates and feature level) and `meridian region` (trust between regions).
//
// `meridian status` builds a regionStatus from the best source that responds. The ops listener of any node reports on
// all members (statusFromOps). Without one, the command probes the API endpoints, which show less (statusFromAPI). If
// this host's own node is down, it asks the other members on their cluster ports.
//
// Health is evaluated from a caller's point of view: which nodes serve reads and cryptographic calls, whether writes
// are accepted, and how many more nodes may fail.
package region
