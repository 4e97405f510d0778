package api

// These tests check that a client of a pair never has to change its settings. The client's requests are addressed to
// region a (f.lost), and are served by region b (f.partner).

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// forFirst returns the given parameters, plus a RegionId that names region a, the first of the pair.
func forFirst(more ...string) params { return with(params{protocol.ParamRegionID: regionA}, more...) }

// at returns a harness that sends this harness's user's requests to the given region.
func (h *harness) at(region *peer) *harness {
	moved := *region.harness
	moved.user = h.user
	moved.accessKey = h.accessKey
	moved.secret = h.secret
	return &moved
}

func (p *peer) pairStatus(t *testing.T) (status protocol.PairStatus) {
	t.Helper()
	if err := json.Unmarshal([]byte(p.ok(t, "DescribePair", nil).text("Status")), &status); err != nil {
		t.Fatal(err)
	}
	return status
}

func (f *failoverFixture) other(p *peer) *peer {
	if p == f.lost {
		return f.partner
	}
	return f.lost
}

func (f *failoverFixture) advance(d time.Duration) {
	f.lost.clock.advance(d)
	f.partner.clock.advance(d)
}

func (f *failoverFixture) takeOver(t *testing.T, survivor *peer) {
	t.Helper()
	survivor.ok(t, "TakeOverRegion", params{"Region": f.other(survivor).id})
	f.settle(t)
	f.advance(time.Second)
}

// rejoin restores the pair after one region (the parameter survivor) has taken over from its partner. At every step,
// the surviving region must pass /readyz/pair, the health check for load balancers.
func (f *failoverFixture) rejoin(t *testing.T, survivor *peer, more ...string) {
	t.Helper()
	returning := f.other(survivor)
	generation := decimal(survivor.pairStatus(t).Generation + 1)
	survivor.ok(t, "RejoinRegion", params{
		"Region": returning.id, "Account": returning.account, "Generation": generation, "Role": protocol.RoleSurvivor,
	})
	returning.ok(t, "RejoinRegion", with(params{
		"Region": survivor.id, "Account": survivor.account, "Generation": generation, "Role": protocol.RoleReturning,
	}, more...))
	wantServing(t, "during a rejoin", []*peer{survivor, returning}, survivor)
	for range 5 {
		f.settle(t)
		wantServing(t, "during a rejoin", []*peer{survivor}, survivor)
	}
	if status := returning.pairStatus(t); !status.IsConnected() || !status.LacksNothing() {
		t.Fatalf("%s has not rejoined: %+v", returning.id, status)
	}
}

func (f *failoverFixture) unpair(t *testing.T, in *peer) {
	t.Helper()
	in.ok(t, "UnpairRegion", params{"Region": f.other(in).id})
	f.settle(t)
}

// wantServing checks /readyz/pair, the health check for load balancers, in each of the given regions. Those that are
// also listed in the last parameter must pass, and the others must fail.
func wantServing(t *testing.T, when string, regions []*peer, serving ...*peer) {
	t.Helper()
	for _, p := range regions {
		if err := p.server.CheckServesPair(t.Context()); (err == nil) != slices.Contains(serving, p) {
			t.Errorf("%s, the load balancer's check of %s returns %v", when, p.id, err)
		}
	}
}

// A region that has taken over from its lost partner accepts writes that are addressed to that partner. It keeps doing
// so after the partner has rejoined, and after the pairing has ended. It stops only when the partner takes over in
// turn, or when the region itself is paired with a third one.
func TestSurvivorKeepsThePartnersName(t *testing.T) {
	f := newFailoverFixture(t)
	admin := f.lost.newUser(t, allow("kms:*", "*"))
	// The function want sends three writes to one region, all addressed to its partner. They must be accepted if
	// isAccepted is set, and rejected otherwise.
	want := func(when string, in *peer, isAccepted bool) {
		t.Helper()
		named := f.other(in)
		user := admin.at(in)
		describe := params{"KeyId": f.paired, "Description": when}
		for i, r := range []reply{
			user.call(t, "UpdateKeyDescription", with(describe, protocol.ParamRegionID, named.id)),
			user.call(t, "UpdateKeyDescription", with(describe, "KeyId", named.arn("key/"+f.paired))),
			user.callAWSFor(t, named.id, "UpdateKeyDescription", fields{"KeyId": f.paired, "Description": when}),
		} {
			if (r.code == "") != isAccepted {
				t.Errorf("%s, write %d for %s in %s: got %s, want it accepted: %t", when, i, named.id, in.id, r.raw, isAccepted)
			}
		}
	}

	// Region b (f.partner) takes over, and region a (f.lost) rejoins.
	want("at the start", f.partner, false)
	f.takeOver(t, f.partner)
	want("after the takeover", f.partner, true)
	f.rejoin(t, f.partner)
	want("after the rejoin", f.partner, true)
	want("after the rejoin", f.lost, false)

	// Region a takes over in turn, and region b rejoins.
	f.takeOver(t, f.lost)
	f.rejoin(t, f.lost)
	want("after the failback", f.lost, true)
	if status := f.partner.pairStatus(t); status.KeepsName {
		t.Errorf("a region still accepts its partner's name after the partner has taken over: %+v", status)
	}

	// Region b takes over again, and ends the pairing. A client that sends region b requests addressed to region a must
	// still get region a's ARNs, even for a key that it creates now.
	f.takeOver(t, f.partner)
	f.unpair(t, f.partner)
	want("after the unpair", f.partner, true)
	user := admin.at(f.partner)
	created := user.ok(t, "CreateKey", forFirst())
	id := created.text("KeyMetadata.KeyId")
	wantTexts(t, created, "KeyMetadata.Arn", f.lost.arn("key/"+id))
	user.ok(t, "Encrypt", params{protocol.ParamFailoverFrom: regionA, "KeyId": f.lost.arn("key/" + id), "Plaintext": b64("x")})
	f.partner.fails(t, protocol.CodeInvalidParameterWrongRegion, "DescribeKey", forFirst("KeyId", f.local))

	// To restore the pair, region b would first take over again. At that point the new key is not yet marked as paired,
	// but a client that addresses region a must still be able to use it.
	f.partner.ok(t, "TakeOverRegion", params{"Region": regionA})
	user.ok(t, "Encrypt", forFirst("KeyId", id, "Plaintext", b64("x")))
	f.unpair(t, f.partner)

	// Once region b has paired with a third region, it rejects region a's ARNs.
	third := newPeer(t, regionC, Limits{})
	link(t, f.partner, third)
	f.partner.ok(t, "PairRegion", params{"Region": regionC, "Account": third.account, "Generation": "9"})
	f.partner.fails(t, protocol.CodeInvalidParameterWrongRegion, "DescribeKey", params{"KeyId": f.lost.arn("key/" + id)})
}

// Region b ends the pairing without having taken over from region a. It must then reject requests that clients have
// failed over from region a. Neither region may serve the host name that the pair has shared, so both must fail the
// health check for load balancers.
func TestUnpairWithoutATakeoverEndsTheSharedHostName(t *testing.T) {
	f := newFailoverFixture(t)
	f.unpair(t, f.partner)
	f.partner.failsSaying(t, protocol.CodeInvalidParameter, "not paired", "DescribeKey",
		params{protocol.ParamFailoverFrom: regionA, "KeyId": f.paired})
	wantServing(t, "after an unpair", []*peer{f.lost, f.partner})
}

// Region b normally rejects writes that are addressed to region a, unless it has taken over from that region. It makes
// an exception for requests that disable a replicated key, access key or user.
func TestDisableIsAcceptedUnderEitherName(t *testing.T) {
	f := newFailoverFixture(t)
	partner := f.partner
	app := f.lost.newUser(t)
	inAWS := f.lost.newKey(t)

	partner.ok(t, "DisableKey", forFirst("KeyId", f.paired))
	if r := partner.callAWSFor(t, regionA, "DisableKey", fields{"KeyId": f.lost.arnInAWS("key/" + inAWS)}); r.code != "" {
		t.Errorf("DisableKey of the AWS API: got %s, want success", r.raw)
	}
	for _, key := range []string{f.paired, inAWS} {
		wantKeyState(t, key, "Disabled", f.lost, partner)
	}
	inactive := app.named(protocol.ParamRegionID, regionA, "Status", "Inactive")
	partner.ok(t, "UpdateAccessKey", inactive)
	partner.ok(t, "RestrictUser", inactive)
	wantTexts(t, f.lost.ok(t, "GetUser", app.named()), "User.Status", "Inactive")

	// Region b still rejects a request that is addressed to region a if the request does more than disable. It also
	// rejects one that names a key or user that exists only in region b.
	partner.ok(t, "CreateUser", params{"UserName": "own", "Local": "true"})
	for _, test := range []struct {
		action string
		params params
	}{
		{"DisableKey", forFirst("KeyId", f.local)},
		{"RestrictUser", with(inactive, "UserName", "own")},
		{"RestrictUser", with(inactive, "WriteRate", "1")},
		{"RestrictUser", with(inactive, "Status", "Active")},
	} {
		if r := partner.call(t, test.action, test.params); !strings.Contains(r.raw, "is meant for region "+regionA) {
			t.Errorf("%s %v: got %s, want a rejection", test.action, test.params, r.raw)
		}
	}
}

// Two DisableKey requests are meant only for region a's copy of a key, but arrive in region b. One has Scope=region.
// The other names a key that was copied to region a with ReplicateKey, and not by the pairing. Region b must reject
// both instead of disabling its own copy. It must still do so after it has taken over from region a, and that region
// has rejoined.
func TestWriteForTheCopyInALivePartnerIsRejected(t *testing.T) {
	f := newFailoverFixture(t)
	replica := f.partner.replicate(t, f.local, f.lost)
	wantRejected := func() {
		t.Helper()
		for _, p := range []params{forFirst("KeyId", f.paired, "Scope", "region"), forFirst("KeyId", replica)} {
			if r := f.partner.call(t, "DisableKey", p); !strings.Contains(r.raw, "is meant for region "+regionA) {
				t.Errorf("DisableKey %v: got %s, want a rejection", p, r.raw)
			}
		}
	}
	wantRejected()
	f.takeOver(t, f.partner)
	f.rejoin(t, f.partner)
	wantRejected()
}

// Regions a and b are paired, but one key was copied from region b to region a with ReplicateKey instead. Each copy
// then has its own ARN. Region b must accept the ARN of region a's copy only in the AWS API, just as if the regions
// were not paired.
func TestPartnersARNOfAnUnpairedReplicaWorksOnlyInTheAWSAPI(t *testing.T) {
	f := newFailoverFixture(t)
	resource := "key/" + f.partner.replicate(t, f.local, f.lost)
	f.partner.okAWS(t, "Encrypt", fields{"KeyId": f.lost.arnInAWS(resource), "Plaintext": b64("x")})
	f.partner.failsSaying(t, protocol.CodeInvalidParameterWrongRegion, "names no key that is paired",
		"Encrypt", params{"KeyId": f.lost.arn(resource), "Plaintext": b64("x")})
}

// Region b rejects writes that are addressed to region a. The error's details name the home region of the key or user,
// which is the region that may change it. They name no region if the object does not exist yet, or if the caller lacks
// the permission.
func TestRejectedWriteForThePartnerNamesTheHome(t *testing.T) {
	f := newFailoverFixture(t)
	unauthorized := f.lost.newUser(t)
	for _, test := range []struct {
		caller *harness
		action string
		params params
		home   string
	}{
		{f.partner.harness, "EnableKey", forFirst("KeyId", f.paired), regionA},
		{f.partner.harness, "EnableKey", params{"KeyId": f.lost.arn("key/" + f.ownDefault)}, regionB},
		{f.partner.harness, "CreateAccessKey", forFirst("UserName", unauthorized.user), regionA},
		{f.partner.harness, "CreateKey", forFirst(), ""},
		{unauthorized.at(f.partner), "EnableKey", forFirst("KeyId", f.paired), ""},
	} {
		r := test.caller.fails(t, protocol.CodeInvalidParameter, test.action, test.params)
		if got := r.text("Details.HomeRegion"); got != test.home {
			t.Errorf("%s %v: got the home %q in %s, want %q", test.action, test.params, got, r.raw, test.home)
		}
	}
}

// A client that addresses region a must see the same ARNs, account ids and policies whichever region serves it.
func TestResponsesUseTheARNsThatTheRequestUsed(t *testing.T) {
	f := newFailoverFixture(t)
	admin := f.lost.newUser(t, allow("kms:*", "*"), allow("ram:*", "*"), deny("kms:Decrypt", f.lost.arn("key/"+f.lostDefault)))
	f.lost.setKeyPolicy(t, f.paired, allow("kms:Encrypt", f.lost.arn("key/"+f.paired), whom("user/"+admin.user)))
	blob := admin.okAWS(t, "Encrypt", fields{"KeyId": f.paired, "Plaintext": b64("x")}).text("CiphertextBlob")
	byAlias := fields{"KeyId": "alias/paired"}
	// The function observe makes calls that are addressed to region a, and returns the ARNs, account ids and policies
	// in the responses.
	observe := func(h *harness) (seen []string) {
		native := func(action, path string, more ...string) {
			seen = append(seen, action+": "+h.ok(t, action, forFirst(more...)).text(path))
		}
		inAWS := func(operation, path string, f fields) {
			seen = append(seen, operation+": "+h.callAWSFor(t, regionA, operation, f).text(path))
		}
		native("DescribeKey", "KeyMetadata.Arn", "KeyId", "alias/paired")
		native("DescribeKey", "KeyMetadata.Creator", "KeyId", f.paired)
		native("GetKeyPolicy", "Policy", "KeyId", f.paired)
		native("GetKeyPolicy", "Policy", "KeyId", f.lostDefault)
		native("GetPolicy", "DefaultPolicyVersion.PolicyDocument", "PolicyName", h.user, "PolicyType", "Custom")
		native("GetCallerIdentity", "Arn")
		inAWS("DescribeKey", "KeyMetadata.Arn", byAlias)
		inAWS("DescribeKey", "KeyMetadata.AWSAccountId", byAlias)
		inAWS("GenerateDataKey", "KeyId", fields{"KeyId": "alias/paired", "KeySpec": "AES_256"})
		inAWS("Decrypt", "KeyId", fields{"CiphertextBlob": blob})
		inAWS("ReEncrypt", "SourceKeyId", fields{"CiphertextBlob": blob, "DestinationKeyId": "alias/paired"})
		inAWS("GetKeyPolicy", "Policy", fields{"KeyId": f.lostDefault})
		return append(seen, "account in STS: "+h.accountInSTS(t, regionA))
	}
	want := observe(admin)
	for i, got := range observe(admin.at(f.partner)) {
		if got != want[i] || strings.HasSuffix(got, ": ") {
			t.Errorf("the partner responds with %s, but the home with %s", got, want[i])
		}
	}

	// When region b lists keys or aliases, replicated ones have the ARN of the region that the request addresses.
	// Unreplicated ones, and region b's own alias/default, always have region b's ARN.
	partner := f.partner
	for list, arns := range map[string][]string{
		partner.ok(t, "ListKeys", forFirst()).raw:                   {f.lost.arn("key/" + f.paired), partner.arn("key/" + f.local)},
		partner.ok(t, "ListAliases", forFirst()).raw:                {f.lost.arn("alias/paired"), partner.arn("alias/default")},
		partner.ok(t, "ListKeys", nil).raw:                          {partner.arn("key/" + f.paired)},
		partner.callAWSFor(t, regionA, "ListAliases", fields{}).raw: {f.lost.arnInAWS("alias/paired")},
		partner.callAWSFor(t, regionA, "ListKeys", fields{}).raw: {
			f.lost.arnInAWS("key/" + f.paired), partner.arnInAWS("key/" + f.local),
		},
	} {
		for _, arn := range arns {
			if !strings.Contains(list, arn) {
				t.Errorf("the list lacks %s: %s", arn, list)
			}
		}
	}

	// If a request names its key by an ARN, the response uses that ARN's region, whatever RegionId says.
	own := partner.arn("key/" + f.paired)
	wantTexts(t, partner.ok(t, "DescribeKey", forFirst("KeyId", own)), "KeyMetadata.Arn", own)
	first := f.lost.arn("key/" + f.paired)
	wantTexts(t, partner.ok(t, "DescribeKey", params{"KeyId": first}), "KeyMetadata.Arn", first)
}

// Region b takes over from its lost partner, region a. It may not have received the nonces of region a's last writes,
// so it cannot recognize replays of them. It therefore rejects all writes that were signed before the takeover, except
// for disables. It keeps doing so after region a has rejoined, and after the pairing has ended.
func TestTakeoverEndsReplays(t *testing.T) {
	f := newFailoverFixture(t)
	admin := f.lost.newUser(t, allow("kms:*", "*")).at(f.partner)
	f.lost.ok(t, "DisableKey", params{"KeyId": f.paired})
	f.advance(time.Minute)
	early := *admin // the same user, with a clock that stops at the time of the takeover
	early.clock = new(testClock)
	early.clock.at.Store(f.partner.clock.at.Load())
	key := params{"KeyId": f.paired}
	wantRejected := func(when string) {
		t.Helper()
		for i, r := range []reply{
			early.call(t, "EnableKey", key),
			early.call(t, "EnableKey", with(key, protocol.ParamRegionID, regionA)),
			early.call(t, "EnableKey", with(key, protocol.ParamRegionID, regionB)),
			early.callAWS(t, "EnableKey", fields{"KeyId": f.paired}),
		} {
			if !strings.Contains(r.raw, "not dated after") {
				t.Errorf("%s, replay %d: got %s, want a rejection", when, i, r.raw)
			}
		}
		wantKeyState(t, f.paired, "Disabled", f.partner)
		early.ok(t, "DisableKey", key)
		early.ok(t, "DescribeKey", key)
	}
	f.takeOver(t, f.partner)
	wantRejected("after the takeover")
	f.rejoin(t, f.partner)
	wantRejected("after the rejoin")
	f.unpair(t, f.partner)
	wantRejected("after the unpair")
	admin.ok(t, "EnableKey", key)
}

// Region b authorizes an EnableKey. Before it applies that command, it takes over from its lost partner. It must then
// reject the command, because any write that was signed before a takeover could be a replay.
func TestWriteIsRejectedIfATakeoverHappensBeforeItIsApplied(t *testing.T) {
	f := newFailoverFixture(t)
	admin := f.lost.newUser(t, allow("kms:*", "*")).at(f.partner)
	f.lost.ok(t, "DisableKey", params{"KeyId": f.paired})
	f.partner.proposing = func(*storepb.Command) {
		f.partner.proposing = nil
		change := &storepb.ChangePair{State: storepb.Pair_SURVIVOR, Partner: regionA}
		f.partner.mustPropose(t, &storepb.Command{Body: &storepb.Command_ChangePair{ChangePair: change}})
		f.partner.mustPropose(t, &storepb.Command{Body: &storepb.Command_ConvertPair{ConvertPair: new(storepb.ConvertPair)}})
	}
	admin.failsSaying(t, protocol.CodeInvalidParameter, "not dated after", "EnableKey", params{"KeyId": f.paired})
	wantKeyState(t, f.paired, "Disabled", f.partner)
}

// A replicated key has one ARN for each region. A Deny that is written in region a, but names the key by region b's
// ARN, must apply in both regions. That holds both in a user's policy and in a key policy. A policy that is not
// replicated (Local) must be stored exactly as written.
func TestPolicyThatNamesThePartnerHoldsInBothRegions(t *testing.T) {
	f := newFailoverFixture(t)
	lost, partner := f.lost, f.partner
	encrypt := params{"KeyId": f.paired, "Plaintext": b64("x")}
	wantDenied := func(user *harness) {
		t.Helper()
		for _, region := range []*peer{lost, partner} {
			user.at(region).fails(t, protocol.CodeForbiddenNoPermission, "Encrypt", encrypt)
			user.at(region).ok(t, "Encrypt", with(encrypt, "KeyId", f.lostDefault))
		}
	}
	partnersARN := partner.arn("key/" + f.paired)
	byUserPolicy := lost.newUser(t, allow("kms:Encrypt", "*"), deny("kms:Encrypt", partnersARN))
	wantDenied(byUserPolicy)
	byUserPolicy.may(t, allow("kms:Encrypt", "*"), deny("kms:*", partnersARN)) // a new version of the policy
	wantDenied(byUserPolicy)

	byKeyPolicy := lost.newUser(t, allow("kms:Encrypt", "*"))
	principal := `"Principal":{"RAM":["acs:ram::` + partner.account + `:user/` + byKeyPolicy.user + `"]}`
	lost.setKeyPolicy(t, f.paired, deny("kms:Encrypt", partnersARN, principal))
	wantDenied(byKeyPolicy)
	created := lost.ok(t, "CreateKey", params{"Policy": document(deny("kms:Encrypt", partner.arn("key/*"), principal))})
	byKeyPolicy.fails(t, protocol.CodeForbiddenNoPermission, "Encrypt", with(encrypt, "KeyId", created.text("KeyMetadata.KeyId")))

	local := params{"PolicyName": "own", "PolicyType": "Custom", "PolicyDocument": document(deny("kms:*", partnersARN))}
	lost.ok(t, "CreatePolicy", with(local, "Local", "true"))
	wantTexts(t, lost.ok(t, "GetPolicy", local), "DefaultPolicyVersion.PolicyDocument", local["PolicyDocument"])
}

// Before the pairing, a user's policy and a key policy in region a each deny a key, but name it only by region b's ARN.
// Such a Deny has no effect unless the policy is saved again after the pairing. Until then, the pair's status must list
// the policy. A third policy names the key by both regions' ARNs, and must not be listed.
func TestStatusListsIneffectiveDeniesOfThePartnersARNs(t *testing.T) {
	a := newPeer(t, regionA, Limits{})
	b := asPeer(t, newHarnessOf(t, Limits{}, regionB, otherAccount))
	key := a.newKey(t)
	ineffective := deny("kms:Decrypt", b.arn("key/"+key))
	user := a.newUser(t, ineffective)
	a.setKeyPolicy(t, key, deny("kms:Decrypt", b.arn("key/"+key), whom("user/"+user.user)))
	a.newUser(t, allow("kms:Decrypt", b.arn("key/"+key)), deny("kms:Decrypt", b.arn("key/"+key)+" "+a.arn("key/"+key)))
	newFailoverFixtureOf(t, a, b)
	inspector := a.server.replication.service.NewPairInspector()
	want := func(objects ...protocol.PairObject) {
		t.Helper()
		if _, err := inspector.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := a.pairStatus(t).VoidDenies; !slices.Equal(got, objects) {
			t.Errorf("status lists %v, want %v", got, objects)
		}
	}
	ofKey := protocol.PairObject{Kind: protocol.PairKey, Name: key}
	want(protocol.PairObject{Kind: protocol.PairPolicy, Name: user.user}, ofKey)
	user.may(t, ineffective)
	want(ofKey)
}

// A region passes /readyz/pair, the health check for load balancers, if it is in an active pair or has taken over from
// its lost partner. Each call of wantServing lists the regions to check, and then those that must pass.
func TestLoadBalancerGetsOnlyRegionsThatServeThePair(t *testing.T) {
	wantServing(t, "without a pair", []*peer{newPeer(t, regionC, Limits{})})
	f := newFailoverFixture(t)
	both := []*peer{f.lost, f.partner}
	wantServing(t, "in an active pair", both, both...)
	f.takeOver(t, f.partner)
	wantServing(t, "after a takeover", both, f.partner)
	f.rejoin(t, f.partner)
	wantServing(t, "after the rejoin", both, both...)
	f.unpair(t, f.partner)
	wantServing(t, "after the survivor's unpair", both, f.partner)
}

// Region a is lost and installed again, with a new key behind alias/default. It then rejoins its partner. For clients
// that address region a, that alias must again mean the original key, whichever region serves them.
func TestRebuiltRegionGetsItsDefaultKeyBack(t *testing.T) {
	f := newFailoverFixture(t)
	f.takeOver(t, f.partner)
	status := f.partner.pairStatus(t)
	if status.PartnerAccount != f.lost.account || status.PartnerDefaultKey != f.lostDefault {
		t.Fatalf("the survivor reports %+v, want the account %s and the key %s", status, f.lost.account, f.lostDefault)
	}
	f.lost = newPeer(t, regionA, Limits{})
	f.lost.clock.at.Store(f.partner.clock.at.Load())
	f.lost.newKeyWithAlias(t, protocol.FirstAlias, nil)
	f.partner.ok(t, "UntrustRegion", params{"Region": regionA})
	link(t, f.lost, f.partner)
	f.rejoin(t, f.partner, "DefaultKeyId", status.PartnerDefaultKey)
	for _, p := range []*peer{f.lost, f.partner} {
		wantTexts(t, p.ok(t, "DescribeKey", forFirst("KeyId", protocol.FirstAlias)), "KeyMetadata.KeyId", f.lostDefault)
	}
}
