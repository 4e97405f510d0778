package replicate

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// withLinkedRegions runs a test with two linked regions whose background replication is stopped.
func withLinkedRegions(t *testing.T, test func(w *world, a, b *region)) {
	simulate(t, 1, func(w *world) {
		a := w.addRegion("a")
		b := w.addRegion("b")
		a.depose()
		b.depose()
		test(w, a, b)
	})
}

// newShare returns the metadata of a new key (a KeyShare), as region a would replicate it to region b.
func newShare(versions int) *storepb.KeyShare {
	now := time.Now().UnixMilli()
	share := &storepb.KeyShare{
		KeyId:    randomID(),
		Revision: now,
		Regions:  []string{"a", "b"},
		Initial:  &storepb.InitialProperties{CreatedMs: now},
	}
	for range versions {
		share.Versions = append(share.Versions, &storepb.SharedVersion{Id: randomID(), CreatedMs: now})
	}
	share.PrimaryVersion = share.Versions[0].Id
	return share
}

// requestFor returns a replication request that region a could send to this region. The request has the given keys'
// metadata, and material for all their versions.
func (r *region) requestFor(shares ...*storepb.KeyShare) *storepb.SyncRequest {
	material := &storepb.SyncMaterial{Versions: assumeAllMaterial(shares)}
	for _, v := range material.Versions {
		v.Material = symmetric.newMaterial()
	}
	return &storepb.SyncRequest{Challenge: randomID(), Keys: shares, TransportVersion: 1,
		SealedMaterial: r.sealFromA(material)}
}

func (r *region) sealFromA(material *storepb.SyncMaterial) []byte {
	transfer := crypto.TransferContext{From: "a", To: r.name, Version: 1, Purpose: crypto.CarriesKeyMaterial}
	return must.Get(r.transportKey.Public().Seal(transfer, must.Get(proto.Marshal(material))))
}

func (r *region) receiveFromA(request *storepb.SyncRequest) error {
	_, err := r.Receive(r.ctx, "a", crypto.Secret("secret"), must.Get(proto.Marshal(request)), r.proposeAtOnce)
	return err
}

func (r *region) totals() store.Totals {
	return must.Get(store.FromView(r.store, func(v *store.View) (store.Totals, error) { return v.Totals(), nil }))
}

func addUnknownField(m proto.Message) {
	m.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 999, protowire.VarintType), 1))
}

// fullRequest returns a request with the given number of keys, and the given total number of versions.
func (r *region) fullRequest(keys, versions int) *storepb.SyncRequest {
	shares := []*storepb.KeyShare{newShare(versions - keys + 1)}
	for len(shares) < keys {
		shares = append(shares, newShare(1))
		// Imported keys make the Raft command larger, because the receiver adds a fingerprint of their material.
		shares[len(shares)-1].Origin = replica.OriginExternal
	}
	return r.requestFor(shares...)
}

// padTo pads the Description field of the request's first key until the request has the given size.
func padTo(request *storepb.SyncRequest, size int) {
	initial := request.Keys[0].Initial
	for proto.Size(request) != size {
		initial.Description = strings.Repeat("x", len(initial.Description)+size-proto.Size(request))
	}
}

// Region b receives a request with the maximum numbers of keys, versions and bytes. It must store all of it, and the
// resulting Raft command must stay within MaxCommandBytes.
func TestLargestRequestFitsInCommand(t *testing.T) {
	withLinkedRegions(t, func(w *world, _, b *region) {
		request := b.fullRequest(MaxKeysPerRequest, MaxVersionsPerRequest)
		padTo(request, maxRequestBytes)
		w.ok(b.receiveFromA(request))
		totals := b.totals()
		w.require(totals.Keys == MaxKeysPerRequest && totals.Versions == MaxVersionsPerRequest,
			"b has %+v, want %d keys and %d versions", totals, MaxKeysPerRequest, MaxVersionsPerRequest)
		w.require(b.largest > maxRequestBytes && b.largest <= MaxCommandBytes,
			"the command has %d bytes, want more than %d and at most %d", b.largest, maxRequestBytes, MaxCommandBytes)
	})
}

// Each case makes a valid replication request invalid in one way. Region b must reject it with a one-line error that
// contains the expected text, and must write nothing to its Raft log.
func TestBadRequestChangesNothing(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		type request = storepb.SyncRequest
		replaceMaterial := func(r *request, change func(*storepb.VersionMaterial)) {
			v := assumeAllMaterial(r.Keys)[0]
			v.Material = symmetric.newMaterial()
			change(v)
			r.SealedMaterial = b.sealFromA(&storepb.SyncMaterial{Versions: []*storepb.VersionMaterial{v}})
		}
		tests := []struct {
			want   string
			change func(*request)
		}{
			{"more than 64 keys", func(r *request) {
				proto.Merge(r, b.fullRequest(MaxKeysPerRequest, MaxKeysPerRequest))
			}},
			{"more than 256 versions", func(r *request) { proto.Merge(r, b.fullRequest(1, MaxVersionsPerRequest+1)) }},
			{"bytes", func(r *request) { padTo(r, maxRequestBytes+1) }},
			{"no challenge", func(r *request) { r.Challenge = nil }},
			{"SyncRequest has a field", func(r *request) { addUnknownField(r) }},
			{"KeyShare has a field", func(r *request) { addUnknownField(r.Keys[0]) }},
			{"SharedVersion has a field", func(r *request) { addUnknownField(r.Keys[0].Versions[0]) }},
			{"VersionMaterial has a field", func(r *request) {
				replaceMaterial(r, func(v *storepb.VersionMaterial) { addUnknownField(v) })
			}},
			{"belongs to no listed key", func(r *request) {
				replaceMaterial(r, func(v *storepb.VersionMaterial) { v.KeyId = randomID() })
			}},
			{"not usable", func(r *request) {
				replaceMaterial(r, func(v *storepb.VersionMaterial) { v.Material = v.Material[:5] })
			}},
			{"transport key", func(r *request) { r.SealedMaterial[len(r.SealedMaterial)-1] ^= 1 }},
			{"transport key", func(r *request) { r.SealedMaterial = a.requestFor(r.Keys...).SealedMaterial }},
			{"transport key", func(r *request) { r.TransportVersion = 2 }},
			{"listed twice", func(r *request) { r.Keys = append(r.Keys, r.Keys[0]) }},
			{"including the sender", func(r *request) { r.Keys[0].Regions = []string{"b", "c"} }},
			{"primary version is not listed", func(r *request) { r.Keys[0].PrimaryVersion = randomID() }},
			{"unknown spec", func(r *request) { r.Keys[0].Spec = "DES" }},
			{"unknown kind", func(r *request) { r.Keys[0].Order = &storepb.Order{Kind: 9, Revision: 1} }},
			{"waiting period", func(r *request) {
				r.Keys[0].Order = &storepb.Order{Kind: storepb.Order_DELETE, Revision: 1, Days: 6}
			}},
		}
		before, _ := b.store.Applied()
		for _, test := range tests {
			r := b.requestFor(newShare(1))
			test.change(r)
			err := b.receiveFromA(r)
			w.requireRejected(err, test.want)
			w.require(!strings.Contains(err.Error(), "\n"), "the error has several lines: %v", err)
		}
		r := b.requestFor(newShare(1))
		r.Keys[0].Regions = nil
		r.Keys[0].PrimaryVersion = nil
		err := b.receiveFromA(r)
		w.require(err != nil && !strings.Contains(err.Error(), "\n"),
			"a share with two mistakes gets the error %q, want an error of one line", err)
		after, _ := b.store.Applied()
		w.require(after == before, "the requests have caused %d commands, want none", after-before)
	})
}

// Region a gets forged or malformed responses, which claim that the key's replica in region b has applied everything.
// Region a must not believe them. A rotation must stay incomplete, and disabling the key in all regions must report the
// result in region b as unknown.
func TestForgedResponseIsNoAcknowledgement(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		k := a.createKey(symmetric)
		w.ok(a.addReplica(k, b))
		// agree returns a response that acknowledges everything, although region b has received nothing.
		agree := func(m message) *storepb.SyncResponse {
			share := m.decoded().Keys[0]
			return &storepb.SyncResponse{Keys: []*storepb.KeyReport{{
				State: storepb.KeyState_DISABLED, PrimaryRegion: "a", Revision: share.Revision,
				OrderRevision: share.Order.GetRevision(), Final: true, Complete: true,
			}}}
		}
		sign := func(secret crypto.Secret, challenge []byte, response proto.Message) Reply {
			encoded := must.Get(proto.Marshal(response))
			return Reply{encoded, responseMAC(secret, challenge, encoded)}
		}
		earlier := w.takeSent()[0].decoded().Challenge
		forgeries := map[string]func(message) Reply{
			"no MAC":          func(m message) Reply { return Reply{Response: must.Get(proto.Marshal(agree(m)))} },
			"another secret":  func(m message) Reply { return sign(randomID(), m.decoded().Challenge, agree(m)) },
			"another request": func(m message) Reply { return sign(m.secret, earlier, agree(m)) },
			"no report": func(m message) Reply {
				return sign(m.secret, m.decoded().Challenge, new(storepb.SyncResponse))
			},
			"altered": func(m message) Reply {
				reply := sign(m.secret, m.decoded().Challenge, &storepb.SyncResponse{Keys: []*storepb.KeyReport{{}}})
				reply.Response = must.Get(proto.Marshal(agree(m)))
				return reply
			},
			"unknown field": func(m message) Reply {
				response := agree(m)
				addUnknownField(response.Keys[0])
				return sign(m.secret, m.decoded().Challenge, response)
			},
		}
		for name, forge := range forgeries {
			w.setIntercept(func(m message) (Reply, error) { return forge(m), nil })
			must.Get(a.changeEverywhere(k, enable))
			_, err := a.rotate(k)
			w.requireIncomplete(err, "forged or malformed")
			results := must.Get(a.changeEverywhere(k, disable))
			w.require(results == "b unknown", "%s: the results of the global change are %q, want b unknown", name, results)
		}
	})
}

// replicateAll creates keys in region a, and gives each a replica in region b. It then lets the leader of region a
// replicate them, and returns the requests that the leader has sent.
func replicateAll(a *region, keys int, prepare func(i int, id crypto.KeyID)) []message {
	for i := range keys {
		id := crypto.NewKeyID()
		a.storeKey(id, symmetric)
		prepare(i, id)
		a.mustApply(&storepb.AddReplica{KeyId: id[:], Region: "b"})
	}
	a.elect()
	time.Sleep(4 * PollInterval)
	return a.w.takeSent()
}

// Replicating a batch of new keys takes two requests: one for their metadata, and one for their material. With one key
// more than fits in a batch, it takes four. Later, the leader periodically compares its keys with their replicas. That
// must take one request per batch, and write nothing.
func TestKeysAreSentInBatches(t *testing.T) {
	for keys, want := range map[int]int{MaxKeysPerRequest: 2, MaxKeysPerRequest + 1: 4} {
		withLinkedRegions(t, func(w *world, a, b *region) {
			sent := replicateAll(a, keys, func(int, crypto.KeyID) {})
			w.require(len(sent) == want && int(b.totals().Keys) == keys,
				"%d keys took %d requests, want %d; b has %+v", keys, len(sent), want, b.totals())
			before, _ := b.store.Applied()
			time.Sleep(CompareInterval)
			after, _ := b.store.Applied()
			sent = w.takeSent()
			w.require(len(sent) == want/2 && after == before,
				"a comparison took %d requests and %d commands, want %d and 0", len(sent), after-before, want/2)
		})
	}
}

// addVersions adds count versions to a key that has no replicas.
func (r *region) addVersions(id crypto.KeyID, count int) {
	for range count {
		k := must.Get(store.FromView(r.store, func(v *store.View) (*store.Key, error) { return v.Key(id) }))
		added := r.addVersionCommand(k, symmetric).GetAddKeyVersion()
		r.mustApply(added)
		r.mustApply(&storepb.SwitchPrimary{KeyId: id[:], VersionId: added.VersionId})
	}
}

// Replicating a key with MaxVersionsPerRequest versions takes two requests: one for its metadata and one for its
// material. With one more version, it takes three.
func TestVersionsAreSentInBatches(t *testing.T) {
	for versions, want := range map[int]int{MaxVersionsPerRequest: 2, MaxVersionsPerRequest + 1: 3} {
		withLinkedRegions(t, func(w *world, a, b *region) {
			sent := replicateAll(a, 1, func(_ int, id crypto.KeyID) { a.addVersions(id, versions-1) })
			w.require(len(sent) == want && int(b.totals().Versions) == versions,
				"%d versions took %d requests, want %d; b has %+v", versions, len(sent), want, b.totals())
		})
	}
}

// Ten keys with descriptions of 32 KiB each are too large for one request. All must still reach the replica.
func TestLargeInitialPropertiesAreSentInBatches(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		replicateAll(a, 10, func(_ int, id crypto.KeyID) {
			a.mustApply(&storepb.UpdateKeyDescription{KeyId: id[:], Description: strings.Repeat("𝄞", 8192)})
		})
		w.require(b.totals().Keys == 10, "b has %+v, want 10 keys; a reports %+v", b.totals(), a.status())
	})
}

// A key's metadata in a replication request (its KeyShare) is limited to MaxShareBytes. The test sends three keys
// together, and pads their metadata with aliases. The second is one byte over the limit, and must be rejected. The
// other two are exactly at the limit, and must arrive.
func TestShareSizeLimit(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		var keys []*snapshot
		for _, size := range []int{MaxShareBytes, MaxShareBytes + 1, MaxShareBytes} {
			tracked := a.createKey(symmetric)
			a.mustApply(&storepb.AddReplica{KeyId: tracked.id[:], Region: "b"})
			k := must.Get(a.snapshotOf(a.ctx, tracked.id))
			for proto.Size(k.share) < size {
				name := fmt.Sprintf("alias/%d-%d-%s", len(keys), len(k.share.Aliases), strings.Repeat("x", 50))
				k.share.Aliases = append(k.share.Aliases, &storepb.SharedAlias{Name: name})
			}
			for i := range proto.Size(k.share) - size {
				k.share.Aliases[i].Name = strings.TrimSuffix(k.share.Aliases[i].Name, "x")
			}
			keys = append(keys, k)
		}
		outcomes := a.deliver(a.ctx, "b", keys, modeConfirm)
		w.requireRejected(outcomes[1].Err, "too many versions or aliases")
		w.require(outcomes[0].holdsAllVersions() && outcomes[2].holdsAllVersions(),
			"the outcomes are %+v, want the first and the last key delivered", outcomes)
		w.require(b.totals().Keys == 2, "b has %+v, want 2 keys", b.totals())
	})
}

// Region a replicates five keys to region b. One has material of the wrong length, and one has material that cannot be
// unwrapped. The three intact keys must still be delivered, and region a must report the other two.
func TestOneBadKeyDoesNotBlockOthers(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		for _, material := range [][]byte{[]byte("too short"), nil} {
			id := crypto.NewKeyID()
			version := crypto.NewVersionID()
			wrapped := []byte("damaged")
			if material != nil {
				wrapped = must.Get(a.Wrap(crypto.MaterialBinding("a", id, version, symmetric.algorithm()), material))
			}
			a.mustApply(&storepb.CreateKey{KeyId: id[:], VersionId: version[:], Algorithm: 1, Wrapped: wrapped})
			a.mustApply(&storepb.AddReplica{KeyId: id[:], Region: "b"})
		}
		replicateAll(a, 3, func(int, crypto.KeyID) {})
		time.Sleep(time.Second)
		problems := a.status().Problems
		w.require(b.totals().Keys == 3, "b has %+v, want 3 keys; a reports %+v", b.totals(), problems)
		w.require(len(problems) == 1 && problems[0].Kind == protocol.ReplicaRefused && problems[0].Keys == 2,
			"a reports %+v, want one problem with two rejected keys", problems)
	})
}

// Region c never responds to replication requests. That must not hold up the rotation of a key whose only replica is in
// region b.
func TestRegionThatHangsDoesNotFailOthers(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		other := s.a.createKey(symmetric)
		s.ok(s.a.addReplica(other, s.c))
		s.a.depose()
		version := must.Get(s.a.startRotation(s.k))
		synctest.Wait()
		s.a.cfg.Transport = hangingTransport{s.a.cfg.Transport, "c"}
		s.a.elect()
		time.Sleep(batchTimeout + PollInterval + 100*time.Millisecond)
		s.requireUse(true, version, s.a)
	})
}

// hangingTransport never gets a response from one region, and has no timeout of its own.
type hangingTransport struct {
	Transport
	region string
}

func (h hangingTransport) Send(
	ctx context.Context, peer *storepb.TrustedRegion, secret crypto.Secret, request []byte,
) (Reply, error) {
	if peer.Id != h.region {
		return h.Transport.Send(ctx, peer, secret, request)
	}
	<-ctx.Done()
	return Reply{}, ctx.Err()
}

// FuzzDecodeRequest gives region b each replication request that the decoder accepts. Before that, it stores the
// request's keys there with made-up material, without which they would not be stored. The store must stay consistent.
// The stored keys must also be valid for sending on to other regions, as region b would do if it became their primary
// region.
func FuzzDecodeRequest(f *testing.F) {
	id := func(b byte) []byte { return bytes.Repeat([]byte{b}, 16) }
	const now = 946684800000 // the start of the simulated clock, in Unix milliseconds
	plain := &storepb.KeyShare{
		KeyId: id(1), Revision: now, Regions: []string{"a", "b"}, PrimaryVersion: id(2), PendingVersion: id(3),
		Versions: []*storepb.SharedVersion{
			{Id: id(2), CreatedMs: now},
			{Id: id(3), CreatedMs: now, Unused: true},
		},
		Aliases:            []*storepb.SharedAlias{{Name: "alias/a", MovedMs: now}},
		RotationIntervalMs: 1 << 30,
		Initial:            &storepb.InitialProperties{CreatedMs: now, Tags: []*storepb.Tag{{Key: "k", Value: "v"}}},
	}
	deleted := proto.CloneOf(plain)
	deleted.Spec = "EC_P256"
	deleted.RotationIntervalMs = 0
	deleted.Order = &storepb.Order{Kind: storepb.Order_DELETE, Revision: now, Days: 7}
	external := &storepb.KeyShare{
		KeyId: id(4), Origin: replica.OriginExternal, Revision: now, Regions: plain.Regions, PrimaryVersion: id(2),
		Versions: plain.Versions[:1], Aliases: plain.Aliases,
		Initial: &storepb.InitialProperties{CreatedMs: now, MaterialExpiresMs: now + 1, Disabled: true},
	}
	encode := func(shares ...*storepb.KeyShare) []byte {
		return must.Get(proto.Marshal(&storepb.SyncRequest{Challenge: id(9), Keys: shares, Confirm: true}))
	}
	f.Add(encode(plain, external), encode(deleted))
	f.Add(encode(deleted), encode(deleted, external))
	f.Add(encode(plain), encode(&storepb.KeyShare{KeyId: id(1)}))

	f.Fuzz(func(t *testing.T, first, second []byte) {
		var requests []*storepb.SyncRequest
		for _, encoded := range [][]byte{first, second} {
			if request, err := DecodeRequest(encoded, "a"); err == nil {
				requests = append(requests, request)
			}
		}
		if len(requests) == 0 {
			return
		}
		withLinkedRegions(t, func(w *world, _, b *region) {
			for _, request := range requests {
				c := &storepb.SyncReplicas{From: "a", Keys: request.Keys, Versions: assumeAllMaterial(request.Keys)}
				for _, v := range c.Versions {
					v.Material = []byte("wrapped")
					v.Fingerprint = []byte("fingerprint")
				}
				w.ok(b.apply(c))
				err := b.receiveFromA(request)
				w.require(err == nil || isRejected(err), "the request fails: %v", err)
			}
			w.ok(b.store.Check(w.ctx))
			for _, share := range slices.Concat(requests[0].Keys, requests[len(requests)-1].Keys) {
				w.ok(b.Read(w.ctx, func(v *store.View) error {
					stored, err := v.KeyShare(crypto.KeyID(share.KeyId))
					if err == store.ErrKeyNotFound {
						return nil
					} else if err != nil {
						return err
					}
					// A region that becomes the key's primary region raises the revision of the key's metadata. Do the
					// same.
					stored.Revision = max(stored.Revision, stored.Order.GetRevision())
					return store.CheckSync(&storepb.SyncReplicas{From: "a", Keys: []*storepb.KeyShare{stored}})
				}))
			}
		})
	})
}
