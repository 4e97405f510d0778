// Package api serves the Alibaba Cloud KMS API (version 2016-01-20), parts of RAM and STS, and Meridian's own actions
// over HTTP. Requests are signed forms; responses are JSON or XML.
//
// A [Server] passes each request through these packages:
//
//  1. conns attributes the connection to a client and limits connections.
//  2. wire parses the request.
//  3. auth verifies the signature and rejects replays. Only the exchange of a workload's token has no signature.
//  4. actions authorizes the request and runs its handler, which is in a package below actions.
//  5. wire encodes the response.
//
// To add an action, follow the steps in the documentation of package actions.
//
// The server charges each request's memory to its sender, and completes the request's audit record before it responds.
// Requests carry plaintext, even in the query string, so neither a query nor the arguments in a panic's stack are ever
// logged.
//
// # Connections during an outage or a handover
//
// A node that is not ready ends its connections, so that their clients reach another node. If all nodes fail, the
// clients come straight back, and their handshakes would slow the recovery. So the node makes them back off: a
// connection that was opened 3 s into the outage ends at 9 s, and the next at 27 s. The node also keeps its connections
// while it has a lasting queue of handshakes. Up to 10 connections a second are exempt from both rules, so a few
// clients never wait.
//
// During a handover, a node delays its responses to paused changes, so that the client's retry can succeed. It holds at
// most half as many as [Limits.ConnectionsPerAddress], and 90 on one connection. The limits on all connections and on
// request memory also cap the total. Further changes get their 503 immediately, so that a disable still gets through.
//
// # The cost of a call
//
// Asymmetric calls avoid thread switches. A worker takes up to seven more queued requests of the same access key,
// starts none after 10 ms, and responds to all together.
//
// # Tests
//
// The tests here cover HTTP, connections, limits, signatures and shutdown. Those of the actions call a whole [Server]
// too, and are in the directory tests:
//
//	actions   keys, cryptography, batches, migration and the audit log; also generates docs/api.md
//	aws       the AWS API
//	users     users, policies, workloads and sign-in
//	pairs     replicas and pairs, with the simulation of paired regions
//	apitest   the harness that they all share
package api
