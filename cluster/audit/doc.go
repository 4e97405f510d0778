// Package audit records who did what on a node, and searches the audit logs of a whole region.
//
// Each node has a [Recorder]. It writes the records of requests and of the region's own actions, signs checkpoints,
// and exchanges them with the other nodes. A [PendingRecord] collects the details of one request until its records
// are written. [Recorder.Search] sends a [Query] to all members and returns the [SearchPage] after a [Cursor].
//
// A command is proposed only after its "begun" record has been written, and a response is sent only after its
// request's record has been written. The exceptions are unauthenticated and minor requests, which are sampled. If a
// crash interrupts a write, the next process looks up its outcome and adds the "ended" record.
//
// Subpackages: auditlog stores the files, verify checks copies of them offline, and usage counts who uses which key.
package audit
