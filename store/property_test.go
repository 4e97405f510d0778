package store

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"meridian/store/storepb"
	"meridian/store/workload"
)

// The same entries give the same results and state hash, whether they are applied in batches or one by one, and whether
// or not the file is reopened in between.
func TestApplyIsDeterministic(t *testing.T) {
	empty := compacted(t, emptyStore(t))
	rapid.Check(t, func(rt *rapid.T) {
		batched, single := openedStore(t, empty), openedStore(t, empty)
		defer batched.store.Close()
		defer single.store.Close()
		entries := drawEntries(rt, batched)
		var together, alone []*storepb.Result
		for rest := entries; len(rest) > 0; {
			n := rapid.IntRange(1, min(16, len(rest))).Draw(rt, "batch")
			results, err := batched.store.Apply(rest[:n])
			if err != nil {
				rt.Fatal(err)
			}
			together, rest = append(together, results...), rest[n:]
			if rapid.IntRange(0, 9).Draw(rt, "reopen") == 0 {
				batched.reopen()
			}
		}
		for _, e := range entries {
			results, err := single.store.Apply([]Entry{e})
			if err != nil {
				rt.Fatal(err)
			}
			alone = append(alone, results...)
		}
		for i := range entries {
			if !proto.Equal(together[i], alone[i]) {
				rt.Fatalf("entry %d: %v in a batch, %v alone", entries[i].Index, together[i], alone[i])
			}
		}
		if a, b := batched.hash(), single.hash(); a != b {
			rt.Fatalf("state hash %x in batches, %x alone", a, b)
		}
		batched.read(func(a *View) {
			single.read(func(b *View) {
				if !proto.Equal(a.state, b.state) {
					rt.Fatalf("state in batches: %v\nalone: %v", a.state, b.state)
				}
			})
		})
		batched.check()
		single.check()
	})
}

// drawEntries draws a random series of log entries. It uses only a few keys, names and nonces, so that commands often
// collide: ids repeat, nonces are reused, and keys are in the wrong state. Timestamps jump forward and back.
func drawEntries(rt *rapid.T, r *testRegion) []Entry {
	commands := []*storepb.Command{r.command(initRegion())}
	if rapid.Bool().Draw(rt, "keys") { // start with a key of each kind
		for _, body := range []any{
			createKey(1), rotateKey(1, 1, 11),
			createKeyPair(2),
			importKey(3), createToken(3, 1), importMaterial(3, 1),
			importKey(4), createToken(4, 2),
		} {
			commands = append(commands, r.command(body))
		}
	}
	if rapid.Bool().Draw(rt, "guarded") { // start with one soft-deleted key, and another that is due for deletion
		commands = append(commands, r.command(&storepb.RaiseFeatureLevel{Level: GuardLevel}))
		n := rapid.IntRange(1, 4).Draw(rt, "deleted")
		commands = append(commands, r.command(scheduleDeletion(n, 7)), r.command(scheduleDeletion(n%4+1, 7)))
		r.timestamp += 7 * dayMs
		commands = append(commands, r.command(destroy(n)))
	}
	// Sometimes start with replication set up with the region r1. Key 1, if it exists, gets a replica there, and key 2
	// is a replica from there.
	isLinked := rapid.Bool().Draw(rt, "linked")
	if isLinked {
		addReplica := &storepb.AddReplica{KeyId: idOf(1), Region: "r1"}
		for _, body := range append(linkingBodies("r1"), addReplica, syncOfKey("r1", 2, r.timestamp, 2)) {
			commands = append(commands, r.command(body))
		}
	}
	revisions := []int64{r.timestamp}
	var users history
	if rapid.Bool().Draw(rt, "users") {
		level := rapid.SampledFrom([]uint32{AccessLevel, PairLevel}).Draw(rt, "level of users")
		commands = append(commands, r.command(&storepb.RaiseFeatureLevel{Level: level}))
		users = history{}
	}
	for range rapid.IntRange(5, 40).Draw(rt, "commands") {
		steps := []int64{0, 0, 1, -1, 1000, minuteMs, resultRetentionMs, 7 * dayMs, 30 * dayMs}
		r.timestamp += rapid.SampledFrom(steps).Draw(rt, "stamp")
		if rapid.IntRange(0, 7).Draw(rt, "repeat") == 0 {
			again := proto.CloneOf(rapid.SampledFrom(commands).Draw(rt, "which"))
			again.StampUnixMs = r.timestamp // the leader gives a retry a new timestamp
			commands = append(commands, again)
			continue
		}
		revisions = append(revisions, r.timestamp)
		c := r.command(drawBody(rt))
		if isLinked && rapid.Bool().Draw(rt, "multi-region") {
			setBody(c, drawReplicaBody(rt, revisions))
		}
		if rapid.IntRange(0, 19).Draw(rt, "keyring") == 19 {
			setBody(c, drawKeyringBody(rt))
		}
		if index := uint64(len(commands) + 1); users != nil {
			users.draw(rt, c, index)
		}
		if rapid.Bool().Draw(rt, "nonce") {
			c.Nonce = &storepb.Nonce{
				AccessKeyId:   rapid.SampledFrom([]string{"", "AK1", "AK2"}).Draw(rt, "access key"),
				Nonce:         fmt.Sprint(rapid.IntRange(0, 5).Draw(rt, "nonce value")),
				ExpiresUnixMs: r.timestamp + rapid.SampledFrom([]int64{-1, 0, 1, minuteMs, 30 * minuteMs, 1 << 50}).Draw(rt, "expires"),
			}
		}
		commands = append(commands, c)
	}
	var entries []Entry
	for _, c := range commands {
		entries = append(entries, r.entry(c))
		// Sometimes add a Raft configuration entry, but not if the series has commands that change users. Those
		// commands refer to log indexes, which an extra entry would shift.
		if users == nil && rapid.IntRange(0, 19).Draw(rt, "configuration") == 0 {
			r.index++
			entries = append(entries, Entry{Index: r.index, Term: 2, Kind: Configuration, Data: []byte{byte(r.index)}})
		}
	}
	return entries
}

// history maps each user, policy and OIDC issuer to the log index of the last command that tried to change it. If that
// command succeeded, the index is also the record's current revision.
type history map[string]uint64

// draw randomly edits the command c, which will have the given log index. It may add preconditions, or replace the body
// with a change to a user, a policy or an issuer.
func (h history) draw(rt *rapid.T, c *storepb.Command, index uint64) {
	name := rapid.SampledFrom([]string{"ann", "bob"}).Draw(rt, "user")
	accessKey := rapid.SampledFrom([]string{name + "1", name + "1", name + "2", "shared"}).Draw(rt, "access key id")
	limit := rapid.SampledFrom([]uint64{highLimit, highLimit, 1}).Draw(rt, "room")
	deletes := rapid.IntRange(0, 4).Draw(rt, "deletes") == 4
	switch rapid.IntRange(0, 5).Draw(rt, "access") {
	case 1, 2:
		set := newUser(name, accessKey)
		set.Revision = h[name]
		set.Limit = limit
		h[name] = index
		set.User.Disabled = rapid.Bool().Draw(rt, "disabled")
		set.User.AccessKeys[0].ImportedFrom = rapid.SampledFrom([]string{"", "r2"}).Draw(rt, "from")
		if h["p"] != 0 {
			attach("p")(set.User)
		}
		setBody(c, set)
		if deletes {
			set.User = nil
			h[name] = 0
		}
	case 3:
		set := newPolicy("p")
		set.Revision = h["p"]
		set.Limit = limit
		h["p"] = index
		setBody(c, set)
		if deletes {
			set.Policy = nil
			h["p"] = 0
		}
	case 5:
		set := newIssuer(rapid.SampledFrom([]string{"A", "B"}).Draw(rt, "issuer"), name)
		set.Issuer.Revision = h[set.Issuer.Id]
		set.Limit = limit
		h[set.Issuer.Id] = index
		setBody(c, set)
		if deletes {
			set.Issuer = workload.Removed(set.Issuer)
		}
	case 4:
		age := rapid.Uint64Range(1, 3).Draw(rt, "age")
		c.Grounds = &storepb.Grounds{User: name, AccessKeyId: accessKey, Index: index - age, KeyIds: [][]byte{idOf(1)}}
	}
}

func drawBody(rt *rapid.T) any {
	n := rapid.IntRange(1, 4).Draw(rt, "key")
	name := rapid.SampledFrom([]string{"alias/a", "alias/b", "alias/c", ""}).Draw(rt, "name")
	limit := rapid.SampledFrom([]uint64{0, 0, 1, 3}).Draw(rt, "limit")
	switch rapid.IntRange(0, 39).Draw(rt, "body") {
	case 0, 1:
		c := createKey(n)
		c.Limit, c.VersionLimit = limit, rapid.SampledFrom([]uint64{0, 0, 3}).Draw(rt, "version limit")
		c.RotationIntervalMs = rapid.SampledFrom([]int64{0, 7 * dayMs, -1}).Draw(rt, "interval")
		if rapid.Bool().Draw(rt, "policy") {
			c.Policy = "{}"
			c.Tags = []*storepb.Tag{{Key: "a", Value: "1"}, {Key: "b"}}
		}
		return c
	case 2:
		return importKey(n)
	case 3:
		return &storepb.EnableKey{KeyId: idOf(n)}
	case 4:
		return &storepb.DisableKey{KeyId: idOf(n)}
	case 5, 6:
		return &storepb.ScheduleKeyDeletion{KeyId: idOf(n), Days: rapid.SampledFrom([]uint32{7, 30, 6, 0}).Draw(rt, "days")}
	case 7:
		return &storepb.CancelKeyDeletion{KeyId: idOf(n), Disabled: rapid.Bool().Draw(rt, "disabled")}
	case 8:
		return &storepb.UpdateKeyDescription{KeyId: idOf(n), Description: name}
	case 9:
		return &storepb.CreateAlias{Name: name, KeyId: idOf(n), Limit: limit}
	case 10:
		return &storepb.UpdateAlias{Name: name, KeyId: idOf(n), Renew: n%2 == 0}
	case 11:
		return &storepb.DeleteAlias{Name: name}
	case 12:
		from := rapid.SampledFrom([]int{n, 10 + n}).Draw(rt, "from")
		c := rotateKey(n, from, drawVersion(rt, n))
		c.Replaces = rapid.SampledFrom([][]byte{nil, nil, versionOf(10 + n), versionOf(15)}).Draw(rt, "replaces")
		return c
	case 13:
		return &storepb.DestroyKeys{KeyIds: [][]byte{idOf(n), idOf(n%4 + 1)}}
	case 14, 15:
		return switchTo(n, drawVersion(rt, n))
	case 16:
		return createKeyPair(n)
	case 17:
		c := addKeyPairVersion(2, drawVersion(rt, n))
		c.Limit, c.RegionLimit = uint32(limit), limit
		c.MinIntervalMs = rapid.SampledFrom([]int64{0, dayMs}).Draw(rt, "distance")
		return c
	case 18:
		return &storepb.SetDeletionProtection{KeyId: idOf(n), Enabled: rapid.Bool().Draw(rt, "enabled"), Description: name}
	case 19:
		return &storepb.UpdateRotationPolicy{KeyId: idOf(n), IntervalMs: rapid.SampledFrom([]int64{0, 7 * dayMs, -1}).Draw(rt, "interval")}
	case 20:
		return &storepb.SetKeyPolicy{KeyId: idOf(n), Policy: rapid.SampledFrom([]string{"", "{}"}).Draw(rt, "policy")}
	case 21:
		c := tagCommand([]int{n, n%4 + 1}, rapid.SampledFrom([][]string{{"a=1"}, {"a=2", "c=1"}, {"b"}, {"b", "b"}}).Draw(rt, "tags")...)
		c.Limit = uint32(limit)
		return c
	case 22:
		return untagCommand([]int{n}, rapid.SampledFrom([][]string{nil, {"a"}, {"b", "c"}}).Draw(rt, "tag keys")...)
	case 23:
		c := createToken(drawImported(rt), rapid.IntRange(1, 4).Draw(rt, "token"))
		c.Limit = limit
		return c
	case 24, 25:
		n := drawImported(rt)
		c := importMaterial(n, rapid.IntRange(1, 4).Draw(rt, "token"))
		c.VersionId = versionOf(rapid.SampledFrom([]int{n, n, n, 10 + n}).Draw(rt, "version"))
		c.Fingerprint = fingerprint(rapid.SampledFrom([]int{n, n, n, 9}).Draw(rt, "fingerprint"))
		c.ExpiresMs = rapid.SampledFrom([]int64{0, baseTimestamp, baseTimestamp + 30*dayMs, maxTimestampMs}).Draw(rt, "expires")
		return c
	case 26:
		return &storepb.DeleteKeyMaterial{KeyId: idOf(drawImported(rt))}
	case 28:
		return &storepb.UseImportToken{KeyId: idOf(drawImported(rt)), TokenHash: hashOf(rapid.IntRange(1, 4).Draw(rt, "token"))}
	case 29:
		return addTransportKey(rapid.SampledFrom([]int{0, 1, 2}).Draw(rt, "transport"))
	case 30:
		return &storepb.RaiseFeatureLevel{Level: rapid.SampledFrom([]uint32{0, 1, FeatureLevel}).Draw(rt, "level")}
	case 31:
		return membershipCommand(rapid.Uint64Range(0, 2).Draw(rt, "revision"), name)
	case 32:
		return &storepb.UseNonce{}
	case 33:
		return trustCommand(fmt.Sprint("r", n), int(limit))
	case 34:
		return &storepb.UntrustRegion{Id: fmt.Sprint("r", n)}
	case 35, 36:
		return purge(n)
	case 37, 38:
		return &storepb.UndeleteKey{KeyId: idOf(n)}
	case 39:
		return &storepb.RevokeNode{Id: name}
	case 27:
		return &storepb.ExpireKeyMaterial{KeyIds: [][]byte{idOf(n), idOf(n%4 + 1)}}
	}
	panic("no such body")
}

// drawVersion draws a version number for AddKeyVersion or SwitchPrimary. It has few choices, so that a switch often
// names a version that was added.
func drawVersion(rt *rapid.T, key int) int {
	return rapid.SampledFrom([]int{10 + key, 10 + key, 15}).Draw(rt, "version")
}

// drawImported picks the key for a command that imports key material. It mostly picks key 3 or 4, which are usually
// created to accept imported material. It sometimes picks key 1, which is not.
func drawImported(rt *rapid.T) int { return rapid.SampledFrom([]int{3, 4, 4, 1}).Draw(rt, "imported") }
