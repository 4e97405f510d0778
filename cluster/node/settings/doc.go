// Package settings holds the parts of a node's configuration that can be defaulted and checked without running a node:
// timeouts, node ids, the initial voters, and whether a data directory is in use. The command line reads a host's
// configuration with it, so it must not depend on Raft or the store.
package settings
