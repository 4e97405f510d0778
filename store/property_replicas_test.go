package store

import (
	"bytes"

	"pgregory.net/rapid"

	"meridian/crypto"
	"meridian/store/storepb"
)

// linkingBodies returns the commands that let the region replicate keys with a peer region: they raise the feature
// level, trust the peer, and store the link to it.
func linkingBodies(peer string) []any {
	link := &storepb.Link{
		TransportKey: bytes.Repeat([]byte{1}, crypto.TransportPublicBytes),
		Wrapped:      []byte("secret"),
	}
	return []any{
		&storepb.RaiseFeatureLevel{Level: policyLevel},
		trustCommand(peer, 1),
		&storepb.LinkRegion{Id: peer, Link: link},
	}
}

// syncOfKey returns a command with which a peer sends key n with the given versions. The last one is the primary.
func syncOfKey(peer string, n int, revision int64, versions ...int) *storepb.SyncReplicas {
	share := &storepb.KeyShare{
		KeyId:    idOf(n),
		Revision: revision,
		Regions:  []string{initRegion().Region, peer},
		Initial:  &storepb.InitialProperties{CreatedMs: baseTimestamp - dayMs},
	}
	c := &storepb.SyncReplicas{From: peer, Keys: []*storepb.KeyShare{share}}
	for _, v := range versions {
		share.PrimaryVersion = versionOf(v)
		share.Versions = append(share.Versions,
			&storepb.SharedVersion{Id: versionOf(v), CreatedMs: baseTimestamp - dayMs})
		c.Versions = append(c.Versions,
			&storepb.VersionMaterial{KeyId: idOf(n), VersionId: versionOf(v), Material: material(v)})
	}
	return c
}

// drawReplicaBody draws a random command for multi-region keys. Some commands must name the key's current revision,
// which is the timestamp of an earlier command. The parameter revisions lists those timestamps, so that a revision
// drawn from it is likely to match.
func drawReplicaBody(rt *rapid.T, revisions []int64) any {
	n := rapid.IntRange(1, 4).Draw(rt, "key")
	peer := rapid.SampledFrom([]string{"r1", "r1", "r1", "r2"}).Draw(rt, "peer")
	revision := revisions[len(revisions)-1-rapid.IntRange(0, len(revisions)-1).Draw(rt, "revision age")]
	order := &storepb.Order{Kind: storepb.Order_Kind(rapid.IntRange(1, 3).Draw(rt, "order")), Revision: revision}
	if order.Kind == storepb.Order_DELETE {
		order.Days = 7
	}
	switch rapid.IntRange(0, 9).Draw(rt, "replica body") {
	case 0:
		return &storepb.AddReplica{KeyId: idOf(n), Region: peer}
	case 1:
		cancels := order.Kind == storepb.Order_ENABLE && rapid.Bool().Draw(rt, "cancel")
		return &storepb.GiveOrder{KeyId: idOf(n), Kind: order.Kind, Days: order.Days, CancelDeletion: cancels}
	case 2:
		return &storepb.RemoveReplica{KeyId: idOf(n), Region: peer}
	case 3:
		return &storepb.SetPrimaryRegion{KeyId: idOf(n), Region: peer}
	case 4:
		lost := rapid.SampledFrom([][]string{nil, {peer}}).Draw(rt, "lost")
		return &storepb.SetPrimaryRegion{KeyId: idOf(n), Region: initRegion().Region, Lost: lost, Revision: revision}
	case 5:
		return &storepb.ConfirmDeletion{KeyId: idOf(n), Revision: revision}
	case 6:
		return linkingBodies(peer)[2]
	}
	c := syncOfKey(peer, n, revision,
		rapid.SampledFrom([][]int{{n}, {n, 10 + n}, {n, 10 + n, 15}}).Draw(rt, "versions")...)
	c.UseVersions = rapid.Bool().Draw(rt, "use versions")
	if rapid.Bool().Draw(rt, "with order") {
		c.Keys[0].Order = order
	}
	if rapid.Bool().Draw(rt, "with alias") {
		c.Keys[0].Aliases = []*storepb.SharedAlias{{Name: "alias/a", MovedMs: revision}}
	}
	return c
}
