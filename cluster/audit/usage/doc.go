// Package usage counts who uses which version of which key, so that a change can be looked at before it is made.
//
// Each node has a [Counter]. It holds what was counted since the last save, and adds that to a file each minute. [Gather] asks all
// nodes, and says since when their counts are whole: they are not from before a kill, a damaged file, a run of a build that does not
// count, a restore of the region, or the leaving of a node.
//
// # The file
//
// It is bbolt's. Numbers are big-endian, and each value ends with the CRC-32 of its key and itself.
//
//	bucket head:     "1"                 -> since, left (Unix ms), removed nodes, the process that has closed it
//	bucket versions: key, version        -> calls, last use (Unix s); stays as long as the version does
//	bucket days, and in it one for each day (4 bytes, since 1970, UTC):
//	                 'k', key, principal    -> calls, last use
//	                 'u', principal, 0, key -> the same
//
// A file that is not understood counts as none.
package usage
