// Package bench implements `meridian bench`, which puts load on a region and reports throughput and latency.
//
// A benchCase is one action with its parameters. A benchRun either sends a weighted mix of cases or, with --ceiling,
// compares each case's CPU time with that of the baseline, a server that does the minimum possible work. A benchReport
// holds the results.
//
// This package decides what to call. Package loadgen signs, sends and times the requests.
package bench
