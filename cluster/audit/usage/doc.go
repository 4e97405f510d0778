// Package usage counts which principal uses which version of which key, so that an operator can see the effect of a
// change, such as disabling a key, before making it.
//
// Each node has a [Counter], which counts in memory and adds the counts to a file every minute. [Gather] queries all
// nodes and returns a [Report]. The report says since when the counts are complete. Counts may be missing from before
// a crash, a corrupt file, a run of a build that does not count, a restore of the region, or the removal of a node.
//
// # File format
//
// The file is a bbolt database. Numbers are big-endian, and each value ends with the CRC-32 of its key and itself.
//
//	bucket head:     "1"          -> since, removal time (Unix ms), removed nodes, process that closed the file
//	bucket versions: key, version -> calls, last use (Unix s); kept as long as the version exists
//	bucket days, with a nested bucket for each day (4 bytes, days since 1970, UTC):
//	                 'k', key, principal    -> calls, last use
//	                 'u', principal, 0, key -> the same
//
// A file that cannot be understood is deleted, and counting starts again. It can hold gigabytes, so it is read whole
// only once after a start. Each transaction verifies the pages that it uses, and changes a bounded number of them.
package usage
