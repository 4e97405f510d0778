// Package server is the server of a region: one node with its listeners, and the verbs for
// its configuration.
//
// A server binds its listeners first, so that a taken port or a mistake in the
// configuration is an error at once; a gate keeps the API's closed until the node can
// answer. The ops server tells of the node from the beginning to the end, and the
// supervisor, which is systemd, what it waits for.
//
// It imports all that a node is made of, and only main imports it: whoever else wants a
// server starts one as a process.
package server
