// Package loadgen generates load on the API and measures it, for `meridian bench` and the performance tests.
//
// Run sends a weighted mix of Cases over keep-alive connections, in a closed loop or at a fixed rate, and returns
// latency Histograms and error counts. Baseline is a minimal server to compare CPU time with.
//
// The package has its own request Signer and HTTP connection (Conn) instead of using package client. They cost
// much less per request, so that the load generator does not limit the measurement.
package loadgen
