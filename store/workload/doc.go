// Package workload has the rules for the issuers of workloads' tokens, and for the trust of users in their subjects.
//
// A trust is stored as an access key of its user. So everything that protects access keys protects trusts too: they
// follow to a partner, a restore does not revive them, and the keyring's rotation rewraps their secrets.
//
// A trust's restrictions only grow, an issuer's removal is permanent, and its key sets are ordered. So two regions, or a
// backup and a revocation list, merge what they know in any order without undoing a revocation.
//
// The package has no I/O, and depends on no clock. Package cluster/access/oidc verifies tokens, and package cluster/access
// issues sessions.
//
// # Issuers and trusts
//
// An issuer has an id that is never reused, the claim iss, audiences, and public keys. Only the keys ever change, so a
// session needs to name neither an audience nor a revision. Many clusters share one iss, so a token is always verified
// with the keys of the issuer that a trust names, and never looked up by its claim.
//
// A trust names one issuer, one pattern for the subject, and the claims that a token must have. These three are its
// identity, and never change. It is not a policy document: with so little to express, the region can reject a trust
// that admits strangers, and two regions can merge their revocations. Claims are checked only in the exchange.
//
// # Revocation
//
// Each call checks the user, the trust and the issuer on its own view of the state. A write carries the trust's id, and
// has no effect if a revocation is applied first.
//
//   - A removed trust is deleted. It is only marked inactive if another region has a copy, or if no other trust has the
//     time at which the user's sessions were ended. Adding it again creates a new secret.
//   - A subject that is removed from a wildcard becomes an exception in the trust.
//   - Ending a user's sessions stores a time in each trust. A session repeats the time that it saw, so no clocks are
//     compared.
//   - A removed issuer leaves a record without keys, which stays forever.
//   - A lock-out belongs to the issuer, so it also covers later trusts. A lifted one stays stored, and still rejects
//     the sessions and tokens from before the lift.
//
// Ending the sessions also rejects each token whose iat is not in a later second, or is missing, because a thief would
// otherwise exchange it again. That check does compare clocks: an issuer whose clock is ahead can have a token accepted
// that is up to a minute older.
//
// A restore ends all sessions. The revocation list has the removed trusts, the exceptions and times, the
// lock-outs, the grants, and the latest record of each issuer. The restore takes only revocations from it: an issuer
// keeps the keys that both the backup and the list have, and its URL is polled only if both name the same.
//
// # Other regions
//
// In a pair, a trust follows with its secret, so a session works in both regions. The regions recognize a trust by its
// issuer, subject and claims, because a new secret has a new id. So a trust that is removed and added again during a
// partition keeps its exceptions.
//
// An issuer has no home. Its removal wins over every other change, and otherwise the later set of keys does. Only the
// region in which root set the URL polls it, because the same URL may name another server elsewhere. The other region
// polls while the first is unreachable, and after a takeover. In a rejoin, the returning region can remove keys of an
// issuer but cannot add any. An issuer that only it has is kept, and no enabled user trusts that.
//
// Lock-outs have no home either. Each follows on its own, and merges like the revocation of a user: a lift undoes only
// the lock-outs that its region has seen, and a returning region's lifts do not count.
//
// A user export carries trusts, issuers and lock-outs, but no grant and no secret of a trust, so the workload exchanges
// its token again in the other region. A session of an unknown trust gets the error of an expired one, which makes
// current SDKs do that.
package workload
