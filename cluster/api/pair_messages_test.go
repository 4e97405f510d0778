package api

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// pairedPeers returns two paired regions with different accounts that talk over TLS.
func pairedPeers(t *testing.T) (a, b *peer) {
	a = newPeer(t, regionA, Limits{})
	b = asPeer(t, newHarnessOf(t, Limits{}, regionB, "6543210987654321"))
	pairPeers(t, a, b)
	return a, b
}

func pairPeers(t *testing.T, a, b *peer) {
	link(t, a, b)
	a.ok(t, "PairRegion", params{"Region": b.id, "Account": b.account, "Generation": "1"})
	b.ok(t, "PairRegion", params{"Region": a.id, "Account": a.account, "Generation": "1"})
	// Run one step of each leader's background work, which marks the existing keys, users and policies as paired.
	for _, p := range []*peer{a, b} {
		if _, err := p.server.replication.service.NewPairSyncer().Step(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func hasChanges(r *storepb.SyncRequest) bool { return len(r.Pair.GetChanges()) > 0 }

func TestRejectedCancellationNamesTheStateOfAPairedKey(t *testing.T) {
	a, _ := pairedPeers(t)
	key := params{"KeyId": a.newKey(t)}
	a.ok(t, "DisableKey", key)
	a.failsSaying(t, protocol.CodeRejectedStateModifiedFailed, "is Disabled", "CancelKeyDeletion", key)
}

// Region a creates a key and disables it. Its partner, region b, must keep the key disabled in two cases: an old
// replication request is replayed, or a request to enable the key is not signed by region a.
func TestForgedOrReplayedRequestOfThePartnerChangesNothing(t *testing.T) {
	a, b := pairedPeers(t)
	third := newPeer(t, regionC, Limits{})
	link(t, b, third)
	key := a.newKey(t)

	// Capture the request that creates the key in the enabled state.
	message, enabling := b.lastRequest(t, hasChanges)

	// Capture the request that disables the key. Alter it to say that the key was enabled again, by marking its
	// revocation as lifted.
	a.ok(t, "DisableKey", params{"KeyId": key})
	_, forged := b.lastRequest(t, hasChanges)
	forged.Pair.Changes[0].Revocations[0].LiftedMs = forged.Pair.Changes[0].Revocations[0].MadeMs

	// Replay the old request. Then send the altered one three times: signed by a third region, signed by root, and in the
	// name of region a but with the wrong secret.
	unchanged(t, []*peer{b}, func() {
		if code := b.resend(t, message); code != protocol.CodeSignatureNonceUsed {
			t.Errorf("a replay gets %q, want SignatureNonceUsed", code)
		}
		// Send the old request with a fresh nonce, as if it had only been delayed. It succeeds, but changes nothing.
		b.asLink(t, a).ok(t, "SyncKeys", syncParams(t, enabling))
		b.asLink(t, third).failsSaying(t, protocol.CodeRejectedReplication, "the sender", "SyncKeys", syncParams(t, forged))
		b.failsSaying(t, protocol.CodeUnsupportedOperation, "only a linked region", "SyncKeys", syncParams(t, forged))
		forger := b.asLink(t, a)
		forger.secret = b.asLink(t, third).secret
		forger.fails(t, protocol.CodeSignatureDoesNotMatch, "SyncKeys", syncParams(t, forged))
	})
	wantKeyState(t, key, "Disabled", b)
	// The same request takes effect if the real partner signs it.
	b.asLink(t, a).ok(t, "SyncKeys", syncParams(t, forged))
	wantKeyState(t, key, "Enabled", b)
}

// The test takes a real replication request from region a, and edits it so that it disables a key. Each case then
// breaks that request in one way. Region b must change nothing, and reject the request with an error that contains the
// case's name.
func TestMalformedOrOversizedRequestOfThePartnerChangesNothing(t *testing.T) {
	a, b := pairedPeers(t)
	key := a.newKey(t)
	_, valid := b.lastRequest(t, hasChanges)
	valid.Pair.Changes[0].Revocations = []*storepb.Revocation{{Region: regionA, MadeMs: 1}}
	// fill pads a request to the given number of changes, with deletions of unknown keys.
	fill := func(r *storepb.SyncRequest, changes int) {
		for len(r.Pair.Changes) < changes {
			item := &storepb.PairItem{Kind: storepb.PairItem_KEY, Name: randomID()}
			r.Pair.Changes = append(r.Pair.Changes, &storepb.PairChange{Item: item, Deleted: true})
		}
	}
	sender := b.asLink(t, a)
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
		unchanged(t, []*peer{b}, func() {
			sender.failsSaying(t, rejectedReplication, text, "SyncKeys", syncParams(t, request))
		})
	}
	// The unbroken request is accepted even with the maximum number of changes, and disables the key.
	fill(valid, pair.MaxChanges)
	sender.ok(t, "SyncKeys", syncParams(t, valid))
	wantKeyState(t, key, "Disabled", b)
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
			request, err := replicate.DecodeRequest(m.request, regionA)
			return err != nil || m.from != s.a || !hasChanges(request)
		})
		// In protobuf, bytes that are appended to a message add or override fields.
		encoded := slices.Concat(sent[int(which)%len(sent)].request, suffix)
		request, err := replicate.DecodeRequest(encoded, regionA)
		if err != nil || request.Pair == nil {
			return
		}
		page := &storepb.PairContents{From: regionA, Rejoin: state%2 == 1, Changes: request.Pair.Changes, Keys: request.Keys}
		encoded, err = proto.Marshal(page)
		s.must(err)
		if r := s.b.call(t, protocol.ActionCheckPairContents, params{rowsParam: string(encoded)}); r.status >= 500 {
			t.Errorf("the review fails: %s", r.raw)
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
		secret, _, err := s.a.server.replication.service.Secret(t.Context(), regionB)
		s.must(err)
		// The error can be ignored, because s.deliver itself fails the test if the error is unexpected.
		_, _ = s.deliver(simMessage{from: s.a, secret: secret, request: encoded})
		s.must(s.b.store.Check(t.Context()))
		s.b.takeOver()
		s.must(s.b.store.Check(t.Context()))
	})
}

// Region b has a limit of one key. It acknowledges the second key from region a, but cannot store it. Region a must
// then set the flag PartnerLacksKeys, so that it does not rely on a second copy of that key.
func TestRegionRecordsThatItsPartnerLacksAKey(t *testing.T) {
	a := newPeer(t, regionA, Limits{})
	b := asPeer(t, newHarnessOf(t, Limits{Keys: 1}, regionB, "6543210987654321"))
	pairPeers(t, a, b)
	syncer := a.server.replication.service.NewPairSyncer()
	for keys, want := range []bool{false, true} { // The second key exceeds the partner's limit.
		a.ok(t, "CreateKey", nil)
		for range 2 {
			a.clock.advance(replicate.CheckInterval)
			b.clock.advance(replicate.CheckInterval)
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
	a, _ := pairedPeers(t)
	a.addKeys(t, 100)
	leaving := a.ok(t, "CreateKey", nil).text("KeyMetadata.KeyId")
	a.ok(t, "ScheduleKeyDeletion", params{"KeyId": leaving, "PendingWindowInDays": "7"})
	r := a.ok(t, "ListReplicatedKeys", params{"SkipPaired": "true"})
	wantTexts(t, r, "Keys.Key[].KeyId", leaving)
	wantTexts(t, r, "Marker", "")
	if all := a.ok(t, "ListReplicatedKeys", nil); all.text("Marker") == "" {
		t.Errorf("without SkipPaired, got %s; want the paired keys to fill more than one page", all.raw)
	}
}
