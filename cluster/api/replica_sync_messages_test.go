package api

// These tests check that a region rejects forged, replayed and malformed replication messages (SyncKeys).

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/cluster/replicate"
	"meridian/store/storepb"
)

// syncParams returns the parameters of SyncKeys for a request.
func syncParams(t *testing.T, request *storepb.SyncRequest) params {
	t.Helper()
	encoded, err := proto.Marshal(request)
	if err != nil {
		t.Fatal(err)
	}
	return params{rowsParam: string(encoded)}
}

// lastRequest returns the last of the region's received requests for which the function match returns true.
func (p *peer) lastRequest(t *testing.T, match func(*storepb.SyncRequest) bool) (peerMessage, *storepb.SyncRequest) {
	t.Helper()
	for _, m := range slices.Backward(p.takeMessages()) {
		request := new(storepb.SyncRequest)
		if err := proto.Unmarshal(m.body, request); err != nil {
			t.Fatal(err)
		}
		if match(request) {
			return m, request
		}
	}
	t.Fatalf("%s has received no such request", p.id)
	return peerMessage{}, nil
}

func anyRequest(*storepb.SyncRequest) bool { return true }

// resend sends a message to the region's socket with its original headers, and returns the error code.
func (p *peer) resend(t *testing.T, m peerMessage) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.listener.URL, bytes.NewReader(m.body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = m.header
	response, err := p.listener.Client().Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	var failure struct{ Code string }
	if err := json.Unmarshal(body, &failure); err != nil {
		t.Fatalf("the response %q is not JSON: %v", body, err)
	}
	return failure.Code
}

// rejectionIn returns the rejection in a response of SyncKeys about one key.
func rejectionIn(t *testing.T, r reply) storepb.Rejection {
	t.Helper()
	response := new(storepb.SyncResponse)
	if err := proto.Unmarshal(unb64(t, r.text("Response")), response); err != nil || len(response.Keys) != 1 {
		t.Fatalf("got the response %v and the error %v, want a report on one key", response, err)
	}
	return response.Keys[0].Rejection
}

// disabling returns a SyncKeys request that disables a key's replica in region b. That region obeys it only if it comes
// from region a, the key's primary region. The helper captures the request that region a sends for an EnableKey, and
// changes it into a request to disable, with the next revision number.
func disabling(t *testing.T, a, b *peer, key string) *storepb.SyncRequest {
	t.Helper()
	a.ok(t, "EnableKey", everywhere(key))
	_, request := b.lastRequest(t, anyRequest)
	share := request.Keys[0]
	share.Revision++
	share.Order = &storepb.Order{Kind: storepb.Order_DISABLE, Revision: share.Revision}
	return request
}

// A key of region a has replicas in regions b and c. Region b gets a SyncKeys request that disables the key, and must
// apply it only if region a has signed it. The test first tries other signers: the root user, an ordinary user, region
// c, and region c under another region's name.
func TestOnlyThePrimaryRegionCanSyncAKey(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	c := newPeer(t, regionC, Limits{})
	link(t, a, c)
	link(t, b, c)
	key := a.replicate(t, a.newKey(t), b, c)
	p := syncParams(t, disabling(t, a, b, key))
	user := b.newUser(t, allow("* meridian:*", "*"))
	unchanged(t, []*peer{b}, func() {
		b.failsSaying(t, protocol.CodeUnsupportedOperation, "only a linked region", "SyncKeys", p)
		user.fails(t, forbidden, "SyncKeys", p)

		forger := b.asLink(t, c)
		if got := rejectionIn(t, forger.ok(t, "SyncKeys", p)); got != storepb.Rejection_OTHER_PRIMARY {
			t.Errorf("a global change that a replica sends gets %v, want OTHER_PRIMARY", got)
		}
		forger.accessKey = protocol.LinkKeyPrefix + regionA
		forger.fails(t, protocol.CodeSignatureDoesNotMatch, "SyncKeys", p)
		for _, region := range []string{"unknown", regionB, "", "../x"} {
			forger.accessKey = protocol.LinkKeyPrefix + region
			forger.fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "SyncKeys", p)
		}
	})
	b.asLink(t, a).ok(t, "SyncKeys", p)
	wantKeyState(t, key, "Disabled", b)
}

func TestLinkSecretPermitsNoOtherAction(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	caller := b.asLink(t, a)
	unchanged(t, []*peer{b}, func() {
		for _, action := range allActions() {
			if action.Name != protocol.ActionSyncKeys {
				r := caller.callWithStyle(t, requestStyle{method: http.MethodPost, v3: true}, action.Name,
					params{"KeyId": key})
				if r.code != protocol.CodeInvalidAccessKeyIdNotFound {
					t.Errorf("%s: got %s, want InvalidAccessKeyId.NotFound", action.Name, r.raw)
				}
			}
		}
	})
}

// The test captures the request with which region a enables a key in region b. It then disables the key, and sends the
// captured request again: first unchanged, then with higher revision numbers. The key must stay disabled.
func TestReplayedOrAlteredMessageChangesNothing(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	a.ok(t, "EnableKey", everywhere(key))
	enable, request := b.lastRequest(t, anyRequest)
	a.ok(t, "DisableKey", everywhere(key))
	unchanged(t, []*peer{b}, func() {
		if code := b.resend(t, enable); code != protocol.CodeSignatureNonceUsed {
			t.Errorf("a replay gets %q, want SignatureNonceUsed", code)
		}
		// Send the old content with a new signature and nonce, like a request that was merely delayed. It is accepted,
		// but must change nothing.
		b.asLink(t, a).ok(t, "SyncKeys", syncParams(t, request))

		request.Keys[0].Revision += 10
		request.Keys[0].Order.Revision += 10
		enable.body = []byte(syncParams(t, request)[rowsParam])
		if code := b.resend(t, enable); code != protocol.CodeSignatureDoesNotMatch {
			t.Errorf("an altered body gets %q, want SignatureDoesNotMatch", code)
		}
		enable.header.Set("X-Acs-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256(enable.body)))
		if code := b.resend(t, enable); code != protocol.CodeSignatureDoesNotMatch {
			t.Errorf("an altered body with a matching hash gets %q, want SignatureDoesNotMatch", code)
		}
	})
	wantKeyState(t, key, "Disabled", b)
}

// Each case breaks a valid SyncKeys request in one way. Region b must change nothing, and reject the request with an
// error that contains the case's name. At the end, the unbroken request disables the key.
func TestMalformedOrOversizedMessageChangesNothing(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	_, transfer := b.lastRequest(t, func(r *storepb.SyncRequest) bool { return len(r.SealedMaterial) > 0 })
	valid := disabling(t, a, b, key)
	sender := b.asLink(t, a)
	unknownField := protowire.AppendVarint(protowire.AppendTag(nil, 99, protowire.VarintType), 1)
	for text, change := range map[string]func(*storepb.SyncRequest){
		"has a field that this build does not know": func(r *storepb.SyncRequest) {
			r.Keys[0].Order.ProtoReflect().SetUnknown(unknownField)
		},
		"it has no challenge": func(r *storepb.SyncRequest) { r.Challenge = nil },
		"a key id has the wrong length": func(r *storepb.SyncRequest) {
			r.Keys = append(r.Keys, new(storepb.KeyShare))
		},
		"more than 64 keys": func(r *storepb.SyncRequest) {
			for range replicate.MaxKeysPerRequest {
				r.Keys = append(r.Keys, &storepb.KeyShare{KeyId: randomID()})
			}
		},
		" bytes": func(r *storepb.SyncRequest) { r.SealedMaterial = make([]byte, 2*replicate.MaxShareBytes) },
		"not encrypted to a transport key": func(r *storepb.SyncRequest) {
			r.SealedMaterial = slices.Clone(transfer.SealedMaterial)
			r.SealedMaterial[len(r.SealedMaterial)-1] ^= 1
		},
	} {
		request := proto.CloneOf(valid)
		change(request)
		unchanged(t, []*peer{b}, func() {
			sender.failsSaying(t, rejectedReplication, text, "SyncKeys", syncParams(t, request))
		})
	}
	unchanged(t, []*peer{b}, func() {
		sender.failsSaying(t, rejectedReplication, "malformed", "SyncKeys", params{rowsParam: "\xff"})
		sender.failsSaying(t, protocol.CodeParseRequestParameterException, "body", "SyncKeys",
			params{rowsParam: strings.Repeat("x", rows.MaxBytes+1)})
	})
	sender.ok(t, "SyncKeys", syncParams(t, valid))
	wantKeyState(t, key, "Disabled", b)
}

// Region a replicates keys to region b. The test records one genuine response of region b, and replays it in answer to
// every later request. Region a must detect the replay, and so must not report that a new replica, a rotation or a
// DisableKey has reached region b.
func TestReplayedResponseAcknowledgesNothing(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	var genuine []byte
	b.alterResponses(func(response []byte) []byte {
		genuine = response
		return response
	})
	inUse := a.ok(t, "CreateKeyVersion", params{"KeyId": key}).text("KeyVersion.KeyVersionId")
	b.alterResponses(func([]byte) []byte { return genuine })

	wantNoReplica(t, a, b, a.newKey(t), "forged")
	a.failsSaying(t, replicationPending, "forged", "CreateKeyVersion", params{"KeyId": key})
	wantEncryptsWith(t, key, inUse, a, b)
	wantTexts(t, a.ok(t, "DisableKey", everywhere(key)), "Regions.Region[].Result", "done", "unknown")
}
