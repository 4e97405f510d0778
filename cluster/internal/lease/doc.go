// Package lease implements read leases. They let every server of a Raft region
// serve linearizable reads from its own replica, without a round trip.
//
// It is pure: it opens no socket, starts no goroutine and reads no clock but
// the one it is given. Its owner delivers messages, calls [Node.Renew] when
// [Node.NextRenewal] says so, and acknowledges the writes that [Node.Await]
// releases. It may import only the standard library, and neither net nor os.
//
// # Promise
//
// Once a write has been acknowledged, no server of the region serves a state
// from before it: a server has applied the write, or it rejects reads. While a
// write is in flight one server may already show it and another not yet. A
// response that passed [Node.MayServe] may leave late if the process is paused
// after the check; its read then began before the write was acknowledged.
//
// # Idea
//
// A grant is self-contained: an expiry and an index. It stays sound whatever
// happens later, so it is never revoked and may be lost, duplicated or late. A
// leader acknowledges a write only when every server that may still hold a
// grant has applied the write, or its grant has expired. A new leader assumes
// that every server of its configuration holds a grant of some older leader.
//
// # Rules
//
// Tests name the rule that they check. D is the length of a lease, m the margin
// for clocks that run at different rates, R the time between renewals.
//
//  1. Clock. All times are CLOCK_BOOTTIME of the server that uses them; no two
//     servers' clocks are compared. When wall and boot clock have moved apart
//     by more than m, the server drops its grants and outstanding renewals, a
//     leader its echoes as well. (clock.go)
//  2. Names. A renewal is named (start, seq): start is raised once a process,
//     seq once a renewal. A leader ignores a renewal that is not above the
//     newest it took from that server. (messages.go)
//  3. Renew. The holder reads its Raft term first and its clock before it
//     sends; a lease is counted from then, so it ends early, never late.
//     (holder.go)
//  4. Take. A grant counts only if the holder's Raft term, read after the
//     receipt, is the grant's. Several grants are kept side by side until they
//     end. (holder.go)
//  5. Quorum time. x is the quorum-th newest of the times that the voters of the
//     latest configuration echoed in this term, the leader itself counting as
//     now: at x no quorum had voted beyond this term. (quorum.go)
//  6. Open. A leader grants and releases nothing before its barrier returned
//     in its term; all its state belongs to that one term. (term.go)
//  7. Grant. In this order: clock, leadership, x, the record that the server
//     may hold until x + D + m, the index c, the message. A server outside the
//     applied or the latest configuration, or marked leaving, gets a grant of
//     length 0, only to be echoed. (grant.go)
//  8. Serve. After the work, just before responding: some grant has not ended
//     and the index of the view that was read is at or above its c. (holder.go)
//  9. Ack. A holder reports its applied index as soon as new views show it.
//  10. Release. The leader passes a result on when it has applied it and every
//     other server has acked it or can hold no grant. A write waits only in the
//     state of the term that its log entry carries. (release.go)
//  11. New leader. Every server of its applied configuration may hold until
//     won + D + m. (release.go)
//  12. Fast. The bound of rule 11 may start at the quorum-th oldest of the
//     times since when the voters have kept no grant of an older term.
//     (release.go)
//  13. Stop. A server that stops drops its grants and notifies the leader.
//     (leave.go)
//  14. State goes forward: the owner never restores an older state.
//  15. Remove. A leader never removes itself; another only once it may hold
//     nothing, rule 11's assumption included. (leave.go)
//  16. Laggards. A grant has length only for a server that has applied what
//     the leader had applied when it handled the previous renewal. (grant.go)
//  17. No state is restored into a running region: a backup creates a new one,
//     and a recovery waits until all grants have expired. (the owner)
//
// # Why it holds
//
// Let a server respond under the grant {end, c} of term T with quorum time x,
// from view v, and let write i have been released by the leader of term T'
// before the read began.
//
//   - T' = T. If i was released before c was read, then c >= i and v >= i. Else
//     the release saw the grant's record: the server had acked i, so a view
//     opened later has it; or the record had ended, and the grant before it.
//   - T' > T. At x a quorum had not voted beyond T. The quorum that elected T'
//     shares a voter with it, so T' was won after x, and the grant ends before
//     won + D + m. The leader of T' knew the server and waited for its ack or
//     for that end. Under rule 12 the shared voter kept its grant at or after
//     x and reported that after it had left T, so the bound is not below x.
//   - T' < T. Write i was committed before T's barrier, so c >= i and v >= i.
package lease
