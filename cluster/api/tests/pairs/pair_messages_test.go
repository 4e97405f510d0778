package pairs_test

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

func hasChanges(r *storepb.SyncRequest) bool { return len(r.Pair.GetChanges()) > 0 }

func TestRejectedCancellationNamesTheStateOfAPairedKey(t *testing.T) {
	a, _ := apitest.PairedPeers(t)
	key := params{"KeyId": a.NewKey(t)}
	a.OK(t, "DisableKey", key)
	a.FailsSaying(t, protocol.CodeRejectedStateModifiedFailed, "is Disabled", "CancelKeyDeletion", key)
}

// Region a creates a key and disables it. Its partner, region b, must keep the key disabled in two cases: an old
// replication request is replayed, or a request to enable the key is not signed by region a.
func TestForgedOrReplayedRequestOfThePartnerChangesNothing(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	third := apitest.NewPeer(t, apitest.RegionC, api.Limits{})
	apitest.Link(t, b, third)
	key := a.NewKey(t)

	// Capture the request that creates the key in the enabled state.
	message, enabling := lastRequest(t, b, hasChanges)

	// Capture the request that disables the key. Alter it to say that the key was enabled again, by marking its
	// revocation as lifted.
	a.OK(t, "DisableKey", params{"KeyId": key})
	_, forged := lastRequest(t, b, hasChanges)
	forged.Pair.Changes[0].Revocations[0].LiftedMs = forged.Pair.Changes[0].Revocations[0].MadeMs

	// Replay the old request. Then send the altered one three times: signed by a third region, signed by root, and in the
	// name of region a but with the wrong secret.
	apitest.Unchanged(t, []*apitest.Peer{b}, func() {
		if code := resend(t, b, message); code != protocol.CodeSignatureNonceUsed {
			t.Errorf("a replay gets %q, want SignatureNonceUsed", code)
		}
		// Send the old request with a fresh nonce, as if it had only been delayed. It succeeds, but changes nothing.
		b.AsLink(t, a).OK(t, "SyncKeys", syncParams(t, enabling))
		b.AsLink(t, third).FailsSaying(t, protocol.CodeRejectedReplication, "the sender", "SyncKeys", syncParams(t, forged))
		b.FailsSaying(t, protocol.CodeUnsupportedOperation, "only a linked region", "SyncKeys", syncParams(t, forged))
		forger := b.AsLink(t, a)
		forger.Secret = b.AsLink(t, third).Secret
		forger.Fails(t, protocol.CodeSignatureDoesNotMatch, "SyncKeys", syncParams(t, forged))
	})
	apitest.WantKeyState(t, key, "Disabled", b)
	// The same request takes effect if the real partner signs it.
	b.AsLink(t, a).OK(t, "SyncKeys", syncParams(t, forged))
	apitest.WantKeyState(t, key, "Enabled", b)
}

// The test takes a real replication request from region a, and edits it so that it disables a key. Each case then
// breaks that request in one way. Region b must change nothing, and reject the request with an error that contains the
// case's name.
func TestMalformedOrOversizedRequestOfThePartnerChangesNothing(t *testing.T) {
	a, b := apitest.PairedPeers(t)
	key := a.NewKey(t)
	_, valid := lastRequest(t, b, hasChanges)
	valid.Pair.Changes[0].Revocations = []*storepb.Revocation{{Region: apitest.RegionA, MadeMs: 1}}
	// fill pads a request to the given number of changes, with deletions of unknown keys.
	fill := func(r *storepb.SyncRequest, changes int) {
		for len(r.Pair.Changes) < changes {
			item := &storepb.PairItem{Kind: storepb.PairItem_KEY, Name: apitest.RandomID()}
			r.Pair.Changes = append(r.Pair.Changes, &storepb.PairChange{Item: item, Deleted: true})
		}
	}
	sender := b.AsLink(t, a)
	for text, change := range map[string]func(*storepb.SyncRequest){
		"more than 256 changes": func(r *storepb.SyncRequest) { fill(r, pair.MaxChanges+1) },
		" bytes":                func(r *storepb.SyncRequest) { r.SealedMaterial = make([]byte, 2*replicate.MaxShareBytes) },
		"listed twice":          func(r *storepb.SyncRequest) { r.Pair.Changes = append(r.Pair.Changes, r.Pair.Changes[0]) },
		"lacks its description": func(r *storepb.SyncRequest) { r.Keys = nil },
		"name of an object":     func(r *storepb.SyncRequest) { r.Pair.Changes[0].Item.Name = nil },
		"revocation is":         func(r *storepb.SyncRequest) { r.Pair.Changes[0].Revocations[0].LiftedMs = 2 },
		"does not know": func(r *storepb.SyncRequest) {
			unknownField := protowire.AppendVarint(protowire.AppendTag(nil, 99, protowire.VarintType), 1)
			r.Pair.ProtoReflect().SetUnknown(unknownField)
		},
	} {
		request := proto.CloneOf(valid)
		change(request)
		apitest.Unchanged(t, []*apitest.Peer{b}, func() {
			sender.FailsSaying(t, apitest.RejectedReplication, text, "SyncKeys", syncParams(t, request))
		})
	}
	// The unbroken request is accepted even with the maximum number of changes, and disables the key.
	fill(valid, pair.MaxChanges)
	sender.OK(t, "SyncKeys", syncParams(t, valid))
	apitest.WantKeyState(t, key, "Disabled", b)
}

// FuzzPartnerRequest appends arbitrary bytes to a real replication request from region a. Region b gets the result
// twice: as input to CheckPairContents, which previews a pairing, and as a replication request. Its store must stay
// consistent, and it must still be able to take over the keys of region a.
//
// The fuzzer's second argument selects the real request. If its first argument is odd, the request arrives while the
// regions are merging their data after a separation (a rejoin).
func FuzzPartnerRequest(f *testing.F) {
	for seed := range uint16(4) {
		f.Add(uint8(seed), seed*7, []byte{})
	}
	f.Add(uint8(0), uint16(1), []byte{0x18, 0x01})
	f.Fuzz(func(t *testing.T, state uint8, which uint16, suffix []byte) {
		s := newPairScene(t, 0)
		s.a.setKeyPolicy(s.key, s.user)
		s.a.write("CreateKeyVersion", params{"KeyId": s.key.id})
		s.a.deleteUser(s.a.createUser())
		sent := slices.DeleteFunc(s.sent, func(m simMessage) bool {
			request, err := replicate.DecodeRequest(m.request, apitest.RegionA)
			return err != nil || m.from != s.a || !hasChanges(request)
		})
		// In protobuf, bytes that are appended to a message add or override fields.
		encoded := slices.Concat(sent[int(which)%len(sent)].request, suffix)
		request, err := replicate.DecodeRequest(encoded, apitest.RegionA)
		if err != nil || request.Pair == nil {
			return
		}
		page := &storepb.PairContents{From: apitest.RegionA, Rejoin: state%2 == 1, Changes: request.Pair.Changes,
			Keys: request.Keys}
		encoded, err = proto.Marshal(page)
		s.must(err)
		if r := s.b.Call(t, protocol.ActionCheckPairContents, params{apitest.RowsParam: string(encoded)}); r.Status >= 500 {
			t.Errorf("the review fails: %s", r.Raw)
		}

		s.pairModel = newPairModel() // The fuzzed request may change any state, so discard what the simulation expects.
		if page.Rejoin {
			s.b.rejoin()
			s.b.stepPair()
		}
		request.Pair.State = s.a.pairRecord().State
		request.Pair.Generation = s.b.pairRecord().Generation
		request.Pair.From = nil
		request.Pair.AsOf = pair.LaterPosition(request.Pair.AsOf, s.b.pairRecord().ReceivedAsOf)
		request.Pair.Final = true
		encoded, err = proto.Marshal(request)
		s.must(err)
		secret, _, err := s.a.Server.Parts().Replication.Secret(t.Context(), apitest.RegionB)
		s.must(err)
		// The error can be ignored, because s.deliver itself fails the test if the error is unexpected.
		_, _ = s.deliver(simMessage{from: s.a, secret: secret, request: encoded})
		s.must(s.b.Store.Check(t.Context()))
		s.b.takeOver()
		s.must(s.b.Store.Check(t.Context()))
	})
}

// Region b has a limit of one key. It acknowledges the second key from region a, but cannot store it. Region a must
// then set the flag PartnerLacksKeys, so that it does not rely on a second copy of that key.
func TestRegionRecordsThatItsPartnerLacksAKey(t *testing.T) {
	a := apitest.NewPeer(t, apitest.RegionA, api.Limits{})
	b := apitest.AsPeer(t, apitest.NewHarnessOf(t, api.Limits{Keys: 1}, apitest.RegionB, "6543210987654321"))
	apitest.PairPeers(t, a, b)
	syncer := a.Server.Parts().Replication.NewPairSyncer()
	for keys, want := range []bool{false, true} { // The second key exceeds the partner's limit.
		a.OK(t, "CreateKey", nil)
		for range 2 {
			a.Clock.Advance(replicate.CheckInterval)
			b.Clock.Advance(replicate.CheckInterval)
			if _, err := syncer.Step(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		var p *storepb.Pair
		err := a.ReadWith(t.Context(), node.ReadOptions{}, func(v *store.View) (err error) {
			p, err = v.Pair()
			return err
		})
		if err != nil || p.PartnerLacksKeys != want {
			t.Errorf("with %d keys the pair is {%v}, %v; want partner_lacks_keys = %t", keys+1, p, err, want)
		}
	}
}

// In a pair of regions, every key is replicated to the partner by default. The parameter SkipPaired makes
// ListReplicatedKeys omit such keys, unless they are pending deletion.
func TestListReplicatedKeysSkipsOrdinaryPairedKeys(t *testing.T) {
	a, _ := apitest.PairedPeers(t)
	a.AddKeys(t, 100)
	leaving := a.OK(t, "CreateKey", nil).Text("KeyMetadata.KeyId")
	a.OK(t, "ScheduleKeyDeletion", params{"KeyId": leaving, "PendingWindowInDays": "7"})
	r := a.OK(t, "ListReplicatedKeys", params{"SkipPaired": "true"})
	apitest.WantTexts(t, r, "Keys.Key[].KeyId", leaving)
	apitest.WantTexts(t, r, "Marker", "")
	if all := a.OK(t, "ListReplicatedKeys", nil); all.Text("Marker") == "" {
		t.Errorf("without SkipPaired, got %s; want the paired keys to fill more than one page", all.Raw)
	}
}
