package api

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// pairingWith returns the parameters of PairRegion or RejoinRegion that name a partner.
func pairingWith(partner *peer, more ...string) params {
	return with(params{"Region": partner.id, "Account": partner.account, "Generation": "2"}, more...)
}

// To reunite a pair, each region calls RejoinRegion with its role. The survivor is the region that took over, and the
// returning region is the one that was lost. Some parameters are valid for only one role.
func TestRejoinRejectsParametersThatAreMalformedOrForTheOtherRole(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	returning := pairingWith(b, "Role", protocol.RoleReturning)
	survivor := pairingWith(b, "Role", protocol.RoleSurvivor)
	const badDefaultKey = "it must be a key id, and only the returning region takes it"
	for name, test := range map[string]struct {
		p             params
		param, reason string
	}{
		"returning region keeps keys": {
			with(returning, "KeepKeys", "true"), "KeepKeys", "only the survivor of a rejoin takes it",
		},
		"survivor names a default key": {with(survivor, "DefaultKeyId", key), "DefaultKeyId", badDefaultKey},
		"default key is an alias":      {with(returning, "DefaultKeyId", "alias/a"), "DefaultKeyId", badDefaultKey},
		"survivor leaves out a key": {
			with(survivor, "LeaveOutKeys", key), "Role", "only the returning region can leave objects out",
		},
		"left-out key is an alias": {
			with(returning, "LeaveOutKeys", key+",alias/a"), "LeaveOutKeys", "it must be a list of key ids",
		},
		"partner is the region itself": {
			with(returning, "Region", a.id), "Region", "it must be another region than this one",
		},
	} {
		t.Run(name, func(t *testing.T) { a.rejectsParam(t, test.param, test.reason, "RejoinRegion", test.p) })
	}
	a.ok(t, "RejoinRegion", with(returning, "LeaveOutKeys", key, "DefaultKeyId", absentKey))
}

// PairRegion has parameters that exclude keys, users and policies from replication. They share a limit of 1,000
// entries. Excluding 1,001 users is rejected, and the error names the first of those parameters, LeaveOutKeys.
func TestPairingLeavesOutAtMostAThousandObjects(t *testing.T) {
	tier.Slow(t)
	const tooMany = 1001
	b, a := linkedPair(t, Limits{Users: tooMany})
	var users []string
	for i := range tooMany {
		name := fmt.Sprint("u", i)
		a.ok(t, "CreateUser", params{"UserName": name})
		users = append(users, name)
	}
	a.rejectsParam(t, "LeaveOutKeys", "at most 1000 keys, users and policies can be left out",
		"PairRegion", pairingWith(b, "LeaveOutUsers", strings.Join(users, ",")))
	a.ok(t, "PairRegion", pairingWith(b, "LeaveOutUsers", strings.Join(users[1:], ",")))
}

func TestRegionThatForbidsKeyExportsCannotPair(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	forbidding := a.peers
	forbidding.ExportOff = true
	a.server.SetPeers(forbidding)
	a.failsBeforeWriting(t, rejectedReplication,
		"Rejected: export.keys is off in "+regionA+", which forbids a pair: remove that setting on all nodes.",
		"PairRegion", pairingWith(b))

	a.server.SetPeers(a.peers)
	a.ok(t, "PairRegion", pairingWith(b))
}

func TestPairedRegionRejectsAThirdRegionAsItsPartner(t *testing.T) {
	a, b := pairedPeers(t)
	third := pairingWith(b, "Region", regionC, "Role", protocol.RoleReturning, "To", regionA, "HandoverId", "1")
	const want = "Rejected: the partner of " + regionA + " is " + regionB + ", not " + regionC + "."
	for _, action := range []string{"PairRegion", "RejoinRegion", "TakeOverRegion", "HandOverRegion", "UnpairRegion"} {
		a.failsBeforeWriting(t, rejectedReplication, want, action, third)
	}
	a.ok(t, "TakeOverRegion", params{"Region": regionB})
}

// HandOverRegion moves the ownership of a pair's keys to the region in To, which must be one of the two. HandoverId may
// not exceed the current Unix time in milliseconds.
func TestHandoverRejectsAThirdRegionAndAnIDInTheFuture(t *testing.T) {
	f := newFailoverFixture(t)
	now := f.partner.clock.now().UnixMilli()
	valid := params{"Region": regionA, "To": regionB, "HandoverId": decimal(now)}
	f.partner.rejectsParam(t, "To", "it must be this region or its partner",
		"HandOverRegion", with(valid, "To", regionC))
	f.partner.rejectsParam(t, "HandoverId", "it must be one higher than the last",
		"HandOverRegion", with(valid, "HandoverId", decimal(now+1)))
	f.partner.ok(t, "HandOverRegion", valid)
}

func TestListPairContentsRejectsAMalformedMarker(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	p := pairingWith(b, "Purpose", protocol.PurposePair)
	a.rejectsParam(t, "Marker", "it must be the NextMarker of the previous response",
		"ListPairContents", with(p, "Marker", "not hex"))
	a.ok(t, "ListPairContents", p)
}
