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
package replica
