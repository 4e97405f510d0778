package pairs_test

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

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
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
	return params{apitest.RowsParam: string(encoded)}
}

// lastRequest returns the last of the region's received requests for which the function match returns true.
func lastRequest(
	t *testing.T, p *apitest.Peer, match func(*storepb.SyncRequest) bool,
) (apitest.PeerMessage, *storepb.SyncRequest) {
	t.Helper()
	for _, m := range slices.Backward(p.TakeMessages()) {
		request := new(storepb.SyncRequest)
		if err := proto.Unmarshal(m.Body, request); err != nil {
			t.Fatal(err)
		}
		if match(request) {
			return m, request
		}
	}
	t.Fatalf("%s has received no such request", p.ID)
	return apitest.PeerMessage{}, nil
}

func anyRequest(*storepb.SyncRequest) bool { return true }

// resend sends a message to the region's socket with its original headers, and returns the error code.
func resend(t *testing.T, p *apitest.Peer, m apitest.PeerMessage) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.Listener.URL, bytes.NewReader(m.Body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header = m.Header
	response, err := p.Listener.Client().Do(request)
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
func rejectionIn(t *testing.T, r apitest.Reply) storepb.Rejection {
	t.Helper()
	response := new(storepb.SyncResponse)
	if err := proto.Unmarshal(apitest.Unb64(t, r.Text("Response")), response); err != nil || len(response.Keys) != 1 {
		t.Fatalf("got the response %v and the error %v, want a report on one key", response, err)
	}
	return response.Keys[0].Rejection
}

// disabling returns a SyncKeys request that disables a key's replica in region b. That region obeys it only if it comes
// from region a, the key's primary region. The helper captures the request that region a sends for an EnableKey, and
// changes it into a request to disable, with the next revision number.
func disabling(t *testing.T, a, b *apitest.Peer, key string) *storepb.SyncRequest {
	t.Helper()
	a.OK(t, "EnableKey", apitest.Everywhere(key))
	_, request := lastRequest(t, b, anyRequest)
	share := request.Keys[0]
	share.Revision++
	share.Order = &storepb.Order{Kind: storepb.Order_DISABLE, Revision: share.Revision}
	return request
}

// A key of region a has replicas in regions b and c. Region b gets a SyncKeys request that disables the key, and must
// apply it only if region a has signed it. The test first tries other signers: the root user, an ordinary user, region
// c, and region c under another region's name.
func TestOnlyThePrimaryRegionCanSyncAKey(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	c := apitest.NewPeer(t, apitest.RegionC, api.Limits{})
	apitest.Link(t, a, c)
	apitest.Link(t, b, c)
	key := a.Replicate(t, a.NewKey(t), b, c)
	p := syncParams(t, disabling(t, a, b, key))
	user := b.NewUser(t, apitest.Allow("* meridian:*", "*"))
	apitest.Unchanged(t, []*apitest.Peer{b}, func() {
		b.FailsSaying(t, protocol.CodeUnsupportedOperation, "only a linked region", "SyncKeys", p)
		user.Fails(t, apitest.Forbidden, "SyncKeys", p)

		forger := b.AsLink(t, c)
		if got := rejectionIn(t, forger.OK(t, "SyncKeys", p)); got != storepb.Rejection_OTHER_PRIMARY {
			t.Errorf("a global change that a replica sends gets %v, want OTHER_PRIMARY", got)
		}
		forger.AccessKey = protocol.LinkKeyPrefix + apitest.RegionA
		forger.Fails(t, protocol.CodeSignatureDoesNotMatch, "SyncKeys", p)
		for _, region := range []string{"unknown", apitest.RegionB, "", "../x"} {
			forger.AccessKey = protocol.LinkKeyPrefix + region
			forger.Fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "SyncKeys", p)
		}
	})
	b.AsLink(t, a).OK(t, "SyncKeys", p)
	apitest.WantKeyState(t, key, "Disabled", b)
}

func TestLinkSecretPermitsNoOtherAction(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	caller := b.AsLink(t, a)
	apitest.Unchanged(t, []*apitest.Peer{b}, func() {
		for _, action := range apitest.AllActions() {
			if action.Name != protocol.ActionSyncKeys {
				r := caller.CallWithStyle(t, apitest.RequestStyle{Method: http.MethodPost, V3: true}, action.Name,
					params{"KeyId": key})
				if r.Code != protocol.CodeInvalidAccessKeyIdNotFound {
					t.Errorf("%s: got %s, want InvalidAccessKeyId.NotFound", action.Name, r.Raw)
				}
			}
		}
	})
}

// The test captures the request with which region a enables a key in region b. It then disables the key, and sends the
// captured request again: first unchanged, then with higher revision numbers. The key must stay disabled.
func TestReplayedOrAlteredMessageChangesNothing(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	a.OK(t, "EnableKey", apitest.Everywhere(key))
	enable, request := lastRequest(t, b, anyRequest)
	a.OK(t, "DisableKey", apitest.Everywhere(key))
	apitest.Unchanged(t, []*apitest.Peer{b}, func() {
		if code := resend(t, b, enable); code != protocol.CodeSignatureNonceUsed {
			t.Errorf("a replay gets %q, want SignatureNonceUsed", code)
		}
		// Send the old content with a new signature and nonce, like a request that was merely delayed. It is accepted,
		// but must change nothing.
		b.AsLink(t, a).OK(t, "SyncKeys", syncParams(t, request))

		request.Keys[0].Revision += 10
		request.Keys[0].Order.Revision += 10
		enable.Body = []byte(syncParams(t, request)[apitest.RowsParam])
		if code := resend(t, b, enable); code != protocol.CodeSignatureDoesNotMatch {
			t.Errorf("an altered body gets %q, want SignatureDoesNotMatch", code)
		}
		enable.Header.Set("X-Acs-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256(enable.Body)))
		if code := resend(t, b, enable); code != protocol.CodeSignatureDoesNotMatch {
			t.Errorf("an altered body with a matching hash gets %q, want SignatureDoesNotMatch", code)
		}
	})
	apitest.WantKeyState(t, key, "Disabled", b)
}

// Each case breaks a valid SyncKeys request in one way. Region b must change nothing, and reject the request with an
// error that contains the case's name. At the end, the unbroken request disables the key.
func TestMalformedOrOversizedMessageChangesNothing(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	_, transfer := lastRequest(t, b, func(r *storepb.SyncRequest) bool { return len(r.SealedMaterial) > 0 })
	valid := disabling(t, a, b, key)
	sender := b.AsLink(t, a)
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
				r.Keys = append(r.Keys, &storepb.KeyShare{KeyId: apitest.RandomID()})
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
		apitest.Unchanged(t, []*apitest.Peer{b}, func() {
			sender.FailsSaying(t, apitest.RejectedReplication, text, "SyncKeys", syncParams(t, request))
		})
	}
	apitest.Unchanged(t, []*apitest.Peer{b}, func() {
		sender.FailsSaying(t, apitest.RejectedReplication, "malformed", "SyncKeys", params{apitest.RowsParam: "\xff"})
		sender.FailsSaying(t, protocol.CodeParseRequestParameterException, "body", "SyncKeys",
			params{apitest.RowsParam: strings.Repeat("x", rows.MaxBytes+1)})
	})
	sender.OK(t, "SyncKeys", syncParams(t, valid))
	apitest.WantKeyState(t, key, "Disabled", b)
}

// Region a replicates keys to region b. The test records one genuine response of region b, and replays it in answer to
// every later request. Region a must detect the replay, and so must not report that a new replica, a rotation or a
// DisableKey has reached region b.
func TestReplayedResponseAcknowledgesNothing(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	var genuine []byte
	b.AlterResponses(func(response []byte) []byte {
		genuine = response
		return response
	})
	inUse := a.OK(t, "CreateKeyVersion", params{"KeyId": key}).Text("KeyVersion.KeyVersionId")
	b.AlterResponses(func([]byte) []byte { return genuine })

	wantNoReplica(t, a, b, a.NewKey(t), "forged")
	a.FailsSaying(t, apitest.ReplicationPending, "forged", "CreateKeyVersion", params{"KeyId": key})
	wantEncryptsWith(t, key, inUse, a, b)
	apitest.WantTexts(t, a.OK(t, "DisableKey", apitest.Everywhere(key)), "Regions.Region[].Result", "done", "unknown")
}
