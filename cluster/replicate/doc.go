// Package replicate keeps multi-region keys in step between regions. Package store/replica has the rules that a region
// applies to its own state; this package sends and receives the messages, and runs the operations that involve several
// regions.
//
// Two regions are linked by a secret, which authenticates requests and responses in both directions. There is one
// request. It carries a share (a description) of each key, and the response has a report on each. If a report lists
// missing versions, the primary region sends their material in a second request, encrypted to the receiver's pinned
// transport key. A response never changes a key, and acknowledgements are never stored: whoever needs one asks again.
//
// A [Service] belongs to one node. Its operations, such as [Service.Add] and [Service.Order], change the local state and
// then deliver the change themselves, so that they can report on each region. On the leader, a [Syncer] delivers every
// other change, retries what has failed, and compares all keys periodically.
//
// No key holds back another's revocation. The Syncer sends revoked keys ahead of other changes and retries, and shares go
// before key material. A region that has served one request of a delivery is not down, whatever happens to the rest. A
// receiver rejects a whole request because of one key, so the sender halves a rejected batch until it has found such
// keys. If a share is too large or is rejected, its global change is sent without the aliases and older versions.
//
// The package knows neither HTTP nor Raft. A [Region] and a [Transport] stand for them, so it can be simulated.
//
// # Links
//
// One region generates the link's secret and encrypts it to the other's transport key. Each region wraps the secret
// together with the other's pinned transport key, so an attacker without the keyring cannot redirect key material. The
// secret signs the action SyncKeys, and permits nothing else. The response carries an HMAC over itself and a challenge
// from the request. A message with an unknown field is rejected.
//
// # The outbox of a pair
//
// Paired regions use the same request for their outboxes, under the rules of package store/pair. A command that changes
// a paired object also puts the object's name into the region's outbox. The outbox is sorted by the position of each
// object's last change, and an entry for an object that no longer exists stands for its deletion.
//
// A request carries the current state of the objects after a cursor. If the receiver lacks key material or the secret
// of an access key, it asks for those first. It then applies the request with one command, and stores the cursor. It
// ignores a request that was built from an older state than the last one, so a delayed or replayed request changes
// nothing. The sender removes entries once they are acknowledged.
//
// The node that serves a write sends the outbox itself with [Service.Deliver], and waits for up to [ReplyTimeout]. On
// the leader, a [PairSyncer] sends everything else, and checks the link every [CheckInterval]. After [AwayAfter] without
// a response it records that the partner is away, and writes no longer wait.
//
// A backlog can need several requests. Users and policies are sent before keys, and a user whose permissions change in
// such a transfer is not served until the transfer is complete. Otherwise a new Allow could be in force before the Deny
// that the home added earlier.
//
// An object that the receiver cannot accept, such as a user whose name is taken, does not stop the transfer. The
// receiver stores a problem for it, both regions report the problem, and the sender offers the object again until it is
// accepted.
//
// # Moved aliases
//
// A key's share lists its aliases, and the receiver removes all others. So an alias would vanish if its old key arrived
// while the new one is in a later request, or cannot be stored. The receiver therefore asks about each alias that it
// would remove, in the report that asks for secrets. If the alias has only moved, the sender adds it to the old key's
// share, and gives that change a problem. The old key is thus offered again, and the question repeated, until the new
// key has taken the alias or the alias is deleted.
//
// # Rejected changes
//
// A receiver can also reject a whole request because of one change, and then stores nothing. The sender finds that change
// by halving the request, leaves it out, and sends it again from time to time. Its requests then carry the later changes
// too, but end just before the rejected one. So no cursor passes it, and it stays in the outbox whichever node leads and
// whatever its build. Each node finds the rejected changes for itself, and remembers how far it has sent the others.
//
// The code names these positions in the sender's outbox:
//
//	cursor          the receiver has every change up to here, and stores this position
//	passed, sent    this node has delivered every change up to here, except the rejected ones
//	offeredThrough  the same, as the receiver derives it from the last complete request
//
// While a transfer needs several requests, leaves a change out or fails, the sender first sends the disables and
// lock-outs without their objects. Those only take access away, so they depend on no order.
//
// A lone node with damage that nothing can repair treats a change that it cannot read like a rejected one.
//
// # Starting
//
// A [StartupWait] keeps a region that has just started from serving paired users until it has its partner's changes.
// The wait belongs to the region: a node ends it as soon as another one reports that it serves.
//
// # Profiles
//
// A [PairInspector] asks the partner for its profile every [CheckInterval]: its feature level, and its nodes' endpoints
// and settings. The question is a request of its own, so that a partner that rejects it still gets revocations.
//
// A partner rejects a request with a field above its feature level. Below store.FloorLevel, changes may therefore wait in
// the outbox until the partner is upgraded, and the status warns of that. A field that a later level adds must be sent
// only if Pair.partner_facts has that level, and a change of a paired object that needs the field must be rejected until
// then.
package replicate
