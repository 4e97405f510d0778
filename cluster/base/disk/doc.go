// Package disk monitors a node's data directory. It tracks the free space on the volume, detects storage calls that
// hang, probes whether the disk accepts writes, and manages the marker files that tell the next start how the last run
// ended.
//
// A [Dir] is opened once per node and has a [Watchdog], with which callers register each storage call. A Dir also keeps
// a reserve file and deletes it when the volume is full, so that the node can keep serving reads while it rejects
// writes.
//
// The package may import store/durable and wait. It knows nothing about the contents of the files.
package disk
