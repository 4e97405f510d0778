// Package clustertest runs the nodes of a region in one process, each with its own data directory, so that tests can
// write to them, read from them, and stop, kill or disconnect them.
//
// A [Cluster] is the nodes, and [Options] configure them. Inside [Simulate] they run on a simulated clock and an
// in-memory network, which makes a test independent of the machine's speed. Otherwise they use the real clock and
// loopback, as benchmarks need. Only tests import this package.
package clustertest
