// Package daemon runs one node of a region as a long-lived process. It connects a node.Node to the API
// listeners, the ops endpoints (health, readiness, metrics and status), the log, signals and systemd. Run is the
// entry point, and CheckFiles checks a configuration without starting anything.
//
// The order of the start matters:
//
//  1. The ops endpoints are served first and closed last, so that they can always report on the node.
//  2. The other ports are bound and the configured files are read, so that a port conflict or a mistake in the
//     configuration fails immediately.
//  3. The node is opened, which may wait a long time for the other members. In a new region it then waits
//     until all of the first hosts have joined.
//  4. Only then do the API ports start listening. Until that point connections are refused, and clients fail over
//     to another node.
//
// On shutdown the API is drained before the node transfers leadership and closes.
//
// The package links the whole server, and only the server command imports it. Other code that needs a server starts
// one as a child process or, like the setup commands, is handed that command's Run function.
package daemon
