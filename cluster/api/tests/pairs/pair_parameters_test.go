package pairs_test

import (
	"fmt"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storetest/tier"
)

// pairingWith returns the parameters of PairRegion or RejoinRegion that name a partner.
func pairingWith(partner *apitest.Peer, more ...string) params {
	return apitest.With(params{"Region": partner.ID, "Account": partner.Account, "Generation": "2"}, more...)
}

// To reunite a pair, each region calls RejoinRegion with its role. The survivor is the region that took over, and the
// returning region is the one that was lost. Some parameters are valid for only one role.
func TestRejoinRejectsParametersThatAreMalformedOrForTheOtherRole(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.NewKey(t)
	returning := pairingWith(b, "Role", protocol.RoleReturning)
	survivor := pairingWith(b, "Role", protocol.RoleSurvivor)
	const badDefaultKey = "it must be a key id, and only the returning region takes it"
	for name, test := range map[string]struct {
		p             params
		param, reason string
	}{
		"returning region keeps keys": {
			apitest.With(returning, "KeepKeys", "true"), "KeepKeys", "only the survivor of a rejoin takes it",
		},
		"survivor names a default key": {apitest.With(survivor, "DefaultKeyId", key), "DefaultKeyId", badDefaultKey},
		"default key is an alias":      {apitest.With(returning, "DefaultKeyId", "alias/a"), "DefaultKeyId", badDefaultKey},
		"survivor leaves out a key": {
			apitest.With(survivor, "LeaveOutKeys", key), "Role", "only the returning region can leave objects out",
		},
		"left-out key is an alias": {
			apitest.With(returning, "LeaveOutKeys", key+",alias/a"), "LeaveOutKeys", "it must be a list of key ids",
		},
		"partner is the region itself": {
			apitest.With(returning, "Region", a.ID), "Region", "it must be another region than this one",
		},
	} {
		t.Run(name, func(t *testing.T) { a.RejectsParam(t, test.param, test.reason, "RejoinRegion", test.p) })
	}
	a.OK(t, "RejoinRegion", apitest.With(returning, "LeaveOutKeys", key, "DefaultKeyId", apitest.AbsentKey))
}

// PairRegion has parameters that exclude keys, users and policies from replication. They share a limit of 1,000
// entries. Excluding 1,001 users is rejected, and the error names the first of those parameters, LeaveOutKeys.
func TestPairingLeavesOutAtMostAThousandObjects(t *testing.T) {
	tier.Slow(t)
	const tooMany = 1001
	b, a := apitest.LinkedPair(t, api.Limits{Users: tooMany})
	var users []string
	for i := range tooMany {
		name := fmt.Sprint("u", i)
		a.OK(t, "CreateUser", params{"UserName": name})
		users = append(users, name)
	}
	a.RejectsParam(t, "LeaveOutKeys", "at most 1000 keys, users and policies can be left out",
		"PairRegion", pairingWith(b, "LeaveOutUsers", strings.Join(users, ",")))
	a.OK(t, "PairRegion", pairingWith(b, "LeaveOutUsers", strings.Join(users[1:], ",")))
}

func TestRegionThatForbidsKeyExportsCannotPair(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	forbidding := a.Peers
	forbidding.ExportOff = true
	a.Server.SetPeers(forbidding)
	a.FailsBeforeWriting(t, apitest.RejectedReplication,
		"Rejected: export.keys is off in "+apitest.RegionA+", which forbids a pair: remove that setting on all nodes.",
		"PairRegion", pairingWith(b))

	a.Server.SetPeers(a.Peers)
	a.OK(t, "PairRegion", pairingWith(b))
}

func TestPairedRegionRejectsAThirdRegionAsItsPartner(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	third := pairingWith(b, "Region", apitest.RegionC, "Role", protocol.RoleReturning, "To", apitest.RegionA,
		"HandoverId", "1")
	const want = "Rejected: the partner of " + apitest.RegionA + " is " + apitest.RegionB + ", not " + apitest.RegionC + "."
	for _, action := range []string{"PairRegion", "RejoinRegion", "TakeOverRegion", "HandOverRegion", "UnpairRegion"} {
		a.FailsBeforeWriting(t, apitest.RejectedReplication, want, action, third)
	}
	a.OK(t, "TakeOverRegion", params{"Region": apitest.RegionB})
}

// HandOverRegion moves the ownership of a pair's keys to the region in To, which must be one of the two. HandoverId may
// not exceed the current Unix time in milliseconds.
func TestHandoverRejectsAThirdRegionAndAnIDInTheFuture(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	now := f.Partner.Clock.Now().UnixMilli()
	valid := params{"Region": apitest.RegionA, "To": apitest.RegionB, "HandoverId": apitest.Decimal(now)}
	f.Partner.RejectsParam(t, "To", "it must be this region or its partner",
		"HandOverRegion", apitest.With(valid, "To", apitest.RegionC))
	f.Partner.RejectsParam(t, "HandoverId", "it must be one higher than the last",
		"HandOverRegion", apitest.With(valid, "HandoverId", apitest.Decimal(now+1)))
	f.Partner.OK(t, "HandOverRegion", valid)
}

func TestListPairContentsRejectsAMalformedMarker(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	p := pairingWith(b, "Purpose", protocol.PurposePair)
	a.RejectsParam(t, "Marker", "it must be the NextMarker of the previous response",
		"ListPairContents", apitest.With(p, "Marker", "not hex"))
	a.OK(t, "ListPairContents", p)
}
