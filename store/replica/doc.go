// Package replica holds the rules for multi-region keys. It does no I/O and reads no clock: its functions take a key's
// record and change or judge it. Package store applies them to a region's state, and package cluster/replicate carries
// the messages.
//
// A multi-region key has the same id, version ids and material in all its regions. One of them, the primary region,
// owns the shared properties: the list of regions, the primary and the pending version, the rotation interval, the
// aliases and the last global change, which is an enable, disable or deletion for all regions (a storepb.Order). Every
// change raises the key's revision, except that an alias has its own time of change. Everything else about a key is
// regional.
//
// The rules keep four invariants:
//
//  1. Every ciphertext opens in every region that has been confirmed as a replica, unless that region was restored or
//     removed since. So a new version stays pending until all regions hold it, and the switch names the revision at
//     which they were asked ([CanSwitch]). A replica stores a version with one command and uses it with a later one.
//  2. A region that has acknowledged a global disable does not serve the key until a later global change enables it. So
//     a global change is stored apart from the regional state ([State]), and is applied only if it is newer than the
//     last one.
//  3. No new version reaches a removed region. So a removal abandons the pending version ([Remove]).
//  4. A region that is added again does not serve a key that was out of use at that time. So adding it turns the key's
//     state into a global change ([RevokeCopy]), or fails.
//
// Key material flows only from the primary region to a replica, and a replica never overwrites or removes material. The
// only version of an imported key can get another id, if two regions have imported the same material separately.
//
// # The primary region
//
// Each region records which region it follows for a key, and accepts changes only from that one. A revision is a
// timestamp that never goes back, and a replica rejects one that is more than 15 minutes ahead of its clock. A promotion
// needs a response without a higher revision from every region that is not declared lost. If two regions are primary at
// once, each rejects the other's messages.
//
// After two promotions that return to the first region, a replayed message can set a replica's shared properties back
// until the next message. Global changes and stored versions never go back.
//
// A restore or recovery may have lost versions and global changes. It therefore deletes the region's links, and leaves
// its primary keys without a primary region until one is promoted.
//
// # Imported keys
//
// A restore from before a key's first import loses the version id, and the next import chooses another. An imported key
// only ever has one material, so it decrypts whatever version id a ciphertext names; the id is still authenticated. When
// a replica does not know the primary region's id, it asks for the material, checks that it matches its own, and adopts
// the id. A replica without material keeps only the id and a fingerprint, and then accepts only that material. Different
// material is reported and never merged, but global changes still apply.
//
// # Deletion
//
// The primary region keeps a key until all replicas have acknowledged its deletion, because no other region would
// deliver that global change. A deleted key has no record from which a global change could be sent. For a region that
// returns later, "key replica add --all" therefore asks that region about every deleted and destroyed key.
package replica
