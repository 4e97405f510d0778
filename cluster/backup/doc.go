// Package backup has the files by which a region outlives its hosts.
//
// A backup is a [Manifest], the records of the state, and a trailer that only the region's keyring can make. It is written and
// read as a stream, so it can be checked and compared without a disk. Key material in it is wrapped as in the state.
//
// A [List] names the keys that are out of use. It is small and written at each change, so that the restore of an older backup does
// not bring them back. A [Scheduler] keeps both in a folder. Making a node of them is for package cluster.
package backup
