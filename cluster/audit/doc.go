// Package audit tells a node's trail who did what.
//
// The nouns: a [Recorder] is opened with its node. It writes the lines of what the region does itself, signs checkpoints and exchanges
// them with the other nodes. A [Record] gathers what one request has touched, until its lines are written. A [Query] asks all members
// for a [Page] of lines behind a [Cursor].
//
// Below it: trail is the files, verify judges them without a server, and usage counts who uses which key.
package audit
