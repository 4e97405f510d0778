package pairs_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// forFirst returns the given parameters, plus a RegionId that names region a, the first of the pair.
func forFirst(more ...string) params {
	return apitest.With(params{protocol.ParamRegionID: apitest.RegionA}, more...)
}

// at returns a harness that sends this harness's user's requests to the given region.
func at(h *apitest.Harness, region *apitest.Peer) *apitest.Harness {
	moved := *region.Harness
	moved.User = h.User
	moved.AccessKey = h.AccessKey
	moved.Secret = h.Secret
	return &moved
}

func other(f *apitest.FailoverFixture, p *apitest.Peer) *apitest.Peer {
	if p == f.Lost {
		return f.Partner
	}
	return f.Lost
}

func advance(f *apitest.FailoverFixture, d time.Duration) {
	f.Lost.Clock.Advance(d)
	f.Partner.Clock.Advance(d)
}

func takeOver(t *testing.T, f *apitest.FailoverFixture, survivor *apitest.Peer) {
	t.Helper()
	survivor.OK(t, "TakeOverRegion", params{"Region": other(f, survivor).ID})
	f.Settle(t)
	advance(f, time.Second)
}

// rejoin restores the pair after one region (the parameter survivor) has taken over from its partner. At every step,
// the surviving region must pass /readyz/pair, the health check for load balancers.
func rejoin(t *testing.T, f *apitest.FailoverFixture, survivor *apitest.Peer, more ...string) {
	t.Helper()
	returning := other(f, survivor)
	generation := apitest.Decimal(survivor.PairStatus(t).Generation + 1)
	survivor.OK(t, "RejoinRegion", params{
		"Region": returning.ID, "Account": returning.Account, "Generation": generation, "Role": protocol.RoleSurvivor,
	})
	returning.OK(t, "RejoinRegion", apitest.With(params{
		"Region": survivor.ID, "Account": survivor.Account, "Generation": generation, "Role": protocol.RoleReturning,
	}, more...))
	wantServing(t, "during a rejoin", []*apitest.Peer{survivor, returning}, survivor)
	for range 5 {
		f.Settle(t)
		wantServing(t, "during a rejoin", []*apitest.Peer{survivor}, survivor)
	}
	if status := returning.PairStatus(t); !status.IsConnected() || !status.LacksNothing() {
		t.Fatalf("%s has not rejoined: %+v", returning.ID, status)
	}
}

func unpair(t *testing.T, f *apitest.FailoverFixture, in *apitest.Peer) {
	t.Helper()
	in.OK(t, "UnpairRegion", params{"Region": other(f, in).ID})
	f.Settle(t)
}

// wantServing checks /readyz/pair, the health check for load balancers, in each of the given regions. Those that are
// also listed in the last parameter must pass, and the others must fail.
func wantServing(t *testing.T, when string, regions []*apitest.Peer, serving ...*apitest.Peer) {
	t.Helper()
	for _, p := range regions {
		if err := p.Server.CheckServesPair(t.Context()); (err == nil) != slices.Contains(serving, p) {
			t.Errorf("%s, the load balancer's check of %s returns %v", when, p.ID, err)
		}
	}
}

// A region that has taken over from its lost partner accepts writes that are addressed to that partner. It keeps doing
// so after the partner has rejoined, and after the pairing has ended. It stops only when the partner takes over in
// turn, or when the region itself is paired with a third one.
func TestSurvivorKeepsThePartnersName(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	admin := f.Lost.NewUser(t, apitest.Allow("kms:*", "*"))
	// The function want sends three writes to one region, all addressed to its partner. They must be accepted if
	// isAccepted is set, and rejected otherwise.
	want := func(when string, in *apitest.Peer, isAccepted bool) {
		t.Helper()
		named := other(f, in)
		user := at(admin, in)
		describe := params{"KeyId": f.Paired, "Description": when}
		for i, r := range []apitest.Reply{
			user.Call(t, "UpdateKeyDescription", apitest.With(describe, protocol.ParamRegionID, named.ID)),
			user.Call(t, "UpdateKeyDescription", apitest.With(describe, "KeyId", named.ARN("key/"+f.Paired))),
			callAWSFor(t, user, named.ID, "UpdateKeyDescription", apitest.Fields{"KeyId": f.Paired, "Description": when}),
		} {
			if (r.Code == "") != isAccepted {
				t.Errorf("%s, write %d for %s in %s: got %s, want it accepted: %t", when, i, named.ID, in.ID, r.Raw,
					isAccepted)
			}
		}
	}

	// Region b (f.partner) takes over, and region a (f.lost) rejoins.
	want("at the start", f.Partner, false)
	takeOver(t, f, f.Partner)
	want("after the takeover", f.Partner, true)
	rejoin(t, f, f.Partner)
	want("after the rejoin", f.Partner, true)
	want("after the rejoin", f.Lost, false)

	// Region a takes over in turn, and region b rejoins.
	takeOver(t, f, f.Lost)
	rejoin(t, f, f.Lost)
	want("after the failback", f.Lost, true)
	if status := f.Partner.PairStatus(t); status.KeepsName {
		t.Errorf("a region still accepts its partner's name after the partner has taken over: %+v", status)
	}

	// Region b takes over again, and ends the pairing. A client that sends region b requests addressed to region a must
	// still get region a's ARNs, even for a key that it creates now.
	takeOver(t, f, f.Partner)
	unpair(t, f, f.Partner)
	want("after the unpair", f.Partner, true)
	user := at(admin, f.Partner)
	created := user.OK(t, "CreateKey", forFirst())
	id := created.Text("KeyMetadata.KeyId")
	apitest.WantTexts(t, created, "KeyMetadata.Arn", f.Lost.ARN("key/"+id))
	user.OK(t, "Encrypt", params{protocol.ParamFailoverFrom: apitest.RegionA, "KeyId": f.Lost.ARN("key/" + id),
		"Plaintext": apitest.B64("x")})
	f.Partner.Fails(t, protocol.CodeInvalidParameterWrongRegion, "DescribeKey", forFirst("KeyId", f.Local))

	// To restore the pair, region b would first take over again. At that point the new key is not yet marked as paired,
	// but a client that addresses region a must still be able to use it.
	f.Partner.OK(t, "TakeOverRegion", params{"Region": apitest.RegionA})
	user.OK(t, "Encrypt", forFirst("KeyId", id, "Plaintext", apitest.B64("x")))
	unpair(t, f, f.Partner)

	// Once region b has paired with a third region, it rejects region a's ARNs.
	third := apitest.NewPeer(t, apitest.RegionC, api.Limits{})
	apitest.Link(t, f.Partner, third)
	f.Partner.OK(t, "PairRegion", params{"Region": apitest.RegionC, "Account": third.Account, "Generation": "9"})
	f.Partner.Fails(t, protocol.CodeInvalidParameterWrongRegion, "DescribeKey", params{"KeyId": f.Lost.ARN("key/" + id)})
}

// Region b ends the pairing without having taken over from region a. It must then reject requests that clients have
// failed over from region a. Neither region may serve the host name that the pair has shared, so both must fail the
// health check for load balancers.
func TestUnpairWithoutATakeoverEndsTheSharedHostName(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	unpair(t, f, f.Partner)
	f.Partner.FailsSaying(t, protocol.CodeInvalidParameter, "not paired", "DescribeKey",
		params{protocol.ParamFailoverFrom: apitest.RegionA, "KeyId": f.Paired})
	wantServing(t, "after an unpair", []*apitest.Peer{f.Lost, f.Partner})
}

// Region b normally rejects writes that are addressed to region a, unless it has taken over from that region. It makes
// an exception for requests that disable a replicated key, access key or user.
func TestDisableIsAcceptedUnderEitherName(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	partner := f.Partner
	app := f.Lost.NewUser(t)
	inAWS := f.Lost.NewKey(t)

	partner.OK(t, "DisableKey", forFirst("KeyId", f.Paired))
	if r := callAWSFor(t, partner.Harness, apitest.RegionA, "DisableKey",
		apitest.Fields{"KeyId": f.Lost.ARNInAWS("key/" + inAWS)}); r.Code != "" {
		t.Errorf("DisableKey of the AWS API: got %s, want success", r.Raw)
	}
	for _, key := range []string{f.Paired, inAWS} {
		apitest.WantKeyState(t, key, "Disabled", f.Lost, partner)
	}
	inactive := app.Named(protocol.ParamRegionID, apitest.RegionA, "Status", "Inactive")
	partner.OK(t, "UpdateAccessKey", inactive)
	partner.OK(t, "RestrictUser", inactive)
	apitest.WantTexts(t, f.Lost.OK(t, "GetUser", app.Named()), "User.Status", "Inactive")

	// Region b still rejects a request that is addressed to region a if the request does more than disable. It also
	// rejects one that names a key or user that exists only in region b.
	partner.OK(t, "CreateUser", params{"UserName": "own", "Local": "true"})
	for _, test := range []struct {
		action string
		params params
	}{
		{"DisableKey", forFirst("KeyId", f.Local)},
		{"RestrictUser", apitest.With(inactive, "UserName", "own")},
		{"RestrictUser", apitest.With(inactive, "WriteRate", "1")},
		{"RestrictUser", apitest.With(inactive, "Status", "Active")},
	} {
		if r := partner.Call(t, test.action, test.params); !strings.Contains(r.Raw,
			"is meant for region "+apitest.RegionA) {
			t.Errorf("%s %v: got %s, want a rejection", test.action, test.params, r.Raw)
		}
	}
}

// Two DisableKey requests are meant only for region a's copy of a key, but arrive in region b. One has Scope=region.
// The other names a key that was copied to region a with ReplicateKey, and not by the pairing. Region b must reject
// both instead of disabling its own copy. It must still do so after it has taken over from region a, and that region
// has rejoined.
func TestWriteForTheCopyInALivePartnerIsRejected(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	replica := f.Partner.Replicate(t, f.Local, f.Lost)
	wantRejected := func() {
		t.Helper()
		for _, p := range []params{forFirst("KeyId", f.Paired, "Scope", "region"), forFirst("KeyId", replica)} {
			if r := f.Partner.Call(t, "DisableKey", p); !strings.Contains(r.Raw, "is meant for region "+apitest.RegionA) {
				t.Errorf("DisableKey %v: got %s, want a rejection", p, r.Raw)
			}
		}
	}
	wantRejected()
	takeOver(t, f, f.Partner)
	rejoin(t, f, f.Partner)
	wantRejected()
}

// Regions a and b are paired, but one key was copied from region b to region a with ReplicateKey instead. Each copy
// then has its own ARN. Region b must accept the ARN of region a's copy only in the AWS API, just as if the regions
// were not paired.
func TestPartnersARNOfAnUnpairedReplicaWorksOnlyInTheAWSAPI(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	resource := "key/" + f.Partner.Replicate(t, f.Local, f.Lost)
	f.Partner.OkAWS(t, "Encrypt", apitest.Fields{"KeyId": f.Lost.ARNInAWS(resource), "Plaintext": apitest.B64("x")})
	f.Partner.FailsSaying(t, protocol.CodeInvalidParameterWrongRegion, "names no key that is paired",
		"Encrypt", params{"KeyId": f.Lost.ARN(resource), "Plaintext": apitest.B64("x")})
}

// Region b rejects writes that are addressed to region a. The error's details name the home region of the key or user,
// which is the region that may change it. They name no region if the object does not exist yet, or if the caller lacks
// the permission.
func TestRejectedWriteForThePartnerNamesTheHome(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	unauthorized := f.Lost.NewUser(t)
	for _, test := range []struct {
		caller *apitest.Harness
		action string
		params params
		home   string
	}{
		{f.Partner.Harness, "EnableKey", forFirst("KeyId", f.Paired), apitest.RegionA},
		{f.Partner.Harness, "EnableKey", params{"KeyId": f.Lost.ARN("key/" + f.OwnDefault)}, apitest.RegionB},
		{f.Partner.Harness, "CreateAccessKey", forFirst("UserName", unauthorized.User), apitest.RegionA},
		{f.Partner.Harness, "CreateKey", forFirst(), ""},
		{at(unauthorized, f.Partner), "EnableKey", forFirst("KeyId", f.Paired), ""},
	} {
		r := test.caller.Fails(t, protocol.CodeInvalidParameter, test.action, test.params)
		if got := r.Text("Details.HomeRegion"); got != test.home {
			t.Errorf("%s %v: got the home %q in %s, want %q", test.action, test.params, got, r.Raw, test.home)
		}
	}
}

// A client that addresses region a must see the same ARNs, account ids and policies whichever region serves it.
func TestResponsesUseTheARNsThatTheRequestUsed(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	admin := f.Lost.NewUser(t, apitest.Allow("kms:*", "*"), apitest.Allow("ram:*", "*"),
		apitest.Deny("kms:Decrypt", f.Lost.ARN("key/"+f.LostDefault)))
	f.Lost.SetKeyPolicy(t, f.Paired, apitest.Allow("kms:Encrypt", f.Lost.ARN("key/"+f.Paired),
		apitest.Whom("user/"+admin.User)))
	blob := admin.OkAWS(t, "Encrypt", apitest.Fields{"KeyId": f.Paired,
		"Plaintext": apitest.B64("x")}).Text("CiphertextBlob")
	byAlias := apitest.Fields{"KeyId": "alias/paired"}
	// The function observe makes calls that are addressed to region a, and returns the ARNs, account ids and policies
	// in the responses.
	observe := func(h *apitest.Harness) (seen []string) {
		native := func(action, path string, more ...string) {
			seen = append(seen, action+": "+h.OK(t, action, forFirst(more...)).Text(path))
		}
		inAWS := func(operation, path string, f apitest.Fields) {
			seen = append(seen, operation+": "+callAWSFor(t, h, apitest.RegionA, operation, f).Text(path))
		}
		native("DescribeKey", "KeyMetadata.Arn", "KeyId", "alias/paired")
		native("DescribeKey", "KeyMetadata.Creator", "KeyId", f.Paired)
		native("GetKeyPolicy", "Policy", "KeyId", f.Paired)
		native("GetKeyPolicy", "Policy", "KeyId", f.LostDefault)
		native("GetPolicy", "DefaultPolicyVersion.PolicyDocument", "PolicyName", h.User, "PolicyType", "Custom")
		native("GetCallerIdentity", "Arn")
		inAWS("DescribeKey", "KeyMetadata.Arn", byAlias)
		inAWS("DescribeKey", "KeyMetadata.AWSAccountId", byAlias)
		inAWS("GenerateDataKey", "KeyId", apitest.Fields{"KeyId": "alias/paired", "KeySpec": "AES_256"})
		inAWS("Decrypt", "KeyId", apitest.Fields{"CiphertextBlob": blob})
		inAWS("ReEncrypt", "SourceKeyId", apitest.Fields{"CiphertextBlob": blob, "DestinationKeyId": "alias/paired"})
		inAWS("GetKeyPolicy", "Policy", apitest.Fields{"KeyId": f.LostDefault})
		return append(seen, "account in STS: "+h.AccountInSTS(t, apitest.RegionA))
	}
	want := observe(admin)
	for i, got := range observe(at(admin, f.Partner)) {
		if got != want[i] || strings.HasSuffix(got, ": ") {
			t.Errorf("the partner responds with %s, but the home with %s", got, want[i])
		}
	}

	// When region b lists keys or aliases, replicated ones have the ARN of the region that the request addresses.
	// Unreplicated ones, and region b's own alias/default, always have region b's ARN.
	partner := f.Partner
	for list, arns := range map[string][]string{
		partner.OK(t, "ListKeys", forFirst()).Raw: {f.Lost.ARN("key/" + f.Paired),
			partner.ARN("key/" + f.Local)},
		partner.OK(t, "ListAliases", forFirst()).Raw: {f.Lost.ARN("alias/paired"),
			partner.ARN("alias/default")},
		partner.OK(t, "ListKeys", nil).Raw: {partner.ARN("key/" + f.Paired)},
		callAWSFor(t, partner.Harness, apitest.RegionA, "ListAliases",
			apitest.Fields{}).Raw: {f.Lost.ARNInAWS("alias/paired")},
		callAWSFor(t, partner.Harness, apitest.RegionA, "ListKeys", apitest.Fields{}).Raw: {
			f.Lost.ARNInAWS("key/" + f.Paired), partner.ARNInAWS("key/" + f.Local),
		},
	} {
		for _, arn := range arns {
			if !strings.Contains(list, arn) {
				t.Errorf("the list lacks %s: %s", arn, list)
			}
		}
	}

	// If a request names its key by an ARN, the response uses that ARN's region, whatever RegionId says.
	own := partner.ARN("key/" + f.Paired)
	apitest.WantTexts(t, partner.OK(t, "DescribeKey", forFirst("KeyId", own)), "KeyMetadata.Arn", own)
	first := f.Lost.ARN("key/" + f.Paired)
	apitest.WantTexts(t, partner.OK(t, "DescribeKey", params{"KeyId": first}), "KeyMetadata.Arn", first)
}

// Region b takes over from its lost partner, region a. It may not have received the nonces of region a's last writes,
// so it cannot recognize replays of them. It therefore rejects all writes that were signed before the takeover, except
// for disables. It keeps doing so after region a has rejoined, and after the pairing has ended.
func TestTakeoverEndsReplays(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	admin := at(f.Lost.NewUser(t, apitest.Allow("kms:*", "*")), f.Partner)
	f.Lost.OK(t, "DisableKey", params{"KeyId": f.Paired})
	advance(f, time.Minute)
	early := *admin // the same user, with a clock that stops at the time of the takeover
	early.Clock = new(apitest.Clock)
	early.Clock.At.Store(f.Partner.Clock.At.Load())
	key := params{"KeyId": f.Paired}
	wantRejected := func(when string) {
		t.Helper()
		for i, r := range []apitest.Reply{
			early.Call(t, "EnableKey", key),
			early.Call(t, "EnableKey", apitest.With(key, protocol.ParamRegionID, apitest.RegionA)),
			early.Call(t, "EnableKey", apitest.With(key, protocol.ParamRegionID, apitest.RegionB)),
			early.CallAWS(t, "EnableKey", apitest.Fields{"KeyId": f.Paired}),
		} {
			if !strings.Contains(r.Raw, "not dated after") {
				t.Errorf("%s, replay %d: got %s, want a rejection", when, i, r.Raw)
			}
		}
		apitest.WantKeyState(t, f.Paired, "Disabled", f.Partner)
		early.OK(t, "DisableKey", key)
		early.OK(t, "DescribeKey", key)
	}
	takeOver(t, f, f.Partner)
	wantRejected("after the takeover")
	rejoin(t, f, f.Partner)
	wantRejected("after the rejoin")
	unpair(t, f, f.Partner)
	wantRejected("after the unpair")
	admin.OK(t, "EnableKey", key)
}

// Region b authorizes an EnableKey. Before it applies that command, it takes over from its lost partner. It must then
// reject the command, because any write that was signed before a takeover could be a replay.
func TestWriteIsRejectedIfATakeoverHappensBeforeItIsApplied(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	admin := at(f.Lost.NewUser(t, apitest.Allow("kms:*", "*")), f.Partner)
	f.Lost.OK(t, "DisableKey", params{"KeyId": f.Paired})
	f.Partner.Proposing = func(*storepb.Command) {
		f.Partner.Proposing = nil
		change := &storepb.ChangePair{State: storepb.Pair_SURVIVOR, Partner: apitest.RegionA}
		f.Partner.MustPropose(t, &storepb.Command{Body: &storepb.Command_ChangePair{ChangePair: change}})
		f.Partner.MustPropose(t, &storepb.Command{Body: &storepb.Command_ConvertPair{ConvertPair: new(storepb.ConvertPair)}})
	}
	admin.FailsSaying(t, protocol.CodeInvalidParameter, "not dated after", "EnableKey", params{"KeyId": f.Paired})
	apitest.WantKeyState(t, f.Paired, "Disabled", f.Partner)
}

// A replicated key has one ARN for each region. A Deny that is written in region a, but names the key by region b's
// ARN, must apply in both regions. That holds both in a user's policy and in a key policy. A policy that is not
// replicated (Local) must be stored exactly as written.
func TestPolicyThatNamesThePartnerHoldsInBothRegions(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	lost, partner := f.Lost, f.Partner
	encrypt := params{"KeyId": f.Paired, "Plaintext": apitest.B64("x")}
	wantDenied := func(user *apitest.Harness) {
		t.Helper()
		for _, region := range []*apitest.Peer{lost, partner} {
			at(user, region).Fails(t, protocol.CodeForbiddenNoPermission, "Encrypt", encrypt)
			at(user, region).OK(t, "Encrypt", apitest.With(encrypt, "KeyId", f.LostDefault))
		}
	}
	partnersARN := partner.ARN("key/" + f.Paired)
	byUserPolicy := lost.NewUser(t, apitest.Allow("kms:Encrypt", "*"), apitest.Deny("kms:Encrypt", partnersARN))
	wantDenied(byUserPolicy)
	byUserPolicy.May(t, apitest.Allow("kms:Encrypt", "*"), apitest.Deny("kms:*", partnersARN)) // a new version of the policy
	wantDenied(byUserPolicy)

	byKeyPolicy := lost.NewUser(t, apitest.Allow("kms:Encrypt", "*"))
	principal := `"Principal":{"RAM":["acs:ram::` + partner.Account + `:user/` + byKeyPolicy.User + `"]}`
	lost.SetKeyPolicy(t, f.Paired, apitest.Deny("kms:Encrypt", partnersARN, principal))
	wantDenied(byKeyPolicy)
	created := lost.OK(t, "CreateKey", params{"Policy": apitest.Document(apitest.Deny("kms:Encrypt",
		partner.ARN("key/*"), principal))})
	byKeyPolicy.Fails(t, protocol.CodeForbiddenNoPermission, "Encrypt",
		apitest.With(encrypt, "KeyId", created.Text("KeyMetadata.KeyId")))

	local := params{"PolicyName": "own", "PolicyType": "Custom",
		"PolicyDocument": apitest.Document(apitest.Deny("kms:*", partnersARN))}
	lost.OK(t, "CreatePolicy", apitest.With(local, "Local", "true"))
	apitest.WantTexts(t, lost.OK(t, "GetPolicy", local), "DefaultPolicyVersion.PolicyDocument", local["PolicyDocument"])
}

// Before the pairing, a user's policy and a key policy in region a each deny a key, but name it only by region b's ARN.
// Such a Deny has no effect unless the policy is saved again after the pairing. Until then, the pair's status must list
// the policy. A third policy names the key by both regions' ARNs, and must not be listed.
func TestStatusListsIneffectiveDeniesOfThePartnersARNs(t *testing.T) {
	a := apitest.NewPeer(t, apitest.RegionA, api.Limits{})
	b := apitest.AsPeer(t, apitest.NewHarnessOf(t, api.Limits{}, apitest.RegionB, apitest.OtherAccount))
	key := a.NewKey(t)
	ineffective := apitest.Deny("kms:Decrypt", b.ARN("key/"+key))
	user := a.NewUser(t, ineffective)
	a.SetKeyPolicy(t, key, apitest.Deny("kms:Decrypt", b.ARN("key/"+key), apitest.Whom("user/"+user.User)))
	a.NewUser(t, apitest.Allow("kms:Decrypt", b.ARN("key/"+key)),
		apitest.Deny("kms:Decrypt", b.ARN("key/"+key)+" "+a.ARN("key/"+key)))
	apitest.NewFailoverFixtureOf(t, a, b)
	inspector := a.Server.Parts().Replication.NewPairInspector()
	want := func(objects ...protocol.PairObject) {
		t.Helper()
		if _, err := inspector.Step(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := a.PairStatus(t).VoidDenies; !slices.Equal(got, objects) {
			t.Errorf("status lists %v, want %v", got, objects)
		}
	}
	ofKey := protocol.PairObject{Kind: protocol.PairKey, Name: key}
	want(protocol.PairObject{Kind: protocol.PairPolicy, Name: user.User}, ofKey)
	user.May(t, ineffective)
	want(ofKey)
}

// A region passes /readyz/pair, the health check for load balancers, if it is in an active pair or has taken over from
// its lost partner. Each call of wantServing lists the regions to check, and then those that must pass.
func TestLoadBalancerGetsOnlyRegionsThatServeThePair(t *testing.T) {
	wantServing(t, "without a pair", []*apitest.Peer{apitest.NewPeer(t, apitest.RegionC, api.Limits{})})
	f := apitest.NewFailoverFixture(t)
	both := []*apitest.Peer{f.Lost, f.Partner}
	wantServing(t, "in an active pair", both, both...)
	takeOver(t, f, f.Partner)
	wantServing(t, "after a takeover", both, f.Partner)
	rejoin(t, f, f.Partner)
	wantServing(t, "after the rejoin", both, both...)
	unpair(t, f, f.Partner)
	wantServing(t, "after the survivor's unpair", both, f.Partner)
}

// Region a is lost and installed again, with a new key behind alias/default. It then rejoins its partner. For clients
// that address region a, that alias must again mean the original key, whichever region serves them.
func TestRebuiltRegionGetsItsDefaultKeyBack(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	takeOver(t, f, f.Partner)
	status := f.Partner.PairStatus(t)
	if status.PartnerAccount != f.Lost.Account || status.PartnerDefaultKey != f.LostDefault {
		t.Fatalf("the survivor reports %+v, want the account %s and the key %s", status, f.Lost.Account, f.LostDefault)
	}
	f.Lost = apitest.NewPeer(t, apitest.RegionA, api.Limits{})
	f.Lost.Clock.At.Store(f.Partner.Clock.At.Load())
	f.Lost.NewKeyWithAlias(t, protocol.FirstAlias, nil)
	f.Partner.OK(t, "UntrustRegion", params{"Region": apitest.RegionA})
	apitest.Link(t, f.Lost, f.Partner)
	rejoin(t, f, f.Partner, "DefaultKeyId", status.PartnerDefaultKey)
	for _, p := range []*apitest.Peer{f.Lost, f.Partner} {
		apitest.WantTexts(t, p.OK(t, "DescribeKey", forFirst("KeyId", protocol.FirstAlias)), "KeyMetadata.KeyId",
			f.LostDefault)
	}
}
