// Package pair holds the rules for paired regions. Like package replica, it does no I/O and reads no clock: its
// functions take a record and change or judge it. Package store applies them to a region's state, and package
// cluster/replicate carries the messages.
//
// # Invariants
//
// The simulation in cluster/api/pairsim_*_test.go checks these:
//
//  1. While neither region reports anything missing, every ciphertext of a paired key decrypts in both.
//  2. Once the regions have exchanged messages, and have rejoined after a takeover, a revoked key, user or access key
//     serves in neither, unless a region that had seen the revocation lifted it.
//  3. An access key is never allowed a call on a key of its own home that every state of that home denied.
//  4. While neither region reports anything missing, both decide each request of a paired user on a paired key alike.
//  5. A takeover and a rejoin lead from every state to an active pair.
//  6. A home that has cancelled every deletion of a key keeps the key, unless it loses data or an operator accepts the
//     loss.
//  7. While neither region reports anything missing, no version that a home has replaced is the primary one, unless
//     that home has lost data.
//  8. No paired region but a survivor purges a key that the other has kept, unless its copy was deleted with --here.
//  9. Without consent, a rejoin deletes no copy that is not pending deletion, and shortens the life of no material.
//  10. After a rejoin, a global change reaches the replicas that either region had recorded.
//  11. In an active pair, no object has two homes, and each has one unless a handover is running.
//  12. A handover changes the outcome of no cryptographic call, rejects no disable, and loses no acknowledged write.
//  13. No key is deleted or purged during a handover.
//
// # Homes and revocations
//
// Each key, user and policy has a home region, which alone changes it. A paired key is a replicated key whose regions
// include the partner, and its home is its primary region. A local object stays in its region. Issuers have no home
// (see package workload).
//
// Either region may disable a key, a user or an access key. Each region records the time of its last revocation of the
// object, and the home records which of those times it has lifted. The regions merge these times by taking the maximum.
// So an enable lifts only the revocations that the home had seen, and no clock is compared with that of another region.
// Scheduling a deletion and deleting imported material count as revocations too. A change of a key's tags or policy
// waits for the partner like a revocation, because it can take a permission away. A change with the scope "region"
// affects only one copy, as it does for a single replica.
//
// # Permissions
//
// The sender exchanges the two regions and the two accounts in each policy, and checks that every resource then matches
// the same keys. If that is not so, the policy denies everything in the partner, or the key is disabled there. A user
// that lacks one of its policies is not served there either. A user that was created in the partner reaches a local key
// only through a statement that names the key's id, or through the key's policy.
//
// # States
//
//	state      entered by                     serves paired users  sends             accepts
//	active     pair, or the end of a rejoin   yes                  all changes       all changes
//	survivor   takeover                       yes                  only revocations  nothing
//	lost       contact with the survivor      no                   nothing           revocations
//	restored   a restore or a recovery        no                   nothing           nothing
//	merging    rejoin, in the survivor        yes                  nothing           the other region's state
//	returning  rejoin, in the other region    no                   its whole state   the survivor's state
//	ended      unpair, or the notice of it    yes, as its own      nothing           nothing
//
// After a change of state, the leader converts the existing objects in batches. A takeover makes the region the home of
// each object, and removes the partner from each key, which ends the wait of rotations and deletions. A key that has a
// replica in a third region is left to a promotion, because that region must be asked. If it is ahead, the key follows
// it until its changes have arrived. A survivor that ends the pair still reports the state survivor to its partner.
//
// # Erasure
//
// The following region never destroys a key on its own. It deletes its copy when the home reports the deletion. A
// takeover postpones such a deletion by [DeletionDelay], because a cancellation may have been lost. Only the home
// undeletes a key. If a region has destroyed a key that the other still has, it can never hold that key again, and its
// status reports that.
//
// Both regions may have confirmed a deletion that one of them later cancels, so only a fresh confirmation erases:
//
//   - An active region purges a key directly after its partner has reported the same generation, the state active, and
//     its own copy. The partner must have this region's last change of the key. The follower also waits until the home
//     has purged the key, because the home can undelete it until then.
//   - A survivor purges alone, from three days after its takeover. In the other states, a region holds its paired keys.
//   - A rejoin needs consent for the copies that [IsKept] and [Outlasts] find. Both its review and its merge check that.
//     The survivor deletes no paired key until the returning region has heard of that deletion.
//
// The leader's job applies the first two rules. The index of due keys must not, because it follows from the records.
//
// # Names
//
// Both regions serve reads, cryptographic calls and disables of paired objects under either region's name. Only a
// survivor, or the taker of a handover, applies other changes under its partner's name: see [CarryNames]. Package
// actions has the rules for requests.
//
// # Handover
//
// A handover moves the homes of an active pair from one region, the giver, to the other, the taker. No object is
// transferred: each region rewrites its own records, the giver first. The link keeps delivering revocations.
//
//	phase      region  entered by                             accepts other changes
//	expecting  taker   the operator                           of its own objects
//	giving     giver   the operator, once the taker expects   no
//	given      giver   its last batch                         no
//	taking     taker   a complete request of a given region   no
//	done       both    the taker's last batch, or its report  yes
//
// The giver gives up an object only if the taker has accepted its last change. Only the giver cancels a handover, and
// only until an object has moved. The taker learns that from its report: see [HasLeft]. Any change of the pair's state ends
// a handover, because the conversion then decides the homes.
//
// Two kinds of keys keep their home. A key with a third region does, because that region must be asked. A soft-deleted
// key does, because the taker may have no copy to undelete, or an old one: such keys are never transferred.
//
// # Rejoining
//
// The returning region first sends its whole state, which the survivor merges:
//
//   - Keys and key versions that only the returning region has are kept, whatever the limits.
//   - Users that only it has are kept, but disabled. If the name is taken, the user's id becomes its name.
//   - Its revocations that the survivor has not lifted are applied. Its deletions only disable.
//   - If it changed permissions in a way that the survivor never received, the two versions are compared. A change that
//     only grants is dropped. A change that only restricts is taken over, unless the survivor has changed the same
//     object. In any other case the affected users or the key are disabled.
//   - A deletion that it has cancelled or undone leaves the key disabled, and deletion protection that it has set
//     stays. Only a change that the survivor never received counts, so an older backup cancels nothing. The outbox
//     dates such a change like one of permissions, so the previous rule may disable a key because of it.
//   - Its primary version replaces the survivor's if it had replaced that one. See [HasReplaced].
//   - The replicas that only it has recorded are kept. See [MergeRegions].
//   - A key that cannot be transferred blocks the merge, because the returning region may have its only copy.
//
// The test TestEveryFieldHasAMergeRule in package store lists the rule for each stored field.
//
// The survivor then sends its whole state, and is the home of everything. The returning region serves again when that
// transfer is complete.
//
// A region whose pair has ended keeps the deletions of shared users and access keys in its outbox, so that a later
// rejoin does not bring them back. So does a region that was restored from before its pairing.
package pair
